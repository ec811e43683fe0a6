/**
 * Produces the bytes of a backup while the cluster runs. The node that got the request writes one queue after the other,
 * and fetches small ones in groups.
 *
 * A round saves the messages of a `Cut`, including those that the broker has moved since. One round is enough unless a watch
 * is lost: to a change of leader, or to its memory limit. The missed messages are
 * then behind the cut of some queue, among the new ones, so a further round reads from there to a new cut.
 */
import { type QueueDefinition, rowKey } from '../../../cluster/metadata/definitions.ts';
import { isInternalQueue } from '../../../cluster/metadata/internal-queue.ts';
import { encodeChunks } from '../../../proto/backup/contents.ts';
import { Coverage, type Frame, FrameKind, FrameWriter } from '../../../proto/backup/frames.ts';
import { AdminRefusal, noVhost } from '../../base/admin-refusal.ts';
import { Slices } from '../../base/slices.ts';
import { queueNames } from '../../base/words.ts';
import { Refusal } from '../../broker/base/refusal.ts';
import type { Cursors } from '../../broker/queue/contents/backup-watches.ts';
import { SLICE_BYTES_MAX } from '../../broker/queue/inspection/browser.ts';
import type { Queue } from '../../broker/queue/queue.ts';
import { isStream, type Stream } from '../../broker/stream/stream.ts';
import type { ClusterSurvey } from '../objects/cluster-survey.ts';
import { Cut } from './cut.ts';
import { headerPieces, isSaved, type SavedTracking, savedQueue } from './header.ts';
import type { Answers } from './leader-answers.ts';
import { type Leaders, unavailable } from './leaders.ts';
import { leftOutNotes } from './left-out.ts';
import { GROUP_SIZE } from './small-queues.ts';

const ROUNDS_MAX = 3;
/** Maximum number of times that a cut adds the queues that were declared while it began. */
const WATCH_STEPS_MAX = 8;
/** Maximum number of slices that are read from an urgent queue before the next one. */
const URGENT_SLICES_MAX = 16;
const NAMED_QUEUES_MAX = 10;
/** Smaller frames are joined, because each part of the file is a message to the client. */
const PART_BYTES_MIN = 128 * 1024;

/** A queue of the file. A stream has the next offset as its cursor 0. */
interface Source {
  readonly index: number;
  readonly queue: Queue;
  cursors: Cursors;
  /** The end of the queue in the last round that has read it completely. */
  until: number;
  tracking: string;
  /** The result of this round. */
  state: 'unread' | 'complete' | 'uncertain';
}

export class Backup {
  private readonly leaders: Leaders;
  private readonly vhost: string | null;
  /** The queues of the file, by vhost and name. A queue that was declared again continues its namesake. */
  private readonly known = new Map<string, Source>();
  /** The queues of this round, by id. */
  private sources = new Map<number, Source>();
  /** The queues that the header has no place for, by id. Null if they were there before it, and got no missed message. */
  private readonly strays = new Map<number, QueueDefinition | null>();
  /** The keys of the vhosts and durable exchanges in the header. */
  private owners = new Set<string>();

  /** @param vhost null for the whole cluster */
  constructor(leaders: Leaders, vhost: string | null) {
    this.leaders = leaders;
    this.vhost = vhost;
  }

  /** Yields the bytes, and notes as texts. @throws AdminRefusal; incomplete after the last byte of a usable file */
  async *parts(survey: ClusterSurvey): AsyncGenerator<Buffer | string> {
    const writer = new FrameWriter();
    const copied = this.leaders.whyCopied((vhost) => (this.vhost ?? vhost) === vhost);
    let uncertain: QueueDefinition[] = [];
    for (let round = 0; round === 0 || (uncertain.length > 0 && round < ROUNDS_MAX); round++) {
      yield* bytesOf(this.round(round === 0), writer);
      uncertain = [...this.sources.values()].flatMap(({ state, queue }) =>
        state === 'complete' ? [] : queue.definition,
      );
    }
    uncertain = [...uncertain, ...[...this.strays.values()].filter((queue) => queue !== null)];
    const { view } = this.leaders.parts.metadata;
    yield* await leftOutNotes([...(this.vhost === null ? view.rows('queues') : view.queuesOf(this.vhost))], survey);
    const trailer = writer.trailer(uncertain.length === 0 && copied === null ? Coverage.complete : Coverage.uncertain);
    yield* [writer.head(trailer), trailer.payload];
    if (copied !== null) throw new AdminRefusal('incomplete', `the backup lacks the old broker's messages: ${copied}`);
    if (uncertain.length === 0) return;
    throw new AdminRefusal(
      'incomplete',
      `the backup may lack messages that moved out of or into ${queueNames(uncertain, NAMED_QUEUES_MAX)}. ` +
        `A leader changed, or messages moved faster than the file was written`,
    );
  }

  private async *round(isFirst: boolean): AsyncGenerator<Frame> {
    const cut = new Cut(this.leaders);
    try {
      await this.leaders.checkCluster();
      for (let step = 0; step < WATCH_STEPS_MAX; step++) {
        const unwatched = this.presentQueues().filter((queue) => needsWatch(queue) && !cut.nodes.has(queue.id));
        if (unwatched.length === 0) break;
        await cut.watch(unwatched.map((queue) => ({ queue, until: this.sources.get(queue.id)?.until ?? 0 })));
        await this.leaders.checkCluster();
      }
      const header = isFirst ? this.header() : null;
      const added = isFirst ? [] : this.addQueues();
      await cut.fix();
      if (header !== null) yield await headerFrame(header);
      for (const queue of added) yield jsonFrame(FrameKind.queue, 0, savedQueue(queue));
      const sources = [...this.sources.values()];
      for (const [at, source] of sources.entries()) {
        if (at % GROUP_SIZE === 0) await cut.readAhead(sources.slice(at, at + GROUP_SIZE).filter(isUnread));
        for await (const frame of this.framesOf(source, cut)) {
          yield frame;
          if (cut.urgent.size > 0) yield* this.urgentFrames(source, cut);
        }
      }
    } finally {
      cut.end();
    }
  }

  private header(): Iterable<string> {
    const { view } = this.leaders.parts.metadata;
    if (this.vhost !== null && view.get('vhosts', this.vhost) === null) throw noVhost(this.vhost);
    const vhosts = this.vhost === null ? Array.from(view.rows('vhosts'), ({ name }) => name) : [this.vhost];
    const exchanges = [...view.rows('exchanges')].filter(({ isDurable }) => isDurable);
    this.owners = new Set([...vhosts.map((name) => rowKey(name)), ...exchanges.map((it) => rowKey(it.vhost, it.name))]);
    return headerPieces(view, this.vhost, this.addQueues(true));
  }

  private presentQueues(): Queue[] {
    const { metadata, broker } = this.leaders.parts;
    return [...metadata.view.rows('queues')]
      .filter((definition) => isSaved(definition) && (this.vhost ?? definition.vhost) === definition.vhost)
      .sort(inFileOrder)
      .flatMap(({ id }) => broker.topology.queuesById.get(id)?.queue ?? []);
  }

  /** Selects the queues of a round, and returns those whose names are new. */
  private addQueues(isFirst = false): QueueDefinition[] {
    const added: QueueDefinition[] = [];
    const former = this.sources;
    this.sources = new Map();
    for (const queue of this.presentQueues()) {
      const { id, vhost, name, exchange } = queue.definition;
      const known = this.known.get(rowKey(vhost, name));
      const hasOwner = this.owners.has(exchange === undefined ? rowKey(vhost) : rowKey(vhost, exchange));
      if (!hasOwner || (known !== undefined && known.queue.id !== id && (isStream(known.queue) || isStream(queue)))) {
        if (!this.strays.has(id)) this.strays.set(id, isFirst ? null : queue.definition);
        continue;
      }
      if (known === undefined) added.push(queue.definition);
      const { cursors = {}, until = 0, tracking = '' } = former.get(id) ?? {};
      const index = known?.index ?? this.known.size;
      const source: Source = { index, queue, cursors, until, tracking, state: 'unread' };
      this.known.set(rowKey(vhost, name), source);
      this.sources.set(id, source);
    }
    return added;
  }

  private async *framesOf(source: Source, cut: Cut): AsyncGenerator<Frame> {
    const { queue } = source;
    if (source.state !== 'unread') return;
    try {
      if (isStream(queue)) yield* framesOfStream(queue, source);
      else {
        const ask = (cursors: Cursors, until: number | null) => cut.slice(queue, cursors, until);
        for await (const slice of this.leaders.slices(source, ask)) yield* take(source, slice);
      }
    } catch (error) {
      if (!(error instanceof Refusal)) throw error;
      if (!this.leaders.isDeleted(queue))
        throw unavailable(`${queueNames([queue.definition])} cannot be read: ${error.message}`);
    }
    if (!needsWatch(queue)) source.state = 'complete';
  }

  /** Reads other queues ahead of their turn, up to their last moved message, so that their watches have room again. */
  private async *urgentFrames(current: Source, cut: Cut): AsyncGenerator<Frame> {
    const ids = [...cut.urgent];
    cut.urgent.clear();
    for (const source of ids.flatMap((id) => this.sources.get(id) ?? [])) {
      for (let left = URGENT_SLICES_MAX; left > 0 && source !== current && source.state === 'unread'; left--) {
        const slice = await cut.slice(source.queue, source.cursors, null);
        if (slice !== null) yield* take(source, slice);
        if (slice?.hasMoved !== true) break;
      }
    }
  }
}

async function* bytesOf(frames: AsyncIterable<Frame>, writer: FrameWriter): AsyncGenerator<Buffer> {
  const small: Buffer[] = [];
  let bytes = 0;
  for await (const frame of frames) {
    const { payload } = frame;
    const isLarge = payload.length >= PART_BYTES_MIN;
    small.push(writer.head(frame));
    if (!isLarge) small.push(payload);
    bytes += payload.length;
    if (bytes < PART_BYTES_MIN && frame.kind !== FrameKind.header) continue;
    bytes = 0;
    yield Buffer.concat(small.splice(0));
    if (isLarge) yield payload;
  }
  if (small.length > 0) yield Buffer.concat(small);
}

function isUnread({ state }: Source): boolean {
  return state === 'unread';
}

/** Nothing moves out of a stream. A retained message is only replaced in its own queue, which is read to its present end. */
function needsWatch(queue: Queue): boolean {
  return !isStream(queue) && (!isInternalQueue(queue.definition) || queue.definition.exchange !== undefined);
}

function* take(
  source: Source,
  { cursors, until, hasMore, isWatched, count, payload }: Answers['slice'],
): Generator<Frame> {
  source.cursors = cursors;
  if (!hasMore) {
    // A queue that has got no message since the previous round had none to miss.
    source.state = isWatched || until === source.until ? 'complete' : 'uncertain';
    source.until = until;
  }
  if (count > 0) yield { kind: FrameKind.messages, queue: source.index, count, payload };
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
    yield {
      kind: FrameKind.chunks,
      queue: source.index,
      count,
      payload: await new Slices().concat(encodeChunks(chunks)),
    };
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

async function headerFrame(pieces: Iterable<string>): Promise<Frame> {
  const slices = new Slices();
  const parts: Buffer[] = [];
  for (const piece of pieces) {
    parts.push(Buffer.from(piece));
    await slices.pause();
  }
  return { kind: FrameKind.header, queue: 0, count: 0, payload: await slices.concat(parts) };
}

function jsonFrame(kind: number, queue: number, value: object): Frame {
  return { kind, queue, count: 0, payload: Buffer.from(JSON.stringify(value)) };
}
