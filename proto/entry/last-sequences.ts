/**
 * The last sequence of each idempotent publisher in one queue (see `Message.isIdempotent`). When it is full, it forgets
 * the publishers that have been idle longest.
 */

export const SEQUENCES_MAX = 10_000;
/** Number of publishers that are forgotten together, because finding the oldest entry of a busy Map is slow. */
const FORGOTTEN_AT_ONCE = 512;
const NOBODY: readonly number[] = Object.freeze([]);

export class LastSequences {
  /** By publisher id, in order of last use. */
  private readonly sequences = new Map<number, number>();

  has(publisherId: number, sequence: number): boolean {
    return sequence <= (this.sequences.get(publisherId) ?? -1);
  }

  /** Records a new publish. Returns the publishers that were forgotten to make room. */
  add(publisherId: number, sequence: number): readonly number[] {
    const { sequences } = this;
    sequences.delete(publisherId);
    sequences.set(publisherId, sequence);
    if (sequences.size <= SEQUENCES_MAX) return NOBODY;
    const oldest = [...sequences.keys()].slice(0, FORGOTTEN_AT_ONCE);
    for (const id of oldest) sequences.delete(id);
    return oldest;
  }
}
