/**
 * Stores the publishes and settles of a transaction in one commit, so that a crash keeps all or none of them. That is
 * possible if this node leads all their queues, and no other node has a replica.
 */
import type { Tie } from '../../../storage/database/tie.ts';
import type { Queue } from '../queue/queue.ts';

/**
 * Maximum size of the large bodies that replicated logs put into such a commit. They cannot write them in advance, and
 * the node answers nothing while it puts the commit together.
 */
export const TIED_BYTES_MAX = 32 * 1024 * 1024;

/**
 * Calls `settle`, and ties its effects to what the queues have received before. Does nothing if that is impossible.
 * @param queues all queues of the publishes and of the settles
 */
export function storeTogether(queues: readonly Queue[], settle: () => void): void {
  const logs = [...new Set(queues)].map(({ localLog }) => localLog);
  if (logs.reduce((sum, log) => sum + (log?.tiedBytes ?? Infinity), 0) > TIED_BYTES_MAX) return;
  const tieAll = (): Tie | null => logs.reduce<Tie | null>((tie, log) => log!.tieTo!(tie), null);
  // Without a tie, the settle of an unwritten message would confirm it at once, although its results are not stored.
  tieAll();
  settle();
  tieAll();
}
