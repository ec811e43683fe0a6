/**
 * The last sequence of each idempotent publisher in one queue (see `Message.isIdempotent`). When it is full, it forgets
 * the publishers that have been idle longest. Idempotency keys have their own table and limits.
 */
import { KEYED_ID_MIN } from './message.ts';
import { type KeyRemoval, RecentKeys } from './recent-keys.ts';

export const SEQUENCES_MAX = 10_000;
/** Number of publishers that are forgotten together, because finding the oldest entry of a busy Map is slow. */
const FORGOTTEN_AT_ONCE = 512;
const NOBODY: readonly number[] = Object.freeze([]);

export class LastSequences implements KeyRemoval {
  /** By publisher id, in order of last use. */
  private readonly sequences = new Map<number, number>();
  private newestId = 0;
  private keys: RecentKeys | null = null;
  private readonly removedKeys: number[] = [];

  has(publisherId: number, sequence: number): boolean {
    if (publisherId >= KEYED_ID_MIN) return this.keys !== null && this.keys.positionOf(publisherId, sequence) >= 0;
    return sequence <= (this.sequences.get(publisherId) ?? -1);
  }

  /** Records a new publish. Returns the publishers that were forgotten to make room, valid until the next call. */
  add(publisherId: number, sequence: number): readonly number[] {
    if (publisherId >= KEYED_ID_MIN) {
      this.keys ??= new RecentKeys();
      this.removedKeys.length = 0;
      this.keys.add(publisherId, sequence, 0, this);
      return this.removedKeys;
    }
    const { sequences } = this;
    if (publisherId !== this.newestId) sequences.delete(publisherId); // deleting often makes a Map rebuild its table
    this.newestId = publisherId;
    sequences.set(publisherId, sequence);
    if (sequences.size <= SEQUENCES_MAX) return NOBODY;
    const oldest = [...sequences.keys()].slice(0, FORGOTTEN_AT_ONCE);
    for (const id of oldest) sequences.delete(id);
    return oldest;
  }

  /**
   * Records a stored publish. Call it for the oldest publish first. It never drops an idempotency key, because the
   * key's row would stay on disk.
   */
  restore(publisherId: number, sequence: number): void {
    if (publisherId < KEYED_ID_MIN) {
      this.add(publisherId, sequence);
      return;
    }
    this.keys ??= new RecentKeys();
    this.keys.restore(publisherId, sequence, 0);
  }

  onKeyRemoved(id: number): void {
    this.removedKeys.push(id);
  }
}
