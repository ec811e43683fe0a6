/**
 * The content of a stream on its leader: appends chunks and stored offsets to the log, tracks the committed end, and
 * applies the retention. It keeps no message in memory. A new leader restores the state from the last checkpoint.
 *
 * Readers see only committed entries. So an offset never refers to two different messages.
 *
 * A chunk has two times. Clients see and search its timestamp. The retention uses the message time in the head of its
 * entry, which no wall clock changes (docs/decisions/0029-one-time-for-message-ttl.md).
 */
import { RingQueue } from '../../../proto/base/collections/ring-queue.ts';
import { lastIdOf, PLACED_CHUNK, payloadOf, stampChunk, writerOf } from '../../../proto/stream/batch.ts';
import { payloadBytes, readChunk } from '../../../proto/stream/chunk.ts';
import {
  bytesBetween,
  END_BYTES_RANGE,
  ENTRY_HEAD_BYTES,
  EntryKey,
  EntryKind,
  PART_BYTES,
  writeEntryHead,
} from '../../../proto/stream/entry.ts';
import { type Checkpoint, readCheckpoint, SKIP, skipOffsetOf, Tracking } from '../../../proto/stream/tracking.ts';
import type { StreamLog } from '../../../storage/segments/stream-log.ts';
import type { StreamSettings } from '../queue/settings/arguments.ts';
import type { StreamStart, StreamStatus } from '../queue/stream-types.ts';
import { type EntriesRead, EntryReader, Unreadable, unreadableAt } from './entry-reader.ts';
import type { Place, StreamEnd } from './questions.ts';
import type { LogWriter } from './solo-log.ts';

/** Limits of the size of a segment. */
export const SEGMENT_BYTES_MAX = 32 * 1024 * 1024;
const SEGMENT_BYTES_MIN = 4096;
const SCAN_BYTES = 1024 * 1024;
/** Size of the entries between two checkpoints, which a new leader reads: this, or that multiple of a large checkpoint. */
const CHECKPOINT_BYTES = 256 * 1024;
const CHECKPOINT_FACTOR = 16;
/** Maximum number of failed reads that a recovery passes over. */
const SKIPS_MAX = 16;
/** The clocks of two leaders may differ by this much. A timestamp that is further ahead came from a wrong clock. */
const CLOCK_DIFFERENCE_MS = 5000;

/** The end of the log after an entry. */
interface End extends StreamEnd {
  readonly position: number;
  readonly bytes: number;
}

/** The oldest chunk. */
interface Oldest {
  readonly offset: number;
  readonly timestampMs: number;
  readonly timeMs: number;
  readonly hasMessageTime: boolean;
  readonly startBytes: number;
  readonly endBytes: number;
}

/** Lower bounds. The retention searches its way past the damage. */
const UNREADABLE_OLDEST: Oldest = {
  offset: 0,
  timestampMs: 0,
  timeMs: 0,
  hasMessageTime: false,
  startBytes: 0,
  endBytes: 0,
};

type LastChunk = Pick<Checkpoint, 'lastChunkId' | 'timestampMs'>;
const NO_CHUNK: LastChunk = { lastChunkId: -1, timestampMs: 0 };

export type ContentRead = EntriesRead & { readonly place: Place; readonly isShared: boolean };

export class StreamContent {
  readonly tracking = new Tracking();
  readonly reader: EntryReader;
  committed: End = { position: -1, nextOffset: 0, lastChunkId: -1, bytes: 0 };
  settings: StreamSettings;
  private readonly writer: LogWriter;
  private readonly log: StreamLog;
  private appended = this.committed;
  private readonly uncommitted = new RingQueue<End>();
  private oldest: Oldest | null = null;
  /** The positions below this one were removed, possibly by an operation that is not committed yet. */
  private first = 0;
  /** The timestamp of the last chunk, which decreases only with the clock, and the time of the last entry, which never does. */
  private timestampMs = 0;
  private timeMs = 0;
  private hasMessageTime = false;
  /** The snapshot that began the last segment. */
  private snapshot = { position: 0, bytes: 0 };
  private bytesSinceSnapshot = 0;
  /** The latest snapshot or checkpoint. */
  private checkpoint = this.snapshot;
  private bytesSinceCheckpoint = 0;
  /** The running reads, which fetches of the same place share. */
  private readonly reads = new Map<string, { readonly result: Promise<ContentRead>; isShared: boolean }>();

  constructor(writer: LogWriter, name: string, settings: StreamSettings) {
    this.writer = writer;
    this.log = writer.replica.log as StreamLog;
    this.reader = new EntryReader(this.log, name);
    this.settings = settings;
  }

  /** Restores the state. The whole log must be committed, and nothing may be appended meanwhile. @throws Refusal */
  async recover(): Promise<void> {
    const last = this.writer.watermark;
    // Another replica takes over a damaged log. Without one, the stream continues without what the entries said.
    let skipsLeft = this.writer.isSole ? SKIPS_MAX : 0;
    const skip = (error: unknown): void => {
      if (!(error instanceof Unreadable) || skipsLeft-- === 0) throw error;
    };
    const head = await this.reader.lastHead(last, skip);
    const replayed = await this.replay(head?.snapshotAt ?? last + 1, last, skip);
    const endOffset = head?.endOffset ?? 0;
    const { lastChunkId, timestampMs } = replayed ?? (await this.lastChunk(endOffset, last).catch(skip)) ?? NO_CHUNK;
    this.oldest = await this.oldestFrom(this.log.first, last).catch((error: unknown) => {
      if (!(error instanceof Unreadable)) throw error;
      return UNREADABLE_OLDEST;
    });
    const nextOffset = Math.max(endOffset, this.log.lostEndOffset);
    this.first = this.log.first;
    this.timestampMs = timestampMs;
    this.timeMs = head?.timeMs ?? 0;
    this.committed = { position: last, nextOffset, lastChunkId, bytes: head?.endBytes ?? 0 };
    this.appended = this.committed;
  }

  /** Applies the entries from a checkpoint on. Returns null if they do not tell the last chunk. */
  private async replay(from: number, last: number, skip: (error: unknown) => void): Promise<LastChunk | null> {
    let lastChunk: LastChunk | null = null;
    for (let position = from; position <= last;) {
      try {
        const { entries, next } = await this.reader.read(position, last, SCAN_BYTES);
        for (const { position: at, head, payload } of entries) {
          this.note(head.kind, payload, at);
          if (head.kind === EntryKind.chunk) lastChunk = lastChunkOf(payload);
          else if (head.kind === EntryKind.checkpoint) lastChunk = readCheckpoint(payload);
        }
        position = next;
      } catch (error) {
        skip(error);
        if (position > from || from === 0) position = unreadableAt(error) + 1;
        else {
          // The checkpoint itself is damaged. Without an earlier one, all stored offsets would be lost.
          const earlier = (await this.reader.lastHead(from - 1, skip))?.snapshotAt ?? -1;
          if (earlier < this.log.first) throw error;
          return this.replay(earlier, last, skip);
        }
      }
    }
    return lastChunk;
  }

  private async lastChunk(endOffset: number, last: number): Promise<LastChunk | null> {
    if (endOffset === 0) return null;
    const entry = await this.reader.firstFrom(await this.reader.find(EntryKey.endOffset, endOffset, last), last);
    return entry?.head.kind === EntryKind.chunk ? lastChunkOf(entry.payload) : null;
  }

  /**
   * Appends a batch of a client's node, without its duplicates. Returns the number of new messages. Hot path.
   * @param timeMs the message time
   */
  append(batch: Buffer, publisherId: number, sequence: number, wallMs: number, timeMs: number): number {
    const isPlaced = batch[0] === PLACED_CHUNK;
    const isSkip = batch[0] === SKIP;
    const kind = isPlaced ? EntryKind.chunk : isSkip ? EntryKind.offsets : (batch[0] as EntryKind);
    const isNamed = kind === EntryKind.chunk && batch[1] !== 0;
    const payload = isNamed
      ? payloadOf(batch, this.tracking.writers.get(writerOf(batch.subarray(1))) ?? null)
      : batch.subarray(1);
    if (payload === null) return 0;
    const segmentBytes = Math.min(this.settings.segmentBytes ?? SEGMENT_BYTES_MAX, SEGMENT_BYTES_MAX);
    if (this.bytesSinceSnapshot >= Math.max(segmentBytes, SEGMENT_BYTES_MIN, this.snapshot.bytes)) this.beginSegment();
    const nowMs = Math.floor(wallMs);
    const chunkTimeMs = isPlaced ? Math.min(readChunk(batch.subarray(1)).timeMs || nowMs, nowMs) : nowMs;
    const earliestMs = this.timestampMs > nowMs + CLOCK_DIFFERENCE_MS ? 0 : this.timestampMs;
    if (kind === EntryKind.chunk) this.timestampMs = Math.max(earliestMs, chunkTimeMs);
    this.timeMs = Math.max(this.timeMs, timeMs);
    this.hasMessageTime = true;
    const initial = kind === EntryKind.chunk && this.appended.nextOffset === 0 ? this.settings.initialOffset : 0;
    const asked = isPlaced ? Number(lastIdOf(payload)) + 1 - readChunk(payload).records : initial;
    const offset = Math.max(this.appended.nextOffset, isSkip ? skipOffsetOf(batch) : asked);
    this.write(kind, payload, publisherId, sequence, offset);
    return this.appended.nextOffset - offset;
  }

  /** Appends a checkpoint if enough has followed the last one. */
  checkpointIfDue(): void {
    if (this.bytesSinceCheckpoint < Math.max(CHECKPOINT_BYTES, CHECKPOINT_FACTOR * this.checkpoint.bytes)) return;
    const {
      snapshot,
      bytesSinceSnapshot: segmentBytes,
      appended: { lastChunkId },
      timestampMs,
    } = this;
    const payload = this.tracking.checkpoint({ segmentAt: snapshot.position, segmentBytes, lastChunkId, timestampMs });
    this.write(EntryKind.checkpoint, payload, 0, 0);
  }

  private beginSegment(): void {
    this.write(EntryKind.snapshot, this.tracking.snapshot(), 0, 0);
  }

  /** @param offset that of the first message of a chunk. For another entry, the least offset of the next message */
  private write(kind: EntryKind, payload: Buffer, publisherId: number, sequence: number, offset = 0): void {
    const { writer, timestampMs, timeMs, hasMessageTime } = this;
    const before = this.appended;
    const position = writer.nextPosition;
    const parts = Math.max(1, Math.ceil(payload.length / PART_BYTES));
    const isChunk = kind === EntryKind.chunk;
    const offsetBytes = kind === EntryKind.offsets ? ENTRY_HEAD_BYTES + payload.length : 0;
    const after: End = {
      position: position + parts - 1,
      nextOffset: isChunk ? offset + readChunk(payload).records : Math.max(before.nextOffset, offset),
      lastChunkId: isChunk ? offset : before.lastChunkId,
      bytes: (before.bytes + (isChunk ? payload.length : offsetBytes)) % END_BYTES_RANGE,
    };
    for (let part = 0; part < parts; part++) {
      const hasMore = part + 1 < parts;
      const piece = payload.subarray(part * PART_BYTES, (part + 1) * PART_BYTES);
      const entry = writer.entryRoom(ENTRY_HEAD_BYTES + piece.length);
      entry.set(piece, ENTRY_HEAD_BYTES);
      if (isChunk && part === 0) stampChunk(entry.subarray(ENTRY_HEAD_BYTES), offset, timestampMs, writer.epoch);
      // Only the last part changes the stream, because the leader may fail before it.
      if (!hasMore) this.note(kind, payload, position);
      const { nextOffset: endOffset, bytes: endBytes } = hasMore ? before : after;
      const snapshotAt = this.checkpoint.position;
      writeEntryHead(entry, { kind, hasMore, hasMessageTime, part, endOffset, timeMs, endBytes, snapshotAt });
      writer.publish(true, hasMore ? 0 : publisherId, hasMore ? 0 : sequence, entry);
    }
    if (isChunk && this.oldest === null) {
      this.oldest = { offset, timestampMs, timeMs, hasMessageTime, startBytes: before.bytes, endBytes: after.bytes };
    }
    this.appended = after;
    this.uncommitted.push(after);
  }

  private note(kind: EntryKind, payload: Buffer, position: number): void {
    this.tracking.apply(kind, payload);
    this.bytesSinceSnapshot += ENTRY_HEAD_BYTES + payload.length;
    this.bytesSinceCheckpoint += ENTRY_HEAD_BYTES + payload.length;
    if (kind !== EntryKind.snapshot && kind !== EntryKind.checkpoint) return;
    const segment = kind === EntryKind.snapshot ? { segmentAt: position, segmentBytes: 0 } : readCheckpoint(payload);
    this.snapshot = { position: segment.segmentAt, bytes: payload.length };
    this.bytesSinceSnapshot = segment.segmentBytes;
    this.checkpoint = { position, bytes: payload.length };
    this.bytesSinceCheckpoint = 0;
  }

  onCommitted(watermark: number): void {
    const { uncommitted } = this;
    while ((uncommitted.peek()?.position ?? Infinity) <= watermark) this.committed = uncommitted.shift()!;
  }

  // Reading

  /** Returns the place at which a reader begins. @throws Refusal */
  async seek(start: StreamStart, wallMs: number): Promise<Place> {
    const { position: last, nextOffset, lastChunkId } = this.committed;
    const { firstOffset } = this.status();
    if (start.type === 'next') return { position: last + 1, offset: nextOffset };
    if (start.type === 'time' || start.type === 'age') {
      const offset = await this.offsetAt(start.type === 'time' ? start.timeMs : wallMs - start.ageMs, last, wallMs);
      return this.seek({ type: 'offset', offset: offset ?? nextOffset }, wallMs);
    }
    const asked = start.type === 'offset' ? start.offset : start.type === 'last' ? lastChunkId : 0;
    const offset = Math.min(Math.max(asked, firstOffset), nextOffset);
    return {
      position: offset === firstOffset && offset < nextOffset ? this.first : await this.positionOf(offset, last),
      offset,
    };
  }

  private async positionOf(offset: number, last: number): Promise<number> {
    try {
      return await this.reader.find(EntryKey.endOffset, offset + 1, last);
    } catch (error) {
      // The search cannot rule out a damaged entry directly before the wanted one.
      const position = unreadableAt(error) + 1;
      if (((await this.oldestFrom(position, last))?.offset ?? this.committed.nextOffset) > offset) throw error;
      return position;
    }
  }

  /** Returns committed entries from `position` on, and the place after them. See `EntryReader.read`. @throws Refusal */
  read(position: number, bytesMax: number, chunkBytesMax = Infinity): Promise<ContentRead> {
    const { position: last, nextOffset } = this.committed;
    const key = `${position} ${bytesMax} ${chunkBytesMax}`;
    const running = this.reads.get(key);
    if (running !== undefined) {
      running.isShared = true;
      return running.result;
    }
    const result = this.reader
      .read(Math.max(position, this.first), last, bytesMax, chunkBytesMax)
      .finally(() => this.reads.delete(key))
      .then((read): ContentRead => {
        const offset = read.next > last ? nextOffset : ((read.large ?? read.entries.at(-1))?.head.endOffset ?? 0);
        return { ...read, place: { position: Math.min(read.next, last + 1), offset }, isShared: reading.isShared };
      });
    const reading = { result, isShared: false };
    this.reads.set(key, reading);
    return result;
  }

  /**
   * Returns the offset of the first chunk with at least this timestamp, or null. A binary search over the positions.
   * A timestamp in the future, or below that of an earlier chunk, came from a wrong clock. A later chunk decides then.
   */
  private async offsetAt(timestampMs: number, last: number, wallMs: number): Promise<number | null> {
    const latestMs = Math.max(wallMs, this.timestampMs) + CLOCK_DIFFERENCE_MS;
    const oldestMs = this.oldest?.timestampMs ?? 0;
    let earliestMs = oldestMs > latestMs ? 0 : oldestMs;
    const isWrong = (chunk: Oldest | null): boolean =>
      chunk !== null && (chunk.timestampMs > latestMs || chunk.timestampMs < earliestMs);
    let offset: number | null = null;
    for (let low = this.first, high = last; low <= high;) {
      const middle = Math.floor((low + high) / 2);
      const found = await this.oldestFrom(middle, last);
      let [at, chunk] = [middle, found];
      for (let step = 1; isWrong(chunk) && at < high; step *= 2) {
        at = Math.min(high, at + step);
        chunk = await this.oldestFrom(at, last);
      }
      if (isWrong(chunk)) [high, offset] = [middle - 1, found!.offset];
      else if (chunk !== null && chunk.timestampMs < timestampMs) [low, earliestMs] = [at + 1, chunk.timestampMs];
      else [high, offset] = [at - 1, chunk?.offset ?? offset];
    }
    return offset;
  }

  /** Returns the first chunk from `position` to `last`, or null. */
  private async oldestFrom(position: number, last: number): Promise<Oldest | null> {
    const { reader } = this;
    let entry = await reader.firstFrom(position, last);
    // A chunk usually follows directly, which saves the search.
    if (entry !== null && entry.head.kind !== EntryKind.chunk) entry = await reader.firstFrom(entry.position + 1, last);
    while (entry !== null && entry.head.kind !== EntryKind.chunk) {
      entry = await reader.firstFrom(await reader.find(EntryKey.endOffset, entry.head.endOffset + 1, last), last);
    }
    if (entry === null) return null;
    const { head, payload } = entry;
    const { timeMs, hasMessageTime } = head;
    const { firstOffset: offset, timeMs: timestampMs } = readChunk(payload);
    const startBytes = head.hasMore ? head.endBytes : head.endBytes - payload.length;
    return { offset, timestampMs, timeMs, hasMessageTime, startBytes, endBytes: startBytes + payloadBytes(payload) };
  }

  /** The size of the committed chunks that are retained, and of the stored offsets after the oldest one. */
  get bytes(): number {
    return this.oldest === null ? 0 : Math.max(0, this.bytesAfter(this.oldest.startBytes));
  }

  /** Returns the committed bytes after the start or end of the oldest chunk. */
  private bytesAfter(endBytes: number): number {
    const { bytes } = this.committed;
    return this.oldest === UNREADABLE_OLDEST ? bytes : bytesBetween(endBytes, bytes);
  }

  status(): StreamStatus {
    const { nextOffset, lastChunkId } = this.committed;
    const oldest = this.oldest !== null && this.oldest.offset < nextOffset ? this.oldest : null;
    return {
      firstOffset: oldest?.offset ?? nextOffset,
      nextOffset,
      lastChunkId: oldest === null ? -1 : lastChunkId,
      firstTimeMs: oldest === null || oldest === UNREADABLE_OLDEST ? null : oldest.timestampMs,
      diskBytes: this.log.diskBytes,
      segments: this.log.segmentCount,
    };
  }

  // Retention

  /**
   * Removes the chunks that are too old, and those that the newest `maxBytes` do not touch. The store deletes a segment
   * when nothing of it is left. One call at a time.
   * @throws Refusal
   */
  async retain(wallMs: number, messageTimeMs: number): Promise<void> {
    const { maxAgeMs, maxBytes } = this.settings;
    const { position: last, bytes } = this.committed;
    // Chunks with only a timestamp may be followed by others, so both clocks must find them too old.
    const nowMs = this.oldest?.hasMessageTime === true ? messageTimeMs : Math.min(wallMs, messageTimeMs);
    const timeMs = nowMs - (maxAgeMs ?? Infinity);
    const keptBytes = Math.max(1, maxBytes ?? Infinity);
    const isOverLimit =
      this.oldest === null
        ? this.bytesSinceSnapshot > (maxBytes ?? Infinity)
        : this.bytesAfter(this.oldest.endBytes) >= keptBytes;
    const { oldest } = this;
    let { first } = this;
    if (oldest === null) first = Math.min(this.snapshot.position, last + 1);
    else if (oldest.timeMs < timeMs) first = await this.reader.find(EntryKey.timeMs, timeMs, last);
    if (isOverLimit) first = Math.max(first, await this.reader.find(EntryKey.endBytes, bytes + 1 - keptBytes, last));
    if (first <= this.first) return;
    const { position: searched, nextOffset } = this.committed;
    const next = await this.oldestFrom(first, searched);
    // If a chunk follows that the search did not include, the next call finds it.
    if (this.reader.isEnded || (next === null && this.appended.nextOffset > nextOffset)) return;
    // The latest snapshot must stay. A new one also lets the store delete the segment that the former one began.
    if (first > this.snapshot.position) this.beginSegment();
    this.writer.settle(true, [0, first - 1]);
    this.first = first;
    this.oldest = next;
  }
}

function lastChunkOf(payload: Buffer): LastChunk {
  const { firstOffset, timeMs } = readChunk(payload);
  return { lastChunkId: firstOffset, timestampMs: timeMs };
}
