/**
 * Builds the state with which the log of a replica opens: an empty one, or the one that its rows on disk describe. Only
 * the messages above the watermark are read.
 */
import { RecordReader } from '../../proto/entry/entry-codec.ts';
import { Operation, type PublisherRow } from '../../proto/entry/operation.ts';
import { isSealed } from '../database/checksum.ts';
import { DamageError, type KeyValueDatabase } from '../database/key-value.ts';
import { rowNumber } from '../database/message-keys.ts';
import { lastKey, readAll } from '../database/read-all.ts';
import { entryOf, GAP_AT } from '../messages/chain-entry.ts';
import type { LevelMessageStore } from '../messages/level-message-store.ts';
import { RangePages } from '../messages/range-pages.ts';
import { HeadRows } from './head-rows.ts';
import type { ReplicaChain } from './replica-chain.ts';
import { epochOf, RangeKind, type ReplicaRows, readNumbers, readOperationRow, readPages } from './replica-rows.ts';
import { restoredChain } from './replica-state.ts';
import { NOTHING_RECOVERED, type RecoveredReplica } from './replica-store.ts';

/** The state of a replica at a start, as objects. */
export interface ReplicaStart {
  readonly recovered: RecoveredReplica;
  readonly chains: readonly ReplicaChain[];
  readonly lossy: RangePages;
  readonly wanted: RangePages;
  /** Positions of the operations that have their own rows. */
  readonly operations: readonly number[];
  readonly headRows: HeadRows;
  readonly isOnDisk: boolean;
  /** Whether it was the log of an ordinary queue until now. */
  readonly isAdopted: boolean;
}

export function emptyStart(): ReplicaStart {
  const [lossy, wanted] = [new RangePages(), new RangePages()];
  const tables = { lossy, wanted, operations: [], headRows: new HeadRows() };
  return { recovered: NOTHING_RECOVERED, chains: [], ...tables, isOnDisk: false, isAdopted: false };
}

export async function startOf(
  kv: KeyValueDatabase,
  store: LevelMessageStore,
  queueId: number,
  rows: ReplicaRows,
): Promise<ReplicaStart> {
  const { last, watermark, syncPosition, adoptedLast, history, rows: headRows } = rows.head;
  const chains: ReplicaChain[] = [];
  for (const lane of store.stateOf(queueId)?.lanes ?? []) {
    const chain = restoredChain(store, queueId, lane);
    if (adoptedLast >= 0) chain.startSurvey(adoptedLast, false);
    await readPages(rows.uncollected, lane.lane, chain.uncollected);
    chain.uncollectedCount = chain.uncollected.within(0, chain.last).size;
    chains.push(chain);
  }
  const [lossy, wanted] = [new RangePages(), new RangePages()];
  await readPages(rows.ranges, RangeKind.lossy, lossy);
  await readPages(rows.ranges, RangeKind.wanted, wanted);
  const operations = new Map<number, Operation>();
  for (const pair of rows.operations) {
    const position = rowNumber(pair.key);
    if (position > watermark) operations.set(position, readOperationRow(pair, epochOf(history, position)));
  }
  for (const settle of headRows.settles) operations.set(settle.position, settle);
  // After a power failure, rows below the watermark may still exist. List them too, so that they are deleted later.
  const stored = rows.operations.map(({ key }) => rowNumber(key)).sort((a, b) => a - b);
  for (const chain of chains) {
    if (chain.last > watermark) await addPublishes(kv, store, chain, watermark, operations);
  }
  for (let at = watermark + 1; at <= last; at++) {
    if (!operations.has(at)) operations.set(at, Operation.absent(epochOf(history, at), at));
  }
  const all = [...operations.values()].sort((a, b) => a.position - b.position);
  const sync = syncPosition < 0 ? null : { position: syncPosition, wanted: wanted.copy() };
  const holes = lossy.copy();
  const recovered = { last, history, watermark, operations: all, publishers: publishersOf(rows), holes, sync };
  return { recovered, chains, lossy, wanted, operations: stored, headRows, isOnDisk: true, isAdopted: false };
}

function publishersOf(rows: ReplicaRows): PublisherRow[] {
  const byId = new Map<number, PublisherRow>();
  for (const { key, value } of rows.publishers) {
    const [publisherId, reader] = [rowNumber(key), readNumbers(value)];
    byId.set(publisherId, { publisherId, sequence: reader.number(), position: reader.number() });
  }
  for (const row of rows.head.rows.publishers) byId.set(row.publisherId, row);
  return [...byId.values()];
}

/** Adds the messages above the watermark, as they were published. */
async function addPublishes(
  kv: KeyValueDatabase,
  store: LevelMessageStore,
  chain: ReplicaChain,
  watermark: number,
  operations: Map<number, Operation>,
): Promise<void> {
  const { records } = chain;
  const below = await lastKey(kv, records.key(0), records.key(watermark + 2));
  for (const { key, value } of await readAll(kv, below ?? records.key(watermark + 1), records.end())) {
    if (!isSealed(key, value)) throw new DamageError(`record ${key.toString('hex')} is damaged`);
    const reader = new RecordReader(value);
    while (reader.next()) {
      const { position, epoch } = reader;
      if (position <= watermark || !chain.isLive(position)) continue;
      const { message } = reader.decode(store.addresses);
      const entry = Buffer.from(entryOf(reader));
      entry.writeUIntLE(0, GAP_AT, 6);
      const { publisherId, sequence } = message ?? { publisherId: 0, sequence: 0 };
      operations.set(position, Operation.publish(epoch, position, true, publisherId, sequence, entry));
    }
  }
}
