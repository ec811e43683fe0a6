/** Waits for a condition that depends on input and output. */
import { setTimeout } from 'node:timers/promises';

/** Fails after at least a minute, so that a broken test does not hang. */
export async function waitFor(condition: () => boolean): Promise<void> {
  for (let tries = 0; !condition(); tries++) {
    if (tries === 30_000) throw new Error(`not reached: ${condition}`);
    await setTimeout(2);
  }
}
