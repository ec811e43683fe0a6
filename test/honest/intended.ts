/**
 * The intended differences: what a release refuses on purpose, although an earlier one has served it.
 *
 * To add one, write its row in CHANGELOG.md, and add an entry here. Make `covers` as narrow as possible, because no
 * complaint that it covers is reported as a failure.
 */
import type { Application, Installation } from './installation.ts';
import type { Complaint } from './judgement.ts';

export interface IntendedDifference {
  readonly name: string;
  /** The words with which its row in a table of CHANGELOG.md begins. */
  readonly row: string;
  covers(complaint: Complaint, application: Application, installation: Installation): boolean;
}

/** From docs/reference/limits.md: beyond the first 100 of each queue, 780 prefetches of 250 fit into a node with 512 MiB. */
const OWN_ENTRIES = 100;
const ACCOUNT_ENTRIES = 780 * (250 - OWN_ENTRIES);

export const INTENDED_DIFFERENCES: readonly IntendedDifference[] = [
  {
    name: 'dead-letters-into-topics',
    row: 'A new dead-letter exchange, alternate exchange or binding into a topic exchange needs the topic permission',
    covers: ({ text }, { failures, access }) =>
      failures?.handling === 'retry-with-own-key' &&
      (access.topics === 'prefix' || access.topics === 'username') &&
      /403.*topic.*its objects are declared/.test(text),
  },
  {
    // A worker that has not acknowledged anything yet looks like the stuck ones.
    name: 'full-account',
    row: 'Deliveries, delayed messages, groups, keys and transactions',
    covers: ({ kind }, { workers }, { memoryMebibytes, applications }) =>
      kind === 'starved' &&
      workers.ackBatch > OWN_ENTRIES &&
      memoryMebibytes === 512 &&
      applications.reduce((sum, application) => sum + stuckEntriesOf(application), 0) > ACCOUNT_ENTRIES,
  },
];

/** Returns the deliveries that stuck workers want to hold, without those that every queue may have. */
function stuckEntriesOf({ queues, jobs, workers }: Application): number {
  const heldCount = Math.min(jobs.count, workers.prefetch || Number.POSITIVE_INFINITY);
  return workers.pace === 'stuck' ? queues.count * Math.max(0, heldCount - OWN_ENTRIES) : 0;
}
