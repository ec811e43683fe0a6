/** The database of damage.test.ts. Two queues get its messages in turns. */
import { createHash } from 'node:crypto';
import { DATABASE_OPTIONS } from '../support.ts';

export const WRITE_BUFFER_BYTES = 64 * 1024;
export const OPTIONS = { ...DATABASE_OPTIONS, writeBufferBytes: WRITE_BUFFER_BYTES };
export const COMMITS = 150;
export const PER_COMMIT = 10;

/** Returns a body that compresses to about half. */
export function bodyOf(position: number): Buffer {
  return Buffer.alloc(3000, createHash('shake256', { outputLength: 1500 }).update(String(position)).digest());
}
