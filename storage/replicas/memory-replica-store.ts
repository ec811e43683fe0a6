/**
 * The logs of replicas on nodes without a disk. The callbacks are the same as those of the store on disk, and run in
 * the same stages of a turn. Everything is in memory and ends with the process, so a start finds nothing.
 *
 * Calls take effect immediately. `onStored` follows at the end of the turn, in the stores stage. The cost of
 * a settle depends on the number of settled messages, not on the length of the queue.
 */

import { PositionSet } from '../../proto/base/collections/position-set.ts';
import { invariant } from '../../proto/base/invariant.ts';
import { type Flushable, type TurnQueue, TurnStage } from '../../proto/base/time/turn-queue.ts';
import { entryBytes, hasParts, writeEntry } from '../../proto/entry/entry-codec.ts';
import { NO_PARTS } from '../../proto/entry/message.ts';
import { type Operation, OperationKind } from '../../proto/entry/operation.ts';
import type { QueuedMessage } from '../../proto/entry/queued-message.ts';
import { REST_POSITION_MIN, type ReturnPages, type ReturnRow, returnRowOf } from '../../proto/entry/return-row.ts';
import type { LeftMessages, MemoryMessageStore } from '../messages/memory-message-store.ts';
import { ReturnTable } from '../messages/return-table.ts';
import { transientEntries } from './carried.ts';
import { LaneSums, laneOf } from './lane-sums.ts';
import { MemoryReplicaLane } from './memory-replica-lane.ts';
import type {
  RecoveredReplica,
  ReplicaEntry,
  ReplicaLane,
  ReplicaLog,
  ReplicaLogListener,
  ReplicaStore,
  StoredEntry,
  SyncStart,
} from './replica-store.ts';

export class MemoryReplicaStore implements ReplicaStore, Flushable {
  readonly turnStage = TurnStage.stores;
  isDirty = false;
  private readonly turn: TurnQueue;
  private readonly messages: MemoryMessageStore;
  private dirty: MemoryReplicaLog[] = [];
  /** Messages of adopted queues, until the replica is opened. */
  private readonly adopted = new Map<number, LeftMessages>();
  private readonly carried = new Map<number, (readonly QueuedMessage[])[]>();

  /** @param messages the store with the logs of ordinary queues */
  constructor(turn: TurnQueue, messages: MemoryMessageStore) {
    this.turn = turn;
    this.messages = messages;
  }

  open(queueId: number, listener: ReplicaLogListener): ReplicaLog {
    const left = this.adopted.get(queueId) ?? null;
    this.adopted.delete(queueId);
    return new MemoryReplicaLog(this, listener, left);
  }

  carry(queueId: number, items: readonly QueuedMessage[], done: () => void): void {
    this.carried.getOrInsert(queueId, []).push(items);
    done();
  }

  adopt(queueId: number, done: () => void): void {
    const carried = this.carried.get(queueId)?.flat() ?? [];
    this.carried.delete(queueId);
    this.messages.endLog(queueId, (left) => {
      if (left !== null) {
        const items = [...left.items, ...carried].sort((a, b) => a.position - b.position);
        this.adopted.set(queueId, { ...left, last: Math.max(left.last, carried.at(-1)?.position ?? -1), items });
      }
      done();
    });
  }

  keepOnly(): void {}

  changed(log: MemoryReplicaLog): void {
    this.dirty.push(log);
    this.turn.markDirty(this);
  }

  flush(): void {
    const logs = this.dirty;
    this.dirty = [];
    for (const log of logs) log.endTurn();
  }
}

interface WaitingRead {
  readonly first: number;
  readonly last: number;
  readonly bytesMax: number;
  readonly lane: number | null;
}

class MemoryReplicaLog implements ReplicaLog {
  recovered: RecoveredReplica;
  private readonly store: MemoryReplicaStore;
  private readonly listener: ReplicaLogListener;
  /** One for each lane that has ever had a message. */
  private readonly lists: MemoryReplicaLane[] = [];
  private readonly holes = new PositionSet();
  private returns: ReturnTable;
  private wanted: PositionSet | null = null;
  private last = -1;
  private isChanged = false;
  /** `onStored` must be called at the end of the turn. */
  private isStoring = false;
  private isRemoved = false;
  private reads: WaitingRead[] = [];

  constructor(store: MemoryReplicaStore, listener: ReplicaLogListener, left: LeftMessages | null) {
    this.store = store;
    this.listener = listener;
    this.returns = left?.rests ?? new ReturnTable();
    this.last = left === null ? -1 : left.last;
    const history = left === null || left.last < 0 ? [] : [{ epoch: left.epoch, first: 0 }];
    this.recovered = {
      ...{ last: this.last, history, watermark: this.last, operations: [], publishers: [] },
      ...{ holes: new PositionSet(), sync: null },
    };
    for (const item of left === null ? [] : left.items) this.adopt(item);
    this.stores(); // causes the first call of `onStored`
  }

  private adopt(item: QueuedMessage): void {
    const { message, position, lane } = item;
    invariant(message !== null, 'a store gives content back');
    if (item.isWithheld) this.returns.put(returnRowOf(item)); // an entry has only the counts
    if (!item.isPersistent) {
      for (const one of transientEntries([item])) this.listOf(laneOf(one.bytes)).add(one.position, false, one.bytes);
      return;
    }
    const entry = Buffer.allocUnsafe(entryBytes(item, message));
    writeEntry(entry, 0, item, message, 0);
    const body = message.bodyParts();
    this.listOf(lane).add(position, true, entry, hasParts(message.bodyBytes) ? body : NO_PARTS);
  }

  get hasOwnParts(): boolean {
    for (const list of this.lists) if (list.tails > 0) return true;
    return false;
  }

  get hasKnownLanes(): boolean {
    return true;
  }

  private changed(): void {
    if (this.isChanged) return;
    this.isChanged = true;
    this.store.changed(this);
  }

  private stores(): void {
    this.isStoring = true;
    this.changed();
  }

  private listOf(lane: number): MemoryReplicaLane {
    for (const list of this.lists) if (list.lane === lane) return list;
    const list = new MemoryReplicaLane(lane);
    this.lists.push(list);
    return list;
  }

  append({ kind, position, isPersistent, entry }: Operation): void {
    invariant(position === this.last + 1, 'operations are appended in order');
    this.last = position;
    if (kind === OperationKind.publish) this.listOf(laneOf(entry)).add(position, isPersistent, entry);
    else if (kind === OperationKind.absent) this.holes.add(position, position);
    this.stores();
  }

  write(): void {} // nothing was delayed, because a write costs no disk access

  commit(): void {
    this.stores();
  }

  settle(first: number, last: number): void {
    for (const list of this.lists) list.settle(first, last);
    if (!this.holes.isEmpty) this.holes.remove(first, last);
    this.returns.drop(first, last);
    this.stores();
  }

  requeue(row: ReturnRow): void {
    if (row[0] >= REST_POSITION_MIN || this.isLive(row[0])) this.returns.put(row);
    this.stores();
  }

  trimHistory(): void {
    this.stores();
  }

  truncate(last: number): void {
    this.settle(last + 1, Number.MAX_SAFE_INTEGER);
    this.last = Math.min(this.last, last);
  }

  startSync({ position: until, live, wanted, counts }: SyncStart): void {
    const kept = PositionSet.difference(live.cursor(), wanted);
    for (const list of this.lists) {
      const settled = PositionSet.difference(list.live(0, until).cursor(), kept);
      for (let i = 0; i < settled.rangeCount; i++) list.settle(settled.first(i), settled.last(i));
    }
    this.holes.remove(0, until);
    this.returns.replaceUpTo(until, counts);
    this.last = Math.max(this.last, until);
    this.wanted = wanted.copy();
    this.stores();
  }

  insert({ position, isPersistent, entry }: ReplicaEntry): void {
    this.listOf(laneOf(entry)).add(position, isPersistent, entry);
    this.holes.remove(position, position);
    this.dropWanted(position, position);
  }

  whenWritten(done: () => void): void {
    done();
  }

  dropWanted(first: number, last: number): void {
    this.wanted?.remove(first, last);
    this.stores();
  }

  endSync(holes: PositionSet): void {
    for (let i = 0; i < holes.rangeCount; i++) this.holes.add(holes.first(i), holes.last(i));
    this.wanted = null;
    this.stores();
  }

  isLive(position: number): boolean {
    for (const list of this.lists) if (list.has(position)) return true;
    return this.holes.has(position) || (this.wanted?.has(position) ?? false);
  }

  live(until: number, lane: number | null = null, from = 0): PositionSet {
    const sets = lane === null ? [this.holes, this.wanted ?? new PositionSet()] : [];
    for (const list of this.lists) if (lane === null || list.lane === lane) sets.push(list.live(from, until));
    return PositionSet.union(sets.map((set) => set.cursor(from, until)));
  }

  lanes(): readonly ReplicaLane[] {
    const sums = new LaneSums();
    for (const list of this.lists) list.addTo(sums);
    return sums.lanes;
  }

  counts(until: number, from = 0): ReturnPages {
    return this.returns.upTo(until, from);
  }

  read(first: number, last: number, bytesMax: number, lane: number | null): void {
    this.reads.push({ first, last, bytesMax, lane });
    this.changed();
  }

  /** Runs in the stores stage. */
  endTurn(): void {
    this.isChanged = false;
    const { reads, isStoring } = this;
    this.reads = [];
    this.isStoring = false;
    if (isStoring && this.wanted === null && !this.isRemoved) this.listener.onStored(this.last);
    for (const read of reads) if (!this.isRemoved) this.answer(read);
  }

  private answer({ first, last, bytesMax, lane }: WaitingRead): void {
    const answer: StoredEntry[] = [];
    let until = last;
    for (const list of this.lists) {
      if (lane === null || list.lane === lane) until = list.read(first, until, bytesMax, this.returns, answer);
    }
    const entries = answer.filter(({ position }) => position <= until).sort((a, b) => a.position - b.position);
    this.listener.onRead(first, until, entries);
  }

  remove(): void {
    this.isRemoved = true;
    this.lists.length = 0;
    this.returns = new ReturnTable();
  }
}
