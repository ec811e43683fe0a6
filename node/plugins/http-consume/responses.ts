/**
 * Produces the bodies of responses from the deliveries of a consumer. The HTTP server asks for the next piece when the
 * client has read the previous ones.
 *
 * Source: the HTML standard, section 9.2 (server-sent events).
 */

import { withPlainBody } from '../../../proto/amqp10/plain-body.ts';
import type { PayloadEncoding } from '../../admin/messages/content.ts';
import { deliveryFields, messageJson, messageJsonPieces, PIECE_BYTES } from '../../admin/messages/message-json.ts';
import type { Slices } from '../../base/slices.ts';
import type { Refusal } from '../../broker/base/refusal.ts';
import { behaviourOf } from '../../broker/queue/settings/behaviour.ts';
import type { HttpConsumer } from './consumer.ts';
import { tokenText } from './tokens.ts';

/** Time that a browser waits before it reconnects. */
const RETRY_MS = 1000;

/** The text before and after the JSON of each message. */
interface Framing {
  readonly first: string;
  readonly before: string;
  readonly after: string;
}

const EVENTS: Framing = { first: 'data: ', before: 'data: ', after: '\n\n' };
const LIST: Framing = { first: '', before: ',', after: '' };

/** Yields the events of a stream. Yields a comment line whenever the consumer is woken without a delivery. */
export async function* eventStream(
  consumer: HttpConsumer,
  encoding: PayloadEncoding,
  turn: Slices,
): AsyncGenerator<Buffer> {
  const { prefetch, ackTimeoutMs } = consumer.terms;
  const terms = JSON.stringify({ prefetch, ack_timeout: ackTimeoutMs() / 1000 });
  yield counted(consumer, `retry: ${RETRY_MS}\nid: ${consumer.id}\nevent: subscribed\ndata: ${terms}\n\n`);
  while (!consumer.isEnded) {
    if (consumer.next === null) await consumer.changed();
    if (consumer.next !== null) yield* unsentMessages(consumer, EVENTS, encoding, turn);
    else if (!consumer.isEnded) yield counted(consumer, ':\n\n');
  }
  if (consumer.refusal !== null) yield Buffer.from(endEvent(consumer.refusal));
}

/** Returns a stream that ends at once. Unlike an error status, it makes an EventSource try again. */
export async function* refusedStream(refusal: Refusal): AsyncGenerator<Buffer> {
  yield Buffer.from(`retry: ${RETRY_MS}\n${endEvent(refusal)}`);
}

/** Yields the JSON list of a poll. A consumer that has not cancelled its subscription must have a message. */
export async function* messageList(
  consumer: HttpConsumer,
  encoding: PayloadEncoding,
  turn: Slices,
): AsyncGenerator<Buffer> {
  yield counted(consumer, '[');
  yield* unsentMessages(consumer, LIST, encoding, turn);
  await consumer.endDeliveries();
  if (consumer.next !== null) yield* unsentMessages(consumer, { ...LIST, first: LIST.before }, encoding, turn);
  yield counted(consumer, ']');
}

function endEvent({ kind, message }: Refusal): string {
  return `event: end\ndata: ${JSON.stringify({ error: kind.replaceAll('-', '_'), reason: message })}\n\n`;
}

/** Joins small messages into one piece, and splits large ones. A message that was begun is always completed. */
async function* unsentMessages(
  consumer: HttpConsumer,
  framing: Framing,
  encoding: PayloadEncoding,
  turn: Slices,
): AsyncGenerator<Buffer> {
  const format = { encoding, bodyBytesMax: Infinity };
  let text = '';
  if (turn.isOver) await turn.pause();
  for (let { next } = consumer, before = framing.first; next !== null; next = consumer.next, before = framing.before) {
    const { lease } = next;
    const message = withPlainBody(next.message);
    const fields = {
      token: tokenText(consumer.id, lease.position, lease.number),
      ...deliveryFields({ ...next, message, behaviour: behaviourOf(consumer.queue) }),
    };
    text += before;
    if (message.bodyBytes <= PIECE_BYTES) {
      text += messageJson(fields, message, encoding);
    } else {
      for await (const piece of messageJsonPieces(fields, message, format, turn)) {
        yield counted(consumer, text);
        text = piece;
      }
    }
    text += framing.after;
    consumer.onSent();
    if (text.length < PIECE_BYTES && !turn.isOver) continue;
    yield counted(consumer, text);
    text = '';
    if (consumer.next !== null && turn.isOver) await turn.pause();
  }
  if (text !== '') yield counted(consumer, text);
}

function counted(consumer: HttpConsumer, text: string): Buffer {
  const bytes = Buffer.from(text);
  consumer.connectionCounters.sentBytes += bytes.length;
  return bytes;
}
