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

export const INTENDED_DIFFERENCES: readonly IntendedDifference[] = [
  {
    name: 'dead-letters-into-topics',
    row: 'A new dead-letter exchange, alternate exchange or binding into a topic exchange needs the topic permission',
    covers: ({ text }, { failures, access }) =>
      failures?.handling === 'retry-with-own-key' &&
      (access.topics === 'prefix' || access.topics === 'username') &&
      /403.*topic.*its objects are declared/.test(text),
  },
];
