/**
 * RabbitMQ's route that takes messages from a queue. The response is written in pieces, and the messages are settled
 * before its last byte. If the client disconnects earlier, they are requeued.
 */
import { decodeProperties } from '../../../../proto/amqp091/properties.ts';
import type { Message } from '../../../../proto/entry/message.ts';
import { bodyRange, type PayloadEncoding, propertiesJson } from '../../../admin/messages/content.ts';
import type { TakenMessage, TakenMessages } from '../../../admin/messages/message-operations.ts';
import { Slices } from '../../../admin/objects/slices.ts';
import { Refusal } from '../../../broker/refusal.ts';
import type { JsonObject } from '../../json-input.ts';
import { ApiError, badRequest, notAuthorised, type Route } from '../../route.ts';
import { asUser, encodingOf, optionalCount, requireKeys } from './requests.ts';

type Outcome = Parameters<TakenMessages['finish']>[0];

const OUTCOME_BY_ACKMODE: ReadonlyMap<unknown, Outcome> = new Map([
  ['ack_requeue_true', 'requeue'],
  ['reject_requeue_true', 'requeue'],
  ['ack_requeue_false', 'accept'],
  ['reject_requeue_false', 'reject'],
]);
const ACKMODES = [...OUTCOME_BY_ACKMODE.keys()].join(', ');
/** A multiple of 3, so that the pieces of base64 can be joined. */
const PIECE_BYTES = 96 * 1024;

interface Format {
  readonly encoding: PayloadEncoding;
  readonly bodyBytesMax: number;
}

export const getRoute: Route = {
  method: 'POST',
  path: '/api/queues/:vhost/:queue/get',
  tag: 'management',
  summary: 'Takes messages from the head of a queue, and requeues, acknowledges or rejects them.',
  body: {
    count: { type: 'integer', isRequired: true, text: 'The maximum number of messages.' },
    ackmode: { type: 'string', isRequired: true, text: `One of ${ACKMODES}.` },
    encoding: { type: 'string', isRequired: true, text: 'auto (text if the body is UTF-8) or base64.' },
    truncate: { type: 'integer', text: 'The maximum number of bytes that are shown of each body.' },
  },
  handle: asUser(async ({ params: { queue = '' }, body }, messages, actor) => {
    requireKeys(body, ['ackmode', 'count', 'encoding']);
    const outcome = OUTCOME_BY_ACKMODE.get(body['ackmode']);
    if (outcome === undefined) throw badRequest(`ackmode: expected one of ${ACKMODES}`);
    const format = { encoding: encodingOf(body), bodyBytesMax: optionalCount(body, 'truncate') ?? Infinity };
    const taken = await messages.get(actor, queue, optionalCount(body, 'count') ?? 0);
    const pieces = responseOf(taken, outcome, format);
    return { status: 200, body: { type: 'text', contentType: 'application/json', pieces } };
  }, getError),
};

async function* responseOf(taken: TakenMessages, outcome: Outcome, format: Format): AsyncGenerator<string> {
  const turn = new Slices();
  try {
    let text = '[';
    for (const [index, one] of taken.messages.entries()) {
      const bytes = Math.min(one.message.bodyBytes, format.bodyBytesMax);
      const isText = format.encoding === 'auto' && (await isUtf8(one.message, bytes, turn));
      const fields = JSON.stringify({ ...fieldsOf(one), payload_encoding: isText ? 'string' : 'base64' });
      text += `${index === 0 ? '' : ','}${fields.slice(0, -1)},"payload":"`;
      for (const piece of payloadPieces(one.message, bytes, isText)) {
        text += isText ? JSON.stringify(piece).slice(1, -1) : piece;
        await turn.pause();
        if (text.length < PIECE_BYTES) continue;
        yield text;
        text = '';
      }
      text += '"}';
    }
    yield text;
    if (!(await taken.finish(outcome))) throw new Refusal('unavailable', 'the client read the messages too slowly');
    yield ']';
  } finally {
    await taken.finish('requeue');
  }
}

function fieldsOf({ message, isRedelivered, deliveryCount, ready }: TakenMessage): JsonObject {
  const own = decodeProperties(message.bytes, message.propertiesStart, message.propertiesEnd);
  const count = ['x-delivery-count', { t: 'l', v: deliveryCount }] as const;
  const properties = propertiesJson(deliveryCount === 0 ? own : { ...own, headers: [...(own.headers ?? []), count] });
  return {
    payload_bytes: message.bodyBytes,
    redelivered: isRedelivered,
    exchange: message.address.exchange,
    routing_key: message.address.routingKey,
    message_count: ready,
    properties: Object.keys(properties).length === 0 ? [] : properties, // as in RabbitMQ
  };
}

/** Returns the first `bytes` of the body as text or base64, in at least one piece. @throws TypeError if it is no text */
function* payloadPieces(message: Message, bytes: number, isText: boolean): Generator<string> {
  const decoder = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true });
  for (let start = 0; start === 0 || start < bytes; start += PIECE_BYTES) {
    const end = Math.min(bytes, start + PIECE_BYTES);
    const piece = bodyRange(message, start, end);
    yield isText ? decoder.decode(piece, { stream: end < bytes }) : piece.toString('base64');
  }
}

async function isUtf8(message: Message, bytes: number, turn: Slices): Promise<boolean> {
  try {
    for (const _piece of payloadPieces(message, bytes, true)) await turn.pause();
    return true;
  } catch (error) {
    if (error instanceof TypeError) return false;
    throw error;
  }
}

function getError({ kind, message }: Refusal): ApiError | null {
  if (kind === 'not-found') return new ApiError(404, 'not_found', 'queue_not_found');
  if (kind === 'resource-locked') return badRequest(`405 RESOURCE_LOCKED - ${message}`);
  return kind === 'access-refused' ? notAuthorised(`ACCESS_REFUSED - read ${message}`) : null;
}
