/**
 * What a log records about a message that has returned to its position: a row of four numbers. Operations, frames and
 * tables keep their rows one after the other in one list. Pure.
 *
 * A death is stored as a due time of 1 to 4 ms after 1970, which names its reason. A due time without a delivery belongs
 * to a scheduled message.
 *
 * The rests of groups have rows in the same tables, above the positions of messages (rule stored-rests):
 *
 *   [position, hash of the key, `MessageTime` of the delivery, 0]     a rest
 *   [position, 0, count, 0]                                           deletes this many rests from that position on
 */
import { DEATH_REASONS, type QueuedMessage } from './queued-message.ts';

export type ReturnRow = readonly [position: number, deliveryCount: number, failedCount: number, dueAtMs: number];
export const RETURN_ROW_LENGTH = 4;
export const REST_POSITION_MIN = 2 ** 48;

/** The highest number in an operation. A client may ask for any time. */
const DUE_AT_MS_MAX = 2 ** 48 - 1;

export function returnRowOf({ position, deliveryCount, failedCount, dueAtMs, death }: QueuedMessage): ReturnRow {
  const stored = death === null ? Math.ceil(dueAtMs) : DEATH_REASONS.indexOf(death) + 1;
  return [position, deliveryCount, failedCount, Math.max(0, Math.min(stored, DUE_AT_MS_MAX))];
}

/** Returns the row that begins at index `at` of a list. @param base is added to its position */
export function returnRowAt(rows: readonly number[], at: number, base = 0): ReturnRow {
  return [base + rows[at]!, rows[at + 1]!, rows[at + 2]!, rows[at + 3]!];
}

/** Updates a message that was read. Its entry is newer than the row if it was written after a later return. */
export function applyReturnRow(item: QueuedMessage, row: ReturnRow | null): void {
  if (row === null || row[1] < item.deliveryCount) return;
  item.deliveryCount = row[1];
  item.failedCount = row[2];
  item.death = row[3] > 0 && row[3] <= DEATH_REASONS.length ? DEATH_REASONS[row[3] - 1]! : null;
  item.dueAtMs = item.death === null ? row[3] : 0;
}

/** Rows in order of position, one after the other, in short lists. The lists belong to their table: use them at once. */
export type ReturnPages = readonly (readonly number[])[];
