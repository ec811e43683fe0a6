/**
 * Raises a warning while the clocks of the nodes differ by more than a second.
 *
 * In: differences from `ClusterTime`, once a second. Out: one text in `Warnings`. Messages still expire correctly, but
 * timestamps in logs and message headers are wrong. Downtime of the whole cluster may also not count towards TTLs.
 */
import type { ClockDifference } from '../../cluster/time/agreement.ts';
import type { Warnings } from './warnings.ts';

const NAME = 'clocks';
/** The smallest change that updates the warning. The measured differences always vary by a few milliseconds. */
const CHANGE_MS = 1000;

export class ClockWarning {
  private readonly warnings: Warnings;
  private readonly nameOf: (nodeId: string) => string;
  private shown: readonly ClockDifference[] = [];

  constructor(warnings: Warnings, nameOf: (nodeId: string) => string) {
    this.warnings = warnings;
    this.nameOf = nameOf;
  }

  show(differences: readonly ClockDifference[]): void {
    if (isSame(differences, this.shown)) return;
    this.shown = differences;
    if (differences.length === 0) this.warnings.clear(NAME);
    else this.warnings.raise(NAME, this.textOf(differences));
  }

  private textOf(differences: readonly ClockDifference[]): string {
    const texts = differences.map(({ nodeId, aheadMs }) => {
      return `${this.nameOf(nodeId)} ${aheadMs < 0 ? '-' : '+'}${(Math.abs(aheadMs) / 1000).toFixed(1)} s`;
    });
    return `the clocks of the nodes differ: ${texts.join(', ')}; check the time synchronization (NTP)`;
  }
}

function isSame(some: readonly ClockDifference[], others: readonly ClockDifference[]): boolean {
  if (some.length !== others.length) return false;
  return some.every(({ nodeId, aheadMs }) => {
    const other = others.find((difference) => difference.nodeId === nodeId);
    return other !== undefined && Math.abs(other.aheadMs - aheadMs) < CHANGE_MS;
  });
}
