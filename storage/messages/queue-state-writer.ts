/**
 * Adds the state of an ordinary queue to a commit: its own record, and the changed pages of settled ranges.
 * queue-record.ts defines both formats.
 */
import type { WriteBatch } from '../database/key-value.ts';
import { KeySpace, Prefix, queueKey } from '../database/message-keys.ts';
import { VarintWriter, writtenValue } from '../database/varint.ts';
import type { Chain } from './chain.ts';
import { writePage, writeQueueState } from './queue-record.ts';
import type { SettledSet } from './settled-set.ts';

/** Maximum number of settled ranges in the queue's own record, over all lanes. If there are more, pages are used. */
export const INLINE_RANGES_MAX = 256;

/** Shared by all logs, because it is only used within one call. */
const writer = new VarintWriter();

/**
 * Adds the queue's own record and its changed pages to the batch.
 * @param lanes the persistent chains by lane number; null for an unused lane
 */
export function putQueueState(
  batch: WriteBatch,
  queueId: number,
  nextPosition: number,
  lastEpoch: number,
  lanes: readonly (Chain | null)[],
): void {
  choosePaging(lanes);
  for (const chain of lanes) if (chain !== null) writePages(batch, queueId, chain);
  writeQueueState(writer, nextPosition, lastEpoch, lanes);
  batch.put(queueKey(queueId), writtenValue(batch, writer));
}

/** Chooses the lanes that write their settled ranges to pages, so that the others fit into the queue's record. */
function choosePaging(lanes: readonly (Chain | null)[]): void {
  let ranges = 0;
  for (const chain of lanes) ranges += chain === null ? 0 : chain.settled.rangeCount;
  for (const chain of lanes) {
    if (chain === null) continue;
    const { settled } = chain;
    if (!settled.isPaged && ranges > INLINE_RANGES_MAX && settled.rangeCount > 0) settled.startPaging();
    else if (settled.isPaged && ranges < INLINE_RANGES_MAX / 4) settled.stopPaging();
  }
}

function writePages(batch: WriteBatch, queueId: number, chain: Chain): void {
  const { settled, storedPages } = chain;
  if (storedPages.size === 0 && !settled.isPaged) return;
  const keys = KeySpace.persistent(Prefix.settled, queueId, chain.lane);
  if (!settled.isPaged) {
    for (const page of storedPages) batch.delete(keys.key(page));
    storedPages.clear();
  }
  for (const page of settled.changedPages) writeOnePage(batch, chain, settled, keys, page);
  settled.changedPages.clear();
}

function writeOnePage(batch: WriteBatch, chain: Chain, settled: SettledSet, keys: KeySpace, page: number): void {
  if (writePage(writer, settled, page)) {
    batch.put(keys.key(page), writtenValue(batch, writer));
    chain.storedPages.add(page);
  } else if (chain.storedPages.delete(page)) batch.delete(keys.key(page));
}
