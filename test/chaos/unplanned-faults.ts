/**
 * Finds faults in the log of a node. On a busy machine, links break and leaders change although no fault was injected.
 */

/** The messages about a lost link, and about changes of leader that need no lost link. */
const FAULT = /the link with \S+ is down: |moving the leadership of |queues are unevenly spread/;
/** The same changes of leader in the words of 0.13.0 and earlier, for the tests of upgrades. */
const FORMER_FAULT = /other leaders for \d+ queues|get another leader/;

/** Returns the times of the faults, as values of `performance.now()`. */
export function faultTimesIn(log: string): readonly number[] {
  const startMs = Date.now() - performance.now();
  return log
    .split('\n')
    .filter((line) => FAULT.test(line) || FORMER_FAULT.test(line))
    .map((line) => Number(/"time":(\d+)/.exec(line)?.[1]) - startMs);
}
