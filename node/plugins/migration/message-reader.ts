/**
 * Reads a stream of RabbitMQ to its end over AMQP 0-9-1, for a broker without the stream protocol. There is no exact count.
 *
 * Once its first message is on the way, a consumer gets all that its prefetch allows before the channel answers another
 * method. So a read that stays below its prefetch has reached the end. Each read begins with a message that is known to
 * exist. Only an empty stream has to be recognised by its silence.
 *
 * Source: observed with RabbitMQ 3.10, 3.13 and 4.2.
 */

import { OFFSET_HEADER } from '../../../proto/amqp10/to-properties.ts';
import type { BasicDeliver } from '../../../proto/amqp091/methods.generated.ts';
import { ByteWriter } from '../../../proto/base/bytes/byte-writer.ts';
import { Address } from '../../../proto/entry/address.ts';
import type { Run } from '../../../proto/stream/batch.ts';
import { MessageValidator } from '../../broker/publishing/message-validator.ts';
import { codec } from '../../broker/stream/chunk-messages.ts';
import type * as api from '../../plugin-api/index.ts';
import type { LinkedBroker } from '../../plugin-host/links/broker.ts';
import { ForwardedMessage, typedTable } from '../../plugin-host/links/changes.ts';

/** One read keeps about this size. It drops further messages, and the next one asks for fewer. */
const READ_BYTES = 4 * 1024 * 1024;
const PREFETCH_MIN = 2;
const PREFETCH_FIRST = 16;
const PREFETCH_MAX = 4096;
/** The silence of a channel that answers, in steps: of a stream that counts no message, and of any other. */
const STEP_MS = 25;
const EMPTY_STEPS = 10;
const SILENT_STEPS = 400;
const FLAGS = { noLocal: false, noAck: false, exclusive: false, noWait: false };
const CHUNK_BYTES = 64 * 1024;

interface Delivered {
  readonly offset: number;
  readonly shown: ForwardedMessage;
  readonly body: Buffer;
}

/** Yields the messages from an offset on, or with -1 all. */
export async function* readMessages(old: api.Broker, queue: string, from: number): AsyncGenerator<Run> {
  const validator = new MessageValidator('rmq-internal', ['impersonator'], null, 'forwarded');
  const isCounted = from >= 0 || (await old.call('queue.declare', { queue, passive: true })).messageCount > 0;
  for (let prefetch = PREFETCH_FIRST; ;) {
    const { messages, bytes, isAll } = await read(old, queue, from, prefetch, isCounted ? SILENT_STEPS : EMPTY_STEPS);
    for (let at = 0; at < messages.length;) {
      const run = runOf(messages, at, validator);
      at += run.entries.length;
      yield run;
    }
    if (isAll) return;
    from = messages.at(-1)!.offset;
    prefetch = Math.min(Math.max(Math.floor((READ_BYTES * messages.length) / bytes), PREFETCH_MIN), PREFETCH_MAX);
  }
}

/** Encodes the messages up to the next gap. RabbitMQ uses offsets for its own entries too. */
function runOf(messages: readonly Delivered[], first: number, validator: MessageValidator): Run {
  const firstOffset = messages[first]!.offset;
  const [entries, filterValues]: [Buffer[], (string | null)[]] = [[], []];
  for (let at = first, bytes = 0; bytes < CHUNK_BYTES && messages[at]?.offset === firstOffset + entries.length; at++) {
    const { shown, body } = messages[at]!;
    const properties = shown.changedProperties({ headers: { [OFFSET_HEADER]: undefined } });
    const message = validator.admitParts(new Address(shown.exchange, shown.routingKey), properties, body);
    const entry = new ByteWriter();
    entry.reserve(4);
    codec.write(entry, message);
    entry.bytes.writeUInt32BE(entry.at - 4, 0);
    entries.push(entry.finish());
    filterValues.push(codec.filterValueOf(message));
    bytes += entry.at;
  }
  return { firstOffset, entries, filterValues, timeMs: null, matchesAnyFilter: false };
}

async function read(old: api.Broker, queue: string, from: number, prefetchCount: number, stepsMax: number) {
  const { connection } = old as LinkedBroker;
  const messages: Delivered[] = [];
  let [count, bytes] = [0, 0];
  let wake = (): void => {};
  const channel = connection.openChannel({
    onMessage(method, { properties, parts, bodyBytes }) {
      wake();
      if (count++ >= PREFETCH_MIN && bytes >= READ_BYTES) return;
      const shown = new ForwardedMessage(method as BasicDeliver, properties);
      messages.push({ offset: Number(shown.headers[OFFSET_HEADER]), shown, body: Buffer.concat(parts) });
      bytes += properties.length + bodyBytes;
    },
    onLost: connection.run.fail,
  });
  const setPrefetch = () => channel.call({ name: 'basic.qos', prefetchSize: 0, prefetchCount, global: false });
  await setPrefetch();
  const table = typedTable({ [OFFSET_HEADER]: from < 0 ? 'first' : from });
  await channel.call({ name: 'basic.consume', queue, consumerTag: '', ...FLAGS, arguments: table });
  for (let step = 0, isDone = false; !isDone; step++) {
    if (count === 0) await new Promise<void>((resolve) => connection.run.after(STEP_MS, (wake = resolve)));
    const hasBegun = count > 0;
    await setPrefetch();
    isDone = hasBegun || (count === 0 && step >= stepsMax);
  }
  await channel.close();
  return { messages, bytes, isAll: count < prefetchCount && count === messages.length };
}
