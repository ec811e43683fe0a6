/**
 * Produces the bytes of a backup while the cluster runs. The node that got the request reads one queue after the other.
 *
 * Messages move meanwhile: a quorum queue requeues at its tail, and dead letters or delayed messages enter queues that were
 * already read. So further rounds read what has arrived since. A message can only be missed if it moves to another queue
 * during every round. One that moves after it was read is saved again.
 */
import { type QueueDefinition, rowKey } from '../../../cluster/metadata/definitions.ts';
import { isInternalQueue } from '../../../cluster/metadata/internal-queue.ts';
import { encodeChunks } from '../../../proto/backup/contents.ts';
import { type Frame, FrameKind, FrameWriter } from '../../../proto/backup/frames.ts';
import { noVhost } from '../../base/admin-refusal.ts';
import { queueNames } from '../../base/words.ts';
import { SLICE_BYTES_MAX } from '../../broker/queue/browser.ts';
import { Refusal } from '../../broker/refusal.ts';
import { isStream, type Stream } from '../../broker/stream/stream.ts';
import { headerOf, isSaved, type SavedTracking, savedQueue } from './header.ts';
import { type Leaders, type Reading, unavailable } from './leaders.ts';

const ROUNDS_MAX = 8;
/** The rounds end early if one exceeds this size and that of the previous one: publishers are faster than the backup. */
const OUTRUN_BYTES = 64 * 1024 * 1024;

/** A queue of the file. A stream has the next offset as its cursor 0. */
interface Source extends Reading {
  readonly index: number;
  tracking: string;
}

export class Backup {
  private readonly leaders: Leaders;
  private readonly vhost: string | null;
  /** By vhost and name. */
  private readonly sources = new Map<string, Source>();
  /** The keys of the vhosts and durable exchanges in the header. */
  private owners = new Set<string>();

  /** @param vhost null for the whole cluster */
  constructor(leaders: Leaders, vhost: string | null) {
    this.leaders = leaders;
    this.vhost = vhost;
  }

  /** @throws AdminRefusal */
  async *bytes(): AsyncGenerator<Buffer> {
    const writer = new FrameWriter();
    for await (const frame of this.frames()) yield* [writer.head(frame), frame.payload];
    const trailer = writer.trailer();
    yield* [writer.head(trailer), trailer.payload];
  }

  private async *frames(): AsyncGenerator<Frame> {
    await this.leaders.checkCluster();
    yield this.header();
    for (let round = 0, lastBytes = Infinity; round < ROUNDS_MAX; round++) {
      let [bytes, hasAdvanced] = [0, false];
      for (const source of this.sources.values()) {
        const before = JSON.stringify(source.cursors);
        for await (const frame of this.framesOf(source)) {
          bytes += frame.payload.length;
          yield frame;
        }
        hasAdvanced ||= JSON.stringify(source.cursors) !== before;
      }
      await this.leaders.checkCluster();
      const added = this.addQueues();
      for (const definition of added) yield jsonFrame(FrameKind.queue, 0, savedQueue(definition));
      if ((!hasAdvanced && added.length === 0 && round > 0) || bytes > Math.max(lastBytes, OUTRUN_BYTES)) return;
      lastBytes = bytes;
    }
  }

  private header(): Frame {
    const { view } = this.leaders.parts.metadata;
    if (this.vhost !== null && view.get('vhosts', this.vhost) === null) throw noVhost(this.vhost);
    const vhosts = this.vhost === null ? Array.from(view.rows('vhosts'), ({ name }) => name) : [this.vhost];
    const exchanges = [...view.rows('exchanges')].filter(({ isDurable }) => isDurable);
    this.owners = new Set([...vhosts.map((name) => rowKey(name)), ...exchanges.map((it) => rowKey(it.vhost, it.name))]);
    return jsonFrame(FrameKind.header, 0, headerOf(view, this.vhost, this.addQueues()));
  }

  /** Adds the new queues, and returns those whose names are new. A queue that was declared again continues its namesake. */
  private addQueues(): QueueDefinition[] {
    const { metadata, broker } = this.leaders.parts;
    const added: QueueDefinition[] = [];
    for (const definition of [...metadata.view.rows('queues')].filter(isSaved).sort(inFileOrder)) {
      const { id, vhost, name, exchange } = definition;
      if (!this.owners.has(rowKey(vhost)) || (exchange !== undefined && !this.owners.has(rowKey(vhost, exchange))))
        continue;
      const known = this.sources.get(rowKey(vhost, name));
      const queue = broker.topology.queuesById.get(id)?.queue;
      if (queue === undefined) continue;
      if (known === undefined) added.push(definition);
      else if (known.queue.id === id || isStream(known.queue) || isStream(queue)) continue;
      this.sources.set(rowKey(vhost, name), {
        index: known?.index ?? this.sources.size,
        queue,
        cursors: {},
        tracking: '',
      });
    }
    return added;
  }

  private async *framesOf(source: Source): AsyncGenerator<Frame> {
    const { queue, index } = source;
    try {
      if (isStream(queue)) return yield* framesOfStream(queue, source);
      for await (const { count, payload } of this.leaders.slices(source)) {
        if (count > 0) yield { kind: FrameKind.messages, queue: index, count, payload };
      }
    } catch (error) {
      if (!(error instanceof Refusal)) throw error;
      if (!this.leaders.isDeleted(queue))
        throw unavailable(`${queueNames([queue.definition])} cannot be read: ${error.message}`);
    }
  }
}

/** @throws Refusal */
async function* framesOfStream(stream: Stream, source: Source): AsyncGenerator<Frame> {
  // Read first, because a publishing id that is ahead of the saved messages would make the stream drop their repetition.
  const { offsets, writers } = await stream.tracking();
  const { nextOffset } = await stream.streamStatus();
  for (let offset = source.cursors[0] ?? 0; offset < nextOffset; source.cursors = { 0: offset }) {
    const chunks = await stream.browse({ type: 'offset', offset }, SLICE_BYTES_MAX);
    const last = chunks.at(-1);
    if (last === undefined) break;
    offset = last.firstOffset + last.records;
    const count = chunks.reduce((sum, { records }) => sum + records, 0);
    yield { kind: FrameKind.chunks, queue: source.index, count, payload: encodeChunks(chunks) };
  }
  const rowsOf = (table: typeof offsets) => Array.from(table, ([name, value]) => [name, String(value)] as const);
  const tracking: SavedTracking = { offsets: rowsOf(offsets), writers: rowsOf(writers) };
  const text = JSON.stringify(tracking);
  if (text !== source.tracking) yield jsonFrame(FrameKind.tracking, source.index, tracking);
  source.tracking = text;
}

/**
 * Restored messages may move at once. So streams come first, before a dead letter can take one of their offsets, and
 * internal queues last. Descending names put the state of an exchange (`kept`) before its new messages (`in`).
 */
function inFileOrder(a: QueueDefinition, b: QueueDefinition): number {
  const rankOf = (queue: QueueDefinition): number => (queue.type === 'stream' ? 0 : isInternalQueue(queue) ? 2 : 1);
  if (isInternalQueue(a) && isInternalQueue(b)) return a.name < b.name ? 1 : -1;
  return rankOf(a) - rankOf(b);
}

function jsonFrame(kind: number, queue: number, value: object): Frame {
  return { kind, queue, count: 0, payload: Buffer.from(JSON.stringify(value)) };
}
