/**
 * Writes and reads the record of a replica's queue and its pages of settled ranges, in the format of
 * queue-record. They contain only persistent messages, and are written only in synced commits.
 */

import type { EpochStart } from '../../proto/entry/operation.ts';
import type { WriteBatch } from '../database/key-value.ts';
import { KeySpace, Prefix, queueKey } from '../database/message-keys.ts';
import { writtenValue } from '../database/varint.ts';
import { type LaneState, writeQueueState } from '../messages/queue-record.ts';
import { INLINE_RANGES_MAX } from '../messages/queue-state-writer.ts';
import { SettledSet } from '../messages/settled-set.ts';
import { type ChainStore, newChain, type ReplicaChain } from './replica-chain.ts';
import { putPages, writer } from './replica-rows.ts';

export function writeState(
  batch: WriteBatch,
  queueId: number,
  last: number,
  history: readonly EpochStart[],
  all: readonly ReplicaChain[],
): void {
  const chains = all.filter((chain) => chain.isPersistent);
  let ranges = 0;
  for (const chain of chains) ranges += chain.settled.rangeCount;
  for (const chain of chains) {
    const keys = KeySpace.persistent(Prefix.settled, queueId, chain.lane);
    choosePaging(batch, chain, keys, ranges);
    if (chain.isPaged) putPages(batch, keys, chain.settled, true);
    chain.settled.changedPages.clear();
    putPages(batch, KeySpace.persistent(Prefix.uncollected, queueId, chain.lane), chain.uncollected, true);
  }
  writeQueueState(writer, last + 1, history.at(-1)?.epoch ?? 0, chains.map(laneState));
  batch.put(queueKey(queueId), writtenValue(batch, writer));
}

function choosePaging(batch: WriteBatch, chain: ReplicaChain, keys: KeySpace, ranges: number): void {
  const { settled } = chain;
  if (!chain.isPaged && ranges > INLINE_RANGES_MAX && settled.rangeCount > 1) {
    chain.isPaged = true;
    settled.changeAll();
  } else if (chain.isPaged && ranges < INLINE_RANGES_MAX / 4) {
    chain.isPaged = false;
    for (const page of settled.storedPages) batch.delete(keys.key(page));
    settled.storedPages.clear();
  }
}

function laneState(chain: ReplicaChain): LaneState {
  const { lane, settled, last, head, count, bodyBytes, sweeps, isPaged } = chain;
  const set = new SettledSet(-1);
  const ranges = isPaged ? Math.min(1, settled.rangeCount) : settled.rangeCount;
  for (let i = 0; i < ranges; i++) {
    if (!isPaged || settled.first(i) === 0) set.add(settled.first(i), settled.last(i));
  }
  set.isPaged = isPaged;
  return { lane, settled: set, last, head, count, bodyBytes, sweeps };
}

/** Creates the chain of a lane's persistent messages from its stored state. */
export function restoredChain(store: ChainStore, queueId: number, state: LaneState): ReplicaChain {
  const { lane, settled, last, head, count, bodyBytes, sweeps } = state;
  const chain = newChain(store, queueId, lane, true);
  chain.settled.add(0, settled.low);
  for (let i = 0; i < settled.rangeCount; i++) chain.settled.add(settled.first(i), settled.last(i));
  if (settled.isPaged) for (const page of chain.settled.changedPages) chain.settled.storedPages.add(page);
  chain.settled.changedPages.clear();
  chain.isPaged = settled.isPaged;
  chain.last = last;
  chain.writtenLast = last;
  chain.head = head;
  chain.count = count;
  chain.bodyBytes = bodyBytes;
  chain.sweeps.push(...sweeps);
  return chain;
}
