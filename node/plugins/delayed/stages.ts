/**
 * The queues of a delayed exchange. Their names and times are part of the stored format.
 *
 *   level-10 ... level-0   hold each message for 2 s * 4^k, so messages leave in the order of their arrival
 *   near                   holds each message until it is due, at most 2.5 s
 *   retry-0 ... retry-2    hold a message that a destination has rejected, for 2 s * 4^k
 *
 * A message only moves to the end of its own stage or to a later one. A search in this order therefore cannot miss it.
 *
 * Source: docs/decisions/0042-delayed-messages.md.
 */

export interface Stage {
  readonly name: string;
  readonly holdMs: number;
}

/** A message leaves its last level at least this long before it is due, so that the move does not make it late. */
const LEAD_MS = 500;

const LEVELS = series('level', 11).reverse();

export const STAGES: readonly Stage[] = [...LEVELS, { name: 'near', holdMs: 0 }, ...series('retry', 3)];
/** The index of the stage `near`. */
export const NEAR = LEVELS.length;

/** Returns the index of the longest stage that fits into the remaining time. */
export function stageFor(remainingMs: number): number {
  let stage = 0;
  while (stage < NEAR && STAGES[stage]!.holdMs > remainingMs - LEAD_MS) stage++;
  return stage;
}

function series(prefix: string, length: number): Stage[] {
  return Array.from({ length }, (_, k) => ({ name: `${prefix}-${k}`, holdMs: 2000 * 4 ** k }));
}
