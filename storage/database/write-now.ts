/**
 * Writes one synced batch as a promise. It is used for opening, where time is not critical.
 */
import type { KeyValueDatabase, WriteBatch } from './key-value.ts';
import { called } from './steps.ts';

/**
 * Writes and clears the batch.
 * @throws the error of the database
 */
export function writeNow(kv: Pick<KeyValueDatabase, 'write'>, batch: WriteBatch): Promise<void> {
  return called((done) => kv.write(batch, true, done)).finally(() => batch.clear());
}
