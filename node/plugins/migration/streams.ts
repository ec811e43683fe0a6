/**
 * Copies a stream of the old broker to Warren with its offsets, and on the way back what Warren has added.
 *
 * Reading removes nothing, so the position is kept in Warren's stream. Forward, the copy is a named publisher whose ids are
 * the offsets. Back, two stored offsets pair a place in each stream, and the old broker's messages after its place are
 * those that have returned.
 */
import { addAbortSignal } from 'node:stream';
import { withPlainBody } from '../../../proto/amqp10/plain-body.ts';
import { OFFSET_HEADER } from '../../../proto/amqp10/to-properties.ts';
import { contentFramesBytes, methodFrame, writeContent } from '../../../proto/amqp091/frame-writer.ts';
import type { Message } from '../../../proto/entry/message.ts';
import type { Run } from '../../../proto/stream/batch.ts';
import { PublishOutcome } from '../../broker/queue/queue.ts';
import { chunkMessages, codec } from '../../broker/stream/chunk-messages.ts';
import { type Piece, piecesOf, raiseTracking } from '../../broker/stream/copying.ts';
import { isStream, type Stream } from '../../broker/stream/stream.ts';
import type * as api from '../../plugin-api/index.ts';
import type { ServedNode } from '../../plugin-host/built-in.ts';
import type { LinkedBroker } from '../../plugin-host/links/broker.ts';
import { ForwardedMessage } from '../../plugin-host/links/changes.ts';
import { parseUri } from '../../plugin-host/links/uri.ts';
import { ChunkReader } from './chunk-reader.ts';
import { addressesOf } from './failover.ts';
import { readMessages } from './message-reader.ts';
import { type Access, OWN_PREFIX, type QueueName } from './plan.ts';
import { pathOf, type Source, UnknownRoute } from './source.ts';

const DELETION = 'delete it on Warren, with DELETE /api/queues/VHOST/NAME?copy=true';
/** The names of the stored offsets of the way back. */
const HERE = `${OWN_PREFIX}.here`;
const THERE = `${OWN_PREFIX}.there`;
/** Limits of the appends that wait for their commit. */
const APPENDS_MAX = 1000;
const APPENDED_BYTES = 4 * 1024 * 1024;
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
  readonly source: Source;
  readonly access: Access;
  readonly old: api.Broker;
  readonly name: string;
  /** On the way back, chooses the exchange that leads a message to the old stream. Otherwise null. */
  readonly back: api.Forwarding['change'] | null;
  /** `left` is an estimate. */
  onProgress(moved: number, left: number): void;
}

/** The next message here, and the offset from which it is to be found there once it has returned. */
interface Pair {
  readonly here: number;
  readonly there: number;
}

/** Resolves when the destination has all messages of the source. It can be repeated, and continues where it was ended. */
export async function copyStream(move: StreamMove): Promise<void> {
  const { node, task, name, back } = move;
  const stream = node.broker.topology.vhosts.get(task.vhost)?.queues.get(name)?.queue;
  if (stream === undefined || !isStream(stream)) throw new Error(`'${name}' is not a stream on Warren`);
  const copied = Number((await stream.querySequence(OWN_PREFIX)) ?? -1);
  const { offsets } = await stream.tracking();
  // A copy after an earlier way back makes the pair obsolete.
  const isPaired = Number(offsets.get(THERE) ?? -1) > copied;
  const pair = isPaired ? { here: Number(offsets.get(HERE)), there: Number(offsets.get(THERE)) } : null;
  if (back !== null) return toSource(move, back, stream, copied, pair);
  if (pair !== null && pair.here < (await stream.streamStatus()).nextOffset) return checkUnchanged(move, stream, pair);
  await copyTracking(move, stream);
  await toWarren(move, stream, pair === null ? copied : pair.there - 1);
}

/**
 * After an unfinished way back, the old stream may only have messages of the last transaction behind its place.
 * @throws Error if it has others, whose offsets are taken on Warren
 */
async function checkUnchanged(move: StreamMove, stream: Stream, { here, there }: Pair): Promise<void> {
  const { name } = move;
  const own: { offset: number; message: Message }[] = [];
  for await (const { bytes, places } of piecesAfter(move, there - 1)) {
    for (let at = 0; at < places.length; at += 3) {
      if (own.length === 0) own.push(...(await nextRun(stream, here)));
      const [expected, start] = [own.shift(), places[at + 1]!];
      const isSubEntry = bytes[start]! >= 0x80;
      const found = isSubEntry ? null : codec.read(bytes, start + 4, places[at + 2]!, 0, name);
      if (found === null || expected === undefined || !bodyOf(found).equals(bodyOf(expected.message))) {
        const reason = `has messages on Warren from offset ${here} that did not return, and others on the old broker`;
        throw new Error(`the stream '${name}' ${reason}: browse those that you need, and ${DELETION}`);
      }
      here = expected.offset + 1;
    }
  }
}

function bodyOf(message: Message): Buffer {
  return withPlainBody(message).body();
}

/** Returns null unless the old broker has the route, which comes with rabbitmq_stream_management. */
export function trackingOf(source: Source, { vhost, name }: QueueName) {
  const path = pathOf('stream', vhost, name, 'tracking');
  return source.get<Record<'offsets' | 'writers', Record<string, number>>>(path).catch((error: unknown) => {
    if (error instanceof UnknownRoute) return null;
    throw error;
  });
}

/** Copies the stored offsets and the ids of named publishers, unless Warren's are higher. */
async function copyTracking({ source, task, name }: StreamMove, stream: Stream): Promise<void> {
  const old = await trackingOf(source, { vhost: task.vhost, name });
  if (old === null) return;
  const writers = Object.entries(old.writers).filter(([key]) => !CHANNEL_NAME.test(key));
  await raiseTracking(stream, Object.entries(old.offsets), writers);
}

async function toWarren(move: StreamMove, stream: Stream, after: number): Promise<void> {
  const { node, task, old, name, onProgress } = move;
  const { messageCount } = await old.call('queue.declare', { queue: name, passive: true });
  const { firstOffset, nextOffset } = await stream.streamStatus();
  const appends: Promise<PublishOutcome>[] = [];
  let [moved, bytes] = [nextOffset - firstOffset, 0];
  const confirm = async (): Promise<void> => {
    const outcomes = await Promise.all(appends.splice(0));
    if (outcomes.some((it) => it !== PublishOutcome.accepted)) throw new Error(`the stream '${name}' is unavailable`);
    bytes = 0;
    onProgress(moved, Math.max(0, messageCount - moved));
  };
  const { alarms, peerAlarms, topology } = node.broker;
  const isBlocked = (bytes: number): boolean =>
    (alarms.reason ?? peerAlarms.reasonFor(topology.queuesById.get(stream.id) ?? null, 'mover', bytes, true)) !== null;
  for await (const piece of piecesAfter(move, after)) {
    while (isBlocked(piece.bytes.length)) await new Promise<void>((resolve) => task.after(ALARM_MS, resolve));
    if (appends.length >= APPENDS_MAX || bytes >= APPENDED_BYTES) await confirm();
    appends.push(
      new Promise((done) => stream.append(piece, { onPublished: (_q, _t, it) => done(it), onFlow() {} }, 0)),
    );
    moved += piece.count;
    bytes += piece.bytes.length;
  }
  await confirm();
}

/** Yields the old stream's messages after an offset. @param after -1, or at most the offset of the last message */
async function* piecesAfter(move: StreamMove, after: number): AsyncGenerator<Piece> {
  let isFound = after < 0;
  for await (const run of runsFrom(move, after)) {
    isFound = true;
    for (const piece of piecesOf(OWN_PREFIX, run, after)) {
      after = piece.last;
      yield piece;
    }
  }
  if (isFound) return;
  const remedy = `if it was declared anew there, ${DELETION}`;
  throw new Error(`the stream '${move.name}' of the old broker no longer has offset ${after}: ${remedy}`);
}

async function* runsFrom({ node, task, source, access, old, name }: StreamMove, from: number): AsyncGenerator<Run> {
  if (access.streamPort === null) return yield* readMessages(old, name, from);
  const uri = parseUri(access.targets.amqp);
  const named = `${uri.shown.replace('amqp', 'stream').replace(/(:\d+)?\/?$/, '')}:${access.streamPort}`;
  // Only a node with a replica of the stream accepts the subscription, which the first `next` makes.
  const { socket, runs, first } = await source.failover.first(addressesOf(named, 'stream', access.targets.nodes), {
    run: async (url, signal) => {
      const { host, port, isTls } = parseUri(url.replace('stream', 'amqp'));
      const socket = await task.connect({ host: host!, port, isFromClient: false });
      addAbortSignal(signal, socket);
      const { reader } = await ChunkReader.greet(socket, { ...uri, host, isTls }, node);
      await reader.logIn(uri, task.vhost);
      const runs = reader.read(name, from);
      return { socket, runs, first: await runs.next() };
    },
    isNodeFault: () => true,
  });
  try {
    if (first.done !== true) yield first.value;
    yield* runs;
  } finally {
    socket.destroy();
  }
}

async function toSource(
  move: StreamMove,
  change: api.Forwarding['change'],
  stream: Stream,
  copied: number,
  pair: Pair | null,
): Promise<void> {
  const { task, old, name, onProgress } = move;
  let { here, there } = pair ?? { here: copied + 1, there: copied + 1 };
  for (let moved = 0, isResumed = pair !== null; ; isResumed = false) {
    for await (const { count, last } of piecesAfter(move, there - 1)) {
      if (isResumed) here += count;
      there = last + 1;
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
