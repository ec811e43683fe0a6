/**
 * The transient messages of an ordinary queue that gets its first replicas. The replica adopts the persistent records
 * as they are. Transient messages are in memory or paged, so they are written once more, as the replica stores them.
 * They keep their epochs and positions, and a restart loses them like any others.
 */
import { entryBytes, writeEntry } from '../../proto/entry/entry-codec.ts';
import { PUBLISH_HEAD_BYTES } from '../../proto/entry/operation.ts';
import { PartEntries, partEntryCount } from '../../proto/entry/part-entry.ts';
import type { QueuedMessage } from '../../proto/entry/queued-message.ts';
import { returnRowOf } from '../../proto/entry/return-row.ts';
import type { CommitSource } from '../database/database.ts';
import type { WriteBatch } from '../database/key-value.ts';
import { COMMIT_PARTS_BYTES_MAX } from '../messages/body-parts.ts';
import { type ChainEntry, chainEntry } from '../messages/chain-entry.ts';
import type { LogStore } from '../messages/log-store.ts';
import { RangePages } from '../messages/range-pages.ts';
import { laneOf } from './lane-sums.ts';
import { newChain, type ReplicaChain } from './replica-chain.ts';

/** Returns the entries of transient messages. The queue has left free positions for the parts of a large body. */
export function* transientEntries(items: readonly QueuedMessage[]): Generator<ChainEntry, null> {
  for (const item of items) {
    const { epoch, position, bodyBytes } = item;
    const message = item.message!;
    const parts = new PartEntries(message);
    for (let at = position - partEntryCount(bodyBytes); at < position; at++) {
      yield chainEntry(at, epoch, parts.next(epoch, false, false)!.subarray(PUBLISH_HEAD_BYTES));
    }
    const entry = Buffer.allocUnsafe(entryBytes(item, message));
    writeEntry(entry, 0, item, message, 0);
    yield chainEntry(position, epoch, entry);
  }
  return null;
}

/** Writes the messages of one queue to the database, and keeps their chains until the replica is opened. */
export class Carried implements CommitSource {
  isCommitDirty = false;
  readonly chains: ReplicaChain[] = [];
  readonly positions = new RangePages();
  last = -1;
  lastEpoch = 0;
  private readonly store: LogStore;
  private readonly queueId: number;
  /** Null when all entries of the last `write` are in a commit. */
  private entries: Iterator<ChainEntry, null> | null = null;
  private done: () => void = () => {};

  constructor(store: LogStore, queueId: number) {
    this.store = store;
    this.queueId = queueId;
  }

  /** See `ReplicaStore.carry`. */
  write(items: readonly QueuedMessage[], done: () => void): void {
    // An entry has only the counts of a returned message.
    for (const item of items) if (item.isWithheld) this.store.returnsOf(this.queueId).put(returnRowOf(item));
    this.entries = transientEntries(items);
    this.done = done;
    this.store.database.markDirty(this);
  }

  writeInto(batch: WriteBatch): void {
    for (let bytes = 0; this.entries !== null && bytes < COMMIT_PARTS_BYTES_MAX;) {
      const entry = this.entries.next().value;
      if (entry === null) this.entries = null;
      else {
        bytes += entry.bytes.length;
        this.add(entry);
      }
    }
    for (const chain of this.chains) chain.writeInto(batch);
  }

  private add(entry: ChainEntry): void {
    const lane = laneOf(entry.bytes);
    let chain = this.chains.find((one) => one.lane === lane);
    if (chain === undefined) this.chains.push((chain = newChain(this.store, this.queueId, lane, false)));
    chain.add(entry);
    this.positions.add(entry.position, entry.position);
    this.last = entry.position;
    this.lastEpoch = entry.epoch;
  }

  onCommitted(): void {
    if (this.entries === null) this.done();
    else this.store.database.markDirty(this);
  }
}
