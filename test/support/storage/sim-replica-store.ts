/**
 * The log of one replica on a simulated disk. Written data survives the end of the process, and synced data
 * also survives a power failure.
 *
 * A commit has two steps: `startCommit` collects all earlier changes, and `endCommit` writes them to disk and calls the
 * listener. After a crash in between, the commit may be written or not. Each change is applied to the state that the
 * queue sees, and later to the synced state. The log does exactly what `replica-store.ts` says and nothing more.
 */

import { PositionSet } from '../../../proto/base/collections/position-set.ts';
import { invariant } from '../../../proto/base/invariant.ts';
import { RecordReader } from '../../../proto/entry/entry-codec.ts';
import { NO_PARTS } from '../../../proto/entry/message.ts';
import { type EpochStart, Operation, OperationKind, type PublisherRow } from '../../../proto/entry/operation.ts';
import {
  REST_POSITION_MIN,
  RETURN_ROW_LENGTH,
  type ReturnPages,
  type ReturnRow,
  returnRowAt,
} from '../../../proto/entry/return-row.ts';
import { LaneSums, laneOf } from '../../../storage/replicas/lane-sums.ts';
import type {
  RecoveredReplica,
  ReplicaLane,
  ReplicaLog,
  ReplicaLogListener,
  StoredEntry,
  SyncMark,
  SyncStart,
} from '../../../storage/replicas/replica-store.ts';

interface Message {
  readonly isPersistent: boolean;
  readonly entry: Buffer;
}

/** The contents of a disk for one replica. */
export class SimReplicaState {
  last = -1;
  watermark = -1;
  history: EpochStart[] = [];
  /** Live messages. */
  messages = new Map<number, Message>();
  /** Live messages that may be missing in `messages`: transient ones, and those that a diff sync did not get. */
  lossy = new Set<number>();
  counts = new Map<number, ReturnRow>();
  /** Operations above the watermark, including publishes. */
  operations: Operation[] = [];
  publishers = new Map<number, PublisherRow>();
  syncPosition = -1;
  wanted: PositionSet | null = null;
  /** Increased by every change of the data on disk. */
  revision = 0;

  copy(): SimReplicaState {
    const copy = new SimReplicaState();
    copy.last = this.last;
    copy.watermark = this.watermark;
    copy.history = [...this.history];
    copy.messages = new Map(this.messages);
    copy.lossy = new Set(this.lossy);
    copy.counts = new Map(this.counts);
    copy.operations = [...this.operations];
    copy.publishers = new Map(this.publishers);
    copy.syncPosition = this.syncPosition;
    copy.wanted = this.wanted === null ? null : this.wanted.copy();
    return copy;
  }

  /** Returns the state after the end of the process, which loses transient messages. */
  withoutTransient(): SimReplicaState {
    const copy = this.copy();
    for (const [position, { isPersistent }] of this.messages) if (!isPersistent) copy.messages.delete(position);
    copy.operations = this.operations.map((operation) =>
      operation.kind === OperationKind.publish && !operation.isPersistent
        ? Operation.absent(operation.epoch, operation.position)
        : operation,
    );
    return copy;
  }

  append(operation: Operation, message: Message): void {
    const { kind, epoch, position, isPersistent } = operation;
    this.last = position;
    const before = this.history[this.history.length - 1];
    if (before === undefined || before.epoch !== epoch) this.history.push({ epoch, first: position });
    this.operations.push(operation);
    if (kind === OperationKind.publish) this.messages.set(position, message);
    if (!isPersistent && (kind === OperationKind.publish || kind === OperationKind.absent)) this.lossy.add(position);
  }

  commit(position: number, rows: readonly PublisherRow[]): void {
    this.watermark = position;
    let count = 0;
    while (count < this.operations.length && this.operations[count]!.position <= position) count++;
    this.operations.splice(0, count);
    for (const row of rows) {
      if (row.sequence < 0) this.publishers.delete(row.publisherId);
      else this.publishers.set(row.publisherId, row);
    }
  }

  settle(first: number, last: number): void {
    for (const known of [this.messages, this.lossy, this.counts]) removeRange(known, first, last);
  }

  trimHistory(first: number): void {
    const { history } = this;
    while (history.length > 1 && history[1]!.first <= first) history.shift();
  }

  truncate(last: number): void {
    for (const position of [...this.messages.keys()]) if (position > last) this.messages.delete(position);
    for (const position of [...this.lossy]) if (position > last) this.lossy.delete(position);
    removeRange(this.counts, last + 1, REST_POSITION_MIN - 1);
    this.operations = this.operations.filter((operation) => operation.position <= last);
    this.history = this.history.filter((start) => start.first <= last);
    this.last = Math.min(this.last, last);
    this.watermark = Math.min(this.watermark, last);
  }

  startSync({ position: until, live, wanted, counts, history, publishers }: SyncStart): void {
    for (const position of [...this.messages.keys()]) {
      if (position <= until && (!live.has(position) || wanted.has(position))) this.messages.delete(position);
    }
    for (const position of [...this.lossy]) {
      if (position <= until && !this.messages.has(position)) this.lossy.delete(position);
    }
    for (const position of [...this.counts.keys()])
      if (position <= until || position >= REST_POSITION_MIN) this.counts.delete(position);
    for (let at = 0; at < counts.length; at += RETURN_ROW_LENGTH) this.counts.set(counts[at]!, returnRowAt(counts, at));
    this.history = [...history];
    this.publishers = new Map(publishers.map((row) => [row.publisherId, row]));
    this.operations = this.operations.filter((operation) => operation.position > until);
    this.last = Math.max(this.last, until);
    this.watermark = until;
    this.syncPosition = until;
    this.wanted = wanted.copy();
  }

  insert(position: number, message: Message): void {
    this.messages.set(position, message);
    if (message.isPersistent) this.lossy.delete(position);
    else this.lossy.add(position);
    this.wanted?.remove(position, position);
  }

  endSync(holes: PositionSet): void {
    for (let i = 0; i < holes.rangeCount; i++) {
      for (let at = holes.first(i); at <= holes.last(i); at++) this.lossy.add(at);
    }
    this.wanted = null;
    this.syncPosition = -1;
  }
}

type Change = (state: SimReplicaState) => void;

export class SimReplicaLog implements ReplicaLog {
  recovered: RecoveredReplica;
  readonly hasOwnParts = false;
  hasKnownLanes = true;
  private readonly listener: ReplicaLogListener;
  private readonly state: SimReplicaState;
  private readonly synced: SimReplicaState;
  /** Changes that are not in `synced`. */
  private readonly changes: Change[] = [];
  /** Number of these changes that are written. */
  private written = 0;
  /** Value of `written` after the running commit, or -1 if no commit is running. */
  private running = -1;
  private isSyncNeeded = false;
  private isRunningSynced = false;
  private runningStored = -1;
  private isChanged = false;
  private isAnswering = false;
  private readonly reads: { first: number; last: number; entries: readonly StoredEntry[] }[] = [];
  /** Callbacks of `whenWritten`, by the commit for which they wait. */
  private readonly awaitingNext: (() => void)[] = [];
  private awaitingRunning: (() => void)[] = [];
  isRemoved = false;

  constructor(listener: ReplicaLogListener, disk: SimReplicaState) {
    this.listener = listener;
    this.state = disk.withoutTransient();
    this.synced = this.state.copy();
    this.recovered = recoveredOf(this.state);
    this.isChanged = true; // the next commit reports the stored state
  }

  /** Whether `startCommit` has something to do. */
  get isDirty(): boolean {
    return this.isChanged && this.running < 0;
  }

  get isCommitting(): boolean {
    return this.running >= 0;
  }

  get isReading(): boolean {
    return this.reads.length > 0;
  }

  startCommit(): void {
    if (!this.isDirty) return;
    this.listener.onWriting();
    this.isChanged = false;
    this.running = this.changes.length;
    this.awaitingRunning = this.awaitingNext.splice(0);
    this.isRunningSynced = this.isSyncNeeded;
    this.isSyncNeeded = false;
    this.isAnswering = this.state.wanted === null;
    this.runningStored = this.state.last;
  }

  endCommit(): void {
    const { running } = this;
    if (running < 0) return;
    this.running = -1;
    this.written = running;
    if (this.isRunningSynced) this.sync(running);
    if (!this.isRemoved && this.isAnswering) this.listener.onStored(this.runningStored);
    if (!this.isRemoved) for (const done of this.awaitingRunning.splice(0)) done();
  }

  /**
   * Returns the state that the next start finds.
   * @param isRunningWritten whether a running commit was written
   */
  crash(isPowerLost: boolean, isRunningWritten: boolean): SimReplicaState {
    this.isRemoved = true;
    const kept = isPowerLost ? 0 : this.written;
    this.sync(isRunningWritten && this.running >= 0 ? this.running : kept);
    return this.synced;
  }

  private sync(count: number): void {
    for (const change of this.changes.splice(0, count)) change(this.synced);
    this.synced.revision++;
    this.written = 0;
  }

  /** The state that would survive a power failure. */
  get durable(): SimReplicaState {
    return this.synced;
  }

  /** The state that the queue sees. */
  get now(): SimReplicaState {
    return this.state;
  }

  private change(how: Change, isSyncNeeded: boolean, isDue = true): void {
    how(this.state);
    this.changes.push(how);
    if (isSyncNeeded) this.isSyncNeeded = true;
    if (isDue) this.becomeDue();
  }

  private becomeDue(): void {
    this.isChanged = true;
    this.onWork();
  }

  /** Called when a commit or a read has something to do. */
  protected onWork(): void {}

  append(operation: Operation, isAwaited = true): void {
    invariant(operation.position === this.state.last + 1, 'operations are appended in order');
    const { isPersistent } = operation;
    const message = { isPersistent, entry: Buffer.from(operation.entry) };
    this.change((state) => state.append(operation, message), isPersistent, isAwaited);
  }

  skip(count: number): void {
    this.change((state) => (state.last += count), false, false);
  }

  write(): void {
    const taken = this.running < 0 ? this.written : this.running;
    if (this.changes.length > taken) this.becomeDue();
  }

  commit(position: number, rows: readonly PublisherRow[]): void {
    const kept = [...rows];
    this.change((state) => state.commit(position, kept), false);
  }

  settle(first: number, last: number): void {
    this.change((state) => state.settle(first, last), false);
  }

  requeue(row: ReturnRow): void {
    const isRest = row[0] >= REST_POSITION_MIN;
    if (isRest && row[1] === 0) this.change(({ counts }) => removeRange(counts, row[0], row[0] + row[2] - 1), false);
    else if (isRest || this.isLive(row[0])) this.change(({ counts }) => counts.set(row[0], row), false);
  }

  trimHistory(first: number): void {
    this.change((state) => state.trimHistory(first), false);
  }

  truncate(last: number): void {
    if (this.running >= 0) this.runningStored = Math.min(this.runningStored, last);
    this.change((state) => state.truncate(last), true);
  }

  startSync(sync: SyncStart): void {
    const { history, publishers, live, wanted, counts } = sync;
    const lists = { history: [...history], publishers: [...publishers], counts: [...counts] };
    const kept = { ...sync, ...lists, live: live.copy(), wanted: wanted.copy() };
    this.isAnswering = false; // the running commit started before this sync
    this.change((state) => state.startSync(kept), true);
  }

  insert({ position, isPersistent, entry }: StoredEntry): void {
    const message = { isPersistent, entry: Buffer.from(entry) };
    this.change((state) => state.insert(position, message), isPersistent);
  }

  whenWritten(done: () => void): void {
    if (this.isChanged) this.awaitingNext.push(done);
    else if (this.isCommitting) this.awaitingRunning.push(done);
    else done();
  }

  dropWanted(first: number, last: number): void {
    this.change(({ wanted }) => wanted?.remove(first, last), false);
  }

  endSync(holes: PositionSet): void {
    const kept = holes.copy();
    this.isAnswering = false;
    this.change((state) => state.endSync(kept), true);
  }

  isLive(position: number): boolean {
    const { messages, lossy, wanted } = this.state;
    return messages.has(position) || lossy.has(position) || (wanted?.has(position) ?? false);
  }

  lanes(): readonly ReplicaLane[] {
    const sums = new LaneSums();
    for (const { isPersistent, entry } of this.state.messages.values()) {
      // Simulations without a broker use a number in place of a message.
      const reader = entry.length > 8 ? new RecordReader(entry, true) : null;
      invariant(reader?.next() ?? true, 'an entry is one message');
      sums.add(reader?.lane ?? 0, isPersistent, 1, reader?.bodyBytes ?? 0);
    }
    return sums.lanes;
  }

  live(until: number, lane: number | null = null, from = 0): PositionSet {
    if (from > 0) return this.live(until, lane).within(from, until);
    const set = new PositionSet();
    if (lane !== null) {
      for (const [position, { entry }] of this.state.messages) {
        if (position <= until && laneOf(entry) === lane) set.add(position, position);
      }
      return set;
    }
    for (const position of this.state.messages.keys()) if (position <= until) set.add(position, position);
    for (const position of this.state.lossy) if (position <= until) set.add(position, position);
    const wanted = this.state.wanted?.toRanges() ?? [];
    for (let i = 0; i < wanted.length; i += 2) set.add(wanted[i]!, Math.min(wanted[i + 1]!, until));
    return set;
  }

  counts(until: number, from = 0): ReturnPages {
    const rows = [...this.state.counts.values()].filter(([position]) => position >= from && position <= until);
    return rows.sort((a, b) => a[0] - b[0]);
  }

  /**
   * Reads the current messages, like an iterator of LevelDB: the answer includes messages that are settled
   * before it arrives.
   */
  read(first: number, last: number, bytesMax: number, lane: number | null): void {
    const { messages } = this.state;
    const isAsked = (at: number): boolean => lane === null || laneOf(messages.get(at)!.entry) === lane;
    const positions = [...messages.keys()].filter((at) => at >= first && at <= last && isAsked(at));
    positions.sort((a, b) => a - b);
    const entries: StoredEntry[] = [];
    let bytes = 0;
    for (const position of positions) {
      if (bytes > bytesMax) break;
      const { isPersistent, entry } = messages.get(position)!;
      bytes += entry.length;
      entries.push({
        position,
        isPersistent,
        entry,
        tail: NO_PARTS,
        returned: this.state.counts.get(position) ?? null,
      });
    }
    const until = entries.length < positions.length ? entries[entries.length - 1]!.position : last;
    this.reads.push({ first, last: until, entries });
    this.onWork();
  }

  /** Answers the oldest waiting read. */
  endRead(): void {
    const read = this.reads.shift();
    if (read !== undefined && !this.isRemoved) this.listener.onRead(read.first, read.last, read.entries);
  }

  remove(): void {
    this.isRemoved = true;
  }
}

function removeRange(known: Map<number, unknown> | Set<number>, first: number, last: number): void {
  if (last - first < known.size) for (let at = first; at <= last; at++) known.delete(at);
  else for (const at of [...known.keys()]) if (at >= first && at <= last) known.delete(at);
}

function recoveredOf(state: SimReplicaState): RecoveredReplica {
  const holes = new PositionSet();
  for (const position of state.lossy) if (!state.messages.has(position)) holes.add(position, position);
  const sync: SyncMark | null =
    state.wanted === null ? null : { position: state.syncPosition, wanted: state.wanted.copy() };
  return {
    last: state.last,
    history: [...state.history],
    watermark: state.watermark,
    operations: [...state.operations],
    publishers: [...state.publishers.values()],
    holes,
    sync,
  };
}
