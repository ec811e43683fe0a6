/** Chooses the values of a commit that go to a body file. Source: docs/internals/storage.md. */
import { PART_LANE } from '../../proto/entry/part-entry.ts';
import type { JournaledDatabase } from '../database/journaled-database.ts';
import type { WriteBatch } from '../database/key-value.ts';
import { Prefix, QUEUE_KEY_BYTES, queueIdOf } from '../database/message-keys.ts';
import { canHaveReference, VALUE_BYTES_MIN } from './references.ts';

/**
 * Outside of backlogs, values stay in the journal while at most this share of it is live. That saves a sync and a lookup.
 * Records get more room, because small messages are on their way for a shorter time.
 */
const JOURNAL_SHARES_MAX = { part: 1 / 8, record: 1 / 2 };

/** Returns their indexes in the batch. */
export function valuesForFiles(batch: WriteBatch, journaled: JournaledDatabase): number[] {
  const { keys, values, bytes, backlogs } = batch;
  if (!journaled.isEnabled || bytes < VALUE_BYTES_MIN) return [];
  const share = journaled.liveShareWith(bytes);
  const { isNearlyFull } = journaled;
  if (share <= JOURNAL_SHARES_MAX.part && !isNearlyFull && backlogs.length === 0 && !batch.isShared) return [];
  const queueIds = new Set(backlogs);
  return [...keys.keys()].filter((i) => {
    const key = keys[i]!;
    // Pieces have random keys, so LevelDB could not free their space by ranges.
    if (key[0] === Prefix.pieces) return values[i] !== null;
    if ((values[i]?.length ?? 0) < VALUE_BYTES_MIN || !canHaveReference(key)) return false;
    if (isNearlyFull && (key[0] === Prefix.parts || key[QUEUE_KEY_BYTES] === PART_LANE)) return true;
    return share > JOURNAL_SHARES_MAX[key[0] === Prefix.parts ? 'part' : 'record'] || queueIds.has(queueIdOf(key));
  });
}
