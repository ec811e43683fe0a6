/**
 * Copies a stream of the old broker to Warren with its offsets, and on the way back what Warren has added.
 *
 * Reading removes nothing, so the position is kept in Warren's stream. Forward, the copy is a named publisher whose ids are
 * the offsets. Back, two stored offsets pair a place in each stream, and the old broker's messages after its place are
 * those that have returned.
 */
import { hasFeature } from '../../../cluster/metadata/features.ts';
import { OFFSET_HEADER } from '../../../proto/amqp10/to-properties.ts';
import { contentFramesBytes, methodFrame, writeContent } from '../../../proto/amqp091/frame-writer.ts';
import { ByteWriter } from '../../../proto/base/byte-writer.ts';
import { Address } from '../../../proto/entry/address.ts';
import type { Message } from '../../../proto/entry/message.ts';
import { MessageValidator } from '../../broker/message-validator.ts';
import { PublishOutcome } from '../../broker/queue/queue.ts';
import { chunkMessages, codec } from '../../broker/stream/chunk-messages.ts';
import { isStream, type Stream } from '../../broker/stream/stream.ts';
import type * as api from '../../plugin-api/index.ts';
import type { ServedNode } from '../../plugin-host/built-in.ts';
import type { LinkedBroker } from '../../plugin-host/links/broker.ts';
import { ForwardedMessage } from '../../plugin-host/links/changes.ts';
import { admitted } from '../../plugin-host/listener/values.ts';
import { OWN_PREFIX } from './plan.ts';
import { type Source, UnknownRoute } from './source.ts';
import { messagesAfter, type StreamMessage } from './stream-reader.ts';

/** The names of the stored offsets of the way back. */
const HERE = `${OWN_PREFIX}.here`;
const THERE = `${OWN_PREFIX}.there`;
const CHUNK_BYTES = 64 * 1024;
/** Limits of one transaction of the way back. */
const RETURNED_BYTES = 256 * 1024;
const RETURNED_MAX = 1000;
const ALARM_MS = 200;
const WITHOUT_OFFSET = { [OFFSET_HEADER]: undefined };
const DELIVERY = { name: 'basic.deliver', consumerTag: '', deliveryTag: 0, redelivered: false } as const;
/** RabbitMQ lists each channel of AMQP as a publisher, under the id of its process. */
const CHANNEL_NAME = /^<\d+\.\d+\.\d+>_/;

export interface StreamMove {
  readonly node: ServedNode;
  readonly task: api.Task;
  readonly source: Pick<Source, 'get'>;
  readonly old: api.Broker;
  readonly name: string;
  /** On the way back, chooses the exchange that leads a message to the old stream. Otherwise null. */
  readonly back: api.Forwarding['change'] | null;
  /** `left` is an estimate. */
  onProgress(moved: number, left: number): void;
}

/** Resolves when the destination has all messages of the source. It can be repeated, and continues where it was ended. */
export async function copyStream(move: StreamMove): Promise<void> {
  const { node, task, name, back } = move;
  if (!hasFeature(node.metadata.view, 'stream_imports')) throw new Error('copying a stream needs upgraded nodes');
  const stream = node.broker.topology.vhosts.get(task.vhost)?.queues.get(name)?.queue;
  if (stream === undefined || !isStream(stream)) throw new Error(`'${name}' is not a stream on Warren`);
  const copied = Number((await stream.querySequence(OWN_PREFIX)) ?? -1);
  const { offsets } = await stream.tracking();
  // A copy after an earlier way back makes the pair obsolete.
  const isPaired = Number(offsets.get(THERE) ?? -1) > copied;
  const pair = isPaired ? { here: Number(offsets.get(HERE)), there: Number(offsets.get(THERE)) } : null;
  if (back !== null) return toSource(move, back, stream, copied, pair);
  await copyTracking(move, stream);
  await toWarren(move, stream, pair === null ? copied : pair.there - 1);
}

/** Copies the stored offsets and the ids of named publishers, unless Warren's are higher. */
async function copyTracking({ source, task, name }: StreamMove, stream: Stream): Promise<void> {
  const path = `stream/${encodeURIComponent(task.vhost)}/${encodeURIComponent(name)}/tracking`;
  const old = await source.get<Record<'offsets' | 'writers', Record<string, number>>>(path).catch((error: unknown) => {
    if (error instanceof UnknownRoute) return { offsets: {}, writers: {} }; // it needs rabbitmq_stream_management
    throw error;
  });
  const own = await stream.tracking();
  for (const [key, offset] of Object.entries(old.offsets)) {
    if (offset > (own.offsets.get(key) ?? -1)) stream.storeOffset(key, BigInt(offset));
  }
  for (const [key, id] of Object.entries(old.writers)) {
    if (id > (own.writers.get(key) ?? -1) && !CHANNEL_NAME.test(key)) stream.storeSequence(key, BigInt(id));
  }
  await stream.tracking(); // it answers after their commit
}

async function toWarren(
  { node, task, old, name, onProgress }: StreamMove,
  stream: Stream,
  after: number,
): Promise<void> {
  const validator = new MessageValidator('rmq-internal', ['impersonator']);
  const messageOf = ({ shown, body }: StreamMessage): Message => {
    const properties = shown.changedProperties({ headers: WITHOUT_OFFSET });
    return admitted(validator, new Address(shown.exchange, shown.routingKey), properties, body);
  };
  const { messageCount } = await old.call('queue.declare', { queue: name, passive: true });
  const { firstOffset, nextOffset } = await stream.streamStatus();
  let moved = nextOffset - firstOffset;
  for await (const messages of messagesAfter(old, name, after)) {
    while (node.broker.alarms.reason !== null) await new Promise<void>((resolve) => task.after(ALARM_MS, resolve));
    const appends: Promise<PublishOutcome>[] = [];
    for (let at = 0; at < messages.length; ) {
      const run = runOf(messages, at);
      appends.push(append(stream, run[0]!.offset, run.map(messageOf)));
      at += run.length;
    }
    const isRefused = (await Promise.all(appends)).some((outcome) => outcome !== PublishOutcome.accepted);
    if (isRefused) throw new Error(`the stream '${name}' is unavailable on Warren`);
    moved += messages.length;
    onProgress(moved, Math.max(0, messageCount - moved));
  }
}

/** Returns the messages for one chunk. Its offsets have no gap, whereas RabbitMQ uses some for its own entries. */
function runOf(messages: readonly StreamMessage[], first: number): readonly StreamMessage[] {
  let end = first + 1;
  for (let bytes = 0; bytes < CHUNK_BYTES && messages[end]?.offset === messages[end - 1]!.offset + 1; end++) {
    bytes += messages[end]!.body.length;
  }
  return messages.slice(first, end);
}

function append(stream: Stream, firstOffset: number, messages: readonly Message[]): Promise<PublishOutcome> {
  const writer = new ByteWriter();
  const places = messages.flatMap((message, index) => {
    const idAt = writer.at;
    writer.u64(firstOffset + index);
    const start = writer.reserve(4);
    codec.write(writer, message, 'string'); // a copy needs the same feature level
    writer.bytes.writeUInt32BE(writer.at - start - 4, start);
    return [idAt, start, writer.at];
  });
  const values = messages.map((message) => codec.filterValueOf(message));
  const entries = { name: OWN_PREFIX, bytes: writer.finish(), places, filterValues: values, isPlaced: true };
  return new Promise((resolve) => stream.append(entries, { onPublished: (_q, _t, it) => resolve(it), onFlow() {} }, 0));
}

/** @param pair the next message here, and the offset from which it is to be found there once it has returned */
async function toSource(
  { task, old, name, onProgress }: StreamMove,
  change: api.Forwarding['change'],
  stream: Stream,
  copied: number,
  pair: { here: number; there: number } | null,
): Promise<void> {
  let { here, there } = pair ?? { here: copied + 1, there: copied + 1 };
  for (let moved = 0, isResumed = pair !== null; ; isResumed = false) {
    for await (const messages of messagesAfter(old, name, there - 1)) {
      if (isResumed) here += messages.length;
      there = messages.at(-1)!.offset + 1;
    }
    const messages = await nextRun(stream, here);
    here = messages[0]?.offset ?? here;
    await task.whenOwner();
    stream.storeOffset(HERE, BigInt(here));
    stream.storeOffset(THERE, BigInt(there));
    if ((await stream.queryOffset(THERE)) !== BigInt(there)) throw new Error(`the stream '${name}' stores nothing`);
    if (messages.length === 0) return;
    await task.whenOwner();
    await publish(old, change, messages);
    [here, there, moved] = [here + messages.length, there + messages.length, moved + messages.length];
    onProgress(moved, (await stream.streamStatus()).nextOffset - here);
  }
}

/** Returns the next messages with consecutive offsets. */
async function nextRun(stream: Stream, from: number): Promise<readonly { offset: number; message: Message }[]> {
  const run: { offset: number; message: Message }[] = [];
  for (const chunk of await stream.browse({ type: 'offset', offset: from }, RETURNED_BYTES)) {
    for (const { offset, message } of chunkMessages(chunk, stream.definition.name, from)) {
      if (message === null) throw new Error(`the stream '${stream.definition.name}' cannot unpack offset ${offset}`);
      if (run.length === RETURNED_MAX || offset !== (run[0]?.offset ?? offset) + run.length) return run;
      run.push({ offset, message });
    }
  }
  return run;
}

/** Uses a transaction, so that the old broker does not append the rest of a task that has died. */
async function publish(old: api.Broker, change: api.Forwarding['change'], run: readonly { message: Message }[]) {
  const { connection } = old as LinkedBroker;
  const { outbox, frameMax } = connection;
  const channel = connection.openChannel();
  await channel.call({ name: 'tx.select' });
  for (const { message } of run) {
    const shown = new ForwardedMessage({ ...message.address, ...DELIVERY }, message.properties());
    const { exchange = shown.exchange, routingKey = shown.routingKey, properties } = change(shown) ?? {};
    const changed = message.with({ properties: shown.changedProperties({ properties, headers: WITHOUT_OFFSET }) });
    const method = methodFrame(channel.number, {
      name: 'basic.publish',
      exchange,
      routingKey,
      mandatory: false,
      immediate: false,
    });
    const bytes = contentFramesBytes(changed, frameMax);
    outbox.appendContent(method, 0, method.length);
    outbox.reserve(bytes);
    writeContent(outbox.buffer, outbox.at, channel.number, changed, frameMax);
    outbox.wroteContent(bytes);
  }
  await channel.call({ name: 'tx.commit' });
  await channel.close();
}
