/**
 * Frees the disk space of deleted data. LevelDB frees it only when it rewrites the files that contain it, and
 * it rewrites files only when more data is written. Without this class, a drained backlog would stay on disk.
 *
 * In: the deletions of chains and sweeps. Once a second, this class checks how much space the deleted key ranges still
 * use, and makes LevelDB rewrite them if that is worthwhile. The threshold is low when little is written. It is high
 * under load, because LevelDB then frees most of the space by itself. A rewrite also copies the live records of a
 * range, so a range waits until half of it was deleted. Deletions are counted before compression, so the first rewrite
 * of a compressed range can come too early. Its result corrects the estimate.
 *
 * The body files count their deletions themselves, and follow the same rule. So a removed byte causes the copy of at most
 * one live byte. Only a lack of space justifies more.
 *
 * Source: LevelDB db/db_impl.cc (CompactRange, PickLevelForMemTableOutput); docs/internals/storage.md.
 */
import { ownBytes } from '../../proto/base/bytes/copy-bytes.ts';
import { asError } from '../../proto/base/text/error-text.ts';
import type { CommitSource, Database } from '../database/database.ts';
import type { SpaceWatch } from '../database/full-disk.ts';
import { isNoSpace, type SharedFile, type SharedSpace, type WriteBatch } from '../database/key-value.ts';
import { Prefix } from '../database/message-keys.ts';
import { GROWTH_MAX } from '../database/snappy.ts';
import type { DeadKeys, DeadSpan, TakenSpan } from './dead-span.ts';
import { byFirstKey, cutRun, joinRuns, type KeyRun, unusedAfter } from './key-runs.ts';

/** The database counts as idle if at most this much is written and deleted between two checks. */
const IDLE_WRITTEN_BYTES_MAX = 1024 * 1024;
const IDLE_DELETED_BYTES_MAX = 8 * 1024 * 1024;
/**
 * The journal and the write buffer are emptied only if at most this much is written between two checks. That delays a
 * few commits, and steady traffic would soon fill both again.
 */
const STILL_WRITTEN_BYTES_MAX = 32 * 1024;
/**
 * Under load, this share of the database must be deleted, but at most these bytes. The deletions of several queues share
 * a table, so a rewrite also copies the live records between them.
 */
const BUSY_DEAD_SHARE = 0.95;
const BUSY_DEAD_BYTES_MAX = 512 * 1024 * 1024;
/** Maximum size of one rewrite, which occupies LevelDB's only thread for about 0.1 s. */
const PIECE_BYTES = 64 * 1024 * 1024;
/**
 * The same for a forced rewrite (see `compactRest`). It has more files, which LevelDB deletes while it holds its lock,
 * and more live records, whose copies need free space.
 */
const SMALL_PIECE_BYTES = 16 * 1024 * 1024;
/** Maximum number of body files that one check rewrites. The next check notices if the load has changed. */
const FILES_PER_LOOK_MAX = 32;
/** If there are more ranges of removed queues than this, neighbours are joined, whatever lies between them. */
const RUNS_MAX = 1024;

/** Still: almost nothing is written, or space is short. Idle: little is written or deleted. */
type Load = 'still' | 'idle' | 'busy';

/** The share of a body file that must be deleted. If space is short, the purge of one queue of a fanout must free some. */
const FILE_DEAD_SHARES = { usual: 1 / 2, short: 1 / 64 };
/** Under load, a body file with this share is cheap enough to be rewritten before `BUSY_DEAD_BYTES_MAX` are deleted. */
const NEARLY_DEAD_SHARE = 7 / 8;

const EVERYTHING = { first: Buffer.from([Prefix.records]), last: Buffer.from([Prefix.referenceCopies + 1]) };

export class Reclaimer implements CommitSource {
  isCommitDirty = false;
  private readonly db: Database;
  private readonly space: SpaceWatch;
  private readonly writeBufferBytes: number;
  private readonly shared: SharedSpace | null;
  private readonly spans = new Set<DeadSpan>();
  private runs: DeadKeys[] = [];
  private stopLooking: (() => void) | null = null;
  private isWorking = false;
  private isClosed = false;
  private writtenAtLook = 0;
  private pendingAtLook = 0;
  /** Bytes that were not worth reclaiming at the last check. More must be deleted before the next attempt. */
  private leftOver = 0;
  private reopens = 0;
  private load: Load = 'busy';
  /** Value of `bytesWritten` when LevelDB's write buffer was last written to a file. */
  private writtenAtFlush = 0;
  private marks: Buffer[] = [];
  private onMarked: (() => void) | null = null;
  private isAlarmed = false;
  /** Number of rewrites since the start. */
  compactions = 0;

  constructor(db: Database, space: SpaceWatch, writeBufferBytes: number, shared: SharedSpace | null) {
    this.db = db;
    this.space = space;
    this.writeBufferBytes = writeBufferBytes;
    this.shared = shared;
    if (shared !== null && shared.filesWith(0).length > 0) this.startLooking();
  }

  /** The number of key ranges that wait for a rewrite. */
  get rangeCount(): number {
    return this.spans.size + this.runs.length;
  }

  /** During a disk alarm, space is freed at once, whatever the load. */
  setAlarm(isRaised: boolean): void {
    this.isAlarmed = isRaised;
    if (isRaised) this.startLooking();
  }

  private get isShort(): boolean {
    return this.isAlarmed || this.db.isLowOnSpace;
  }

  /** Registers a chain that has deleted something. */
  addSpan(span: DeadSpan): void {
    this.spans.add(span);
    this.startLooking();
  }

  /**
   * Registers a range of which everything was deleted.
   * @param bytes the approximate size; Infinity if an earlier process deleted the range and the size is unknown
   */
  addRun(first: Buffer, last: Buffer, bytes: number): void {
    this.runs.push({ first: ownBytes(first), last: ownBytes(last), bytes });
    if (this.runs.length > RUNS_MAX) this.runs = joinedPairs(this.runs);
    this.startLooking();
  }

  /**
   * Registers those of the ranges that still use space. Call it before the first write.
   * @param ranges without live keys, in order
   */
  async addUnowned(ranges: readonly (readonly [first: Buffer, last: Buffer])[]): Promise<void> {
    const bytesMin = this.writeBufferBytes / 16;
    if (ranges.length > 1 && (await this.measure(ranges[0]![0], ranges.at(-1)![1])) < bytesMin) return;
    for (const [first, last] of ranges) {
      const bytes = await this.measure(first, last);
      if (bytes >= bytesMin) this.addRun(first, last, bytes);
    }
  }

  close(): void {
    this.isClosed = true;
    this.endLooking();
    this.onMarked?.();
  }

  private startLooking(): void {
    if (!this.isClosed) this.stopLooking ??= this.space.everySecond(() => void this.look());
  }

  private endLooking(): void {
    this.stopLooking?.();
    this.stopLooking = null;
  }

  /** Reclaims everything that is worthwhile, then resolves. Called by a timer and by tests. */
  async look(): Promise<void> {
    if (this.isWorking || this.isClosed || !this.db.isOpen) return;
    if (this.db.reopens !== this.reopens) this.leftOver = 0;
    this.reopens = this.db.reopens;
    this.releaseEnded();
    const pending = this.pendingBytes();
    const load = this.measureLoad(pending);
    if (load !== this.load) this.leftOver = 0;
    this.load = load;
    const isIdle = load !== 'busy';
    const bytesMin = isIdle ? this.writeBufferBytes / 4 : this.writeBufferBytes * 8;
    const hasUnknown = this.runs.some((run) => run.bytes === Infinity);
    const files = this.filesToRewrite(bytesMin);
    const isRoundDue = pending - this.leftOver >= bytesMin || hasUnknown;
    if (!isRoundDue && files.length === 0) {
      if (load === 'still' && !this.isShort) this.endLooking();
      return;
    }
    this.isWorking = true;
    try {
      for (const file of files) await this.rewriteFile(file);
      if (!isRoundDue) return;
      await this.round(bytesMin, isIdle);
      this.leftOver = this.pendingBytes();
    } catch (error) {
      this.leftOver = 0;
      // An error is a bug, unless the database was closed or became full meanwhile. In that case, try again later.
      if (this.db.isOpen) throw error;
    } finally {
      this.isWorking = false;
    }
  }

  /** Turns the spans of ended chains into runs, whose number is limited. Under load, no rewrite may ever remove them. */
  private releaseEnded(): void {
    for (const span of this.spans) {
      if (!span.isEnded) continue;
      this.spans.delete(span);
      if (span.isThere) for (const { first, last, bytes } of span.take().keys) this.addRun(first, last, bytes);
    }
  }

  /** Deleted bytes that were not reclaimed yet, as far as they are known. */
  private pendingBytes(): number {
    let bytes = 0;
    for (const span of this.spans) bytes += span.bytes;
    for (const run of this.runs) if (run.bytes < Infinity) bytes += run.bytes;
    return bytes;
  }

  private measureLoad(pending: number): Load {
    const written = this.db.bytesWritten - this.writtenAtLook;
    const deleted = pending - this.pendingAtLook;
    this.writtenAtLook = this.db.bytesWritten;
    this.pendingAtLook = pending;
    if (this.isShort) return 'still';
    if (written >= IDLE_WRITTEN_BYTES_MAX || deleted >= IDLE_DELETED_BYTES_MAX) return 'busy';
    return written < STILL_WRITTEN_BYTES_MAX ? 'still' : 'idle';
  }

  /** Returns the files that free the most space for the least work. Under load, most files soon lose their last value. */
  private filesToRewrite(bytesMin: number): SharedFile[] {
    let files = this.shared?.filesWith(FILE_DEAD_SHARES[this.isShort ? 'short' : 'usual']) ?? [];
    if (this.load === 'busy' && deadBytesOf(files) < BUSY_DEAD_BYTES_MAX)
      files = files.filter(({ dead, size }) => dead >= NEARLY_DEAD_SHARE * size);
    if (deadBytesOf(files) < bytesMin) return [];
    return files.sort((a, b) => b.dead / b.size - a.dead / a.size).slice(0, FILES_PER_LOOK_MAX);
  }

  private async rewriteFile(file: SharedFile): Promise<void> {
    if (this.isClosed) return;
    try {
      await file.prepareRewrite();
    } catch (error) {
      if (isNoSpace(asError(error))) return; // a fault: no file descriptor is free. The next check tries again
      throw error;
    }
    this.compactions++;
    await this.mark([unusedAfter(EVERYTHING.first)]);
  }

  private async round(bytesMin: number, isIdle: boolean): Promise<void> {
    const unflushedMax = this.load === 'still' ? 2 * this.writeBufferBytes : 0;
    const unflushed = Math.min(this.db.bytesWritten - this.writtenAtFlush, unflushedMax);
    const total = await this.measure(EVERYTHING.first, EVERYTHING.last);
    if (!isIdle) bytesMin = Math.max(bytesMin, Math.min(BUSY_DEAD_SHARE * total, BUSY_DEAD_BYTES_MAX));
    const taken = [...this.spans].filter((span) => span.isThere).map((span) => span.take());
    const runs = this.runs;
    this.runs = [];
    this.spans.clear();
    let judged: readonly Judged[] = [];
    try {
      judged = await this.judge(taken, runs, total + unflushed);
      if (isWorthIt(judged, bytesMin, unflushed)) await this.compactAll(judged, isIdle);
      else this.putBack(taken, judged);
    } catch (error) {
      // After a fault, keep all ranges for the next attempt.
      this.putBack(taken, judged.length > 0 ? judged : runs.map(unjudged));
      throw error;
    }
  }

  private async judge(taken: readonly TakenSpan[], runs: readonly DeadKeys[], total: number): Promise<Judged[]> {
    const judged: Judged[] = [];
    const add = async (keys: DeadKeys, span: TakenSpan | null): Promise<void> => {
      const size = total === 0 ? 0 : await this.measure(keys.first, keys.last);
      // Infinity means that an earlier process deleted the data. All of it is then in files, so the measured size
      // applies.
      const bytes = keys.bytes === Infinity ? size : Math.min(span?.span.onDisk(keys.bytes) ?? keys.bytes, total);
      const isMostlyDead = bytes >= size / 2;
      const dead = isMostlyDead ? Math.min(bytes, size) : 0;
      const inMemory = isMostlyDead ? Math.max(0, bytes - size) : 0;
      judged.push({ span, bytes, inMemory, run: { first: keys.first, last: keys.last, size, dead } });
    };
    for (const span of taken) for (const keys of span.keys) await add(keys, span);
    for (const run of runs) await add(run, null);
    return judged;
  }

  private putBack(taken: Iterable<TakenSpan>, judged: readonly Judged[]): void {
    for (const one of taken) {
      one.span.putBack(one);
      this.spans.add(one.span);
    }
    for (const { span, bytes, run } of judged) {
      if (span === null && bytes > 0) this.runs.push({ first: run.first, last: run.last, bytes });
    }
  }

  private async compactAll(judged: readonly Judged[], isIdle: boolean): Promise<void> {
    const isDue = ({ run, inMemory }: Judged): boolean => run.dead > 0 || inMemory > 0;
    const later = judged.filter((one) => !isDue(one));
    const due = judged.filter(isDue).map((one) => one.run);
    const runs = await joinRuns(due.sort(byFirstKey), this.measure);
    this.writtenAtFlush = this.db.bytesWritten;
    for (const run of runs) await this.compactRun(run);
    if (isIdle) for (const run of runs) await this.compactRest(run);
    if (isIdle) await this.learnShares(judged.filter(isDue));
    // Only the next write reports that a compaction has found the disk full. These ranges are then kept for another attempt.
    await this.mark([unusedAfter(EVERYTHING.first)]);
    const kept = this.db.isLowOnSpace ? judged : later;
    this.putBack(new Set(kept.flatMap(({ span }) => span ?? [])), kept);
  }

  /** Compares the space that rewrites have freed with the deleted bytes. */
  private async learnShares(rewritten: readonly Judged[]): Promise<void> {
    for (const { span, run } of rewritten) {
      if (span === null || run.size < this.writeBufferBytes / 4) continue;
      const freed = run.size - (await this.measure(run.first, run.last));
      // If most of the range was freed, a low share can also mean that many of the messages never reached a table.
      const shareMin = freed < run.size / 2 ? 1 / GROWTH_MAX : span.span.diskShare;
      span.span.diskShare = Math.min(1, Math.max(freed / span.bytes, shareMin));
    }
  }

  /** Rewrites a run. Each call first writes LevelDB's write buffer to a file. */
  private async compactRun(run: KeyRun): Promise<void> {
    const pieces = await cutRun(run.first, run.last, PIECE_BYTES, this.measure);
    if (pieces.length === 0) pieces.push([run.first, run.last]);
    for (const [first, last] of pieces) await this.compact(first, last);
  }

  /**
   * Forces LevelDB to rewrite files of its lowest level, which can contain messages together with their deletions.
   * LevelDB rewrites such a file only if a higher level overlaps it. Deleting an unused key at each end of the range
   * creates that overlap.
   */
  private async compactRest(run: KeyRun): Promise<void> {
    const left = (await this.measure(run.first, run.last)) - (run.size - run.dead);
    if (left < this.writeBufferBytes / 16) return;
    for (const [first, last] of await cutRun(run.first, run.last, SMALL_PIECE_BYTES, this.measure)) {
      await this.mark([unusedAfter(first), unusedAfter(last)]);
      await this.compact(first, unusedAfter(last));
    }
  }

  private mark(keys: Buffer[]): Promise<void> {
    if (this.isClosed) return Promise.resolve();
    return new Promise((resolve) => {
      this.onMarked = resolve;
      this.marks = keys;
      this.db.markDirty(this);
    });
  }

  writeInto(batch: WriteBatch): void {
    for (const key of this.marks) batch.delete(key);
    batch.skipsJournal = true;
    this.marks = [];
  }

  onCommitted(): void {
    const onMarked = this.onMarked;
    this.onMarked = null;
    onMarked?.();
  }

  private compact(first: Buffer, last: Buffer): Promise<void> {
    if (this.isClosed) return Promise.resolve();
    this.compactions++;
    return new Promise((resolve, reject) => {
      this.db.compact(first, last, (error) => (error === null ? resolve() : reject(error)));
    });
  }

  private readonly measure = (first: Buffer, last: Buffer): Promise<number> => {
    if (this.isClosed) return Promise.resolve(0);
    return new Promise((resolve, reject) => {
      this.db.measure(first, last, (error, bytes) => (error === null ? resolve(bytes) : reject(error)));
    });
  };
}

/** Compares what was deleted with what is on disk. */
interface Judged {
  /** Null for a run that belongs to no chain. */
  readonly span: TakenSpan | null;
  /** About how much was deleted, whether it is in files or not. */
  readonly bytes: number;
  /** The part of `bytes` that is not in table files. It may be in LevelDB's write buffer and write-ahead log. */
  readonly inMemory: number;
  readonly run: KeyRun;
}

function isWorthIt(judged: readonly Judged[], bytesMin: number, unflushed: number): boolean {
  let files = 0;
  let memory = 0;
  for (const { run, inMemory } of judged) {
    files += run.dead;
    memory += inMemory;
  }
  return files + Math.min(unflushed, memory) >= bytesMin;
}

function deadBytesOf(files: readonly SharedFile[]): number {
  return files.reduce((sum, { dead }) => sum + dead, 0);
}

/** Returns a run whose size was not measured yet. */
function unjudged({ first, last, bytes }: DeadKeys): Judged {
  return { span: null, bytes, inMemory: 0, run: { first, last, size: 0, dead: 0 } };
}

/** Halves the number of runs by joining each one with its neighbour. */
function joinedPairs(runs: readonly DeadKeys[]): DeadKeys[] {
  const sorted = [...runs].sort(byFirstKey);
  const joined: DeadKeys[] = [];
  for (let i = 0; i < sorted.length; i += 2) {
    const [low, high] = [sorted[i]!, sorted[i + 1] ?? sorted[i]!];
    const bytes = low === high ? low.bytes : low.bytes + high.bytes;
    joined.push({ first: low.first, last: low.last.compare(high.last) > 0 ? low.last : high.last, bytes });
  }
  return joined;
}
