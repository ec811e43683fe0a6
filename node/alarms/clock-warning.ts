/**
 * Raises a warning for each node whose clock differs from those of the cluster by more than a second.
 *
 * In: differences from `ClusterTime`, once a second. Out: faults in `Warnings`. Messages still expire correctly, but the
 * node's log has wrong times, and it may refuse certificates. Downtime of the whole cluster may not count towards TTLs.
 */
import type { ClockDifference } from '../../cluster/time/agreement.ts';
import type { Warnings } from './warnings.ts';

/** The smallest change that updates a warning. The measured differences always vary by a few milliseconds. */
const CHANGE_MS = 1000;

export class ClockWarning {
  private readonly warnings: Warnings;
  private readonly nameOf: (nodeId: string) => string;
  /** The difference that each warning states, by the name of the node. */
  private readonly shown = new Map<string, number>();

  constructor(warnings: Warnings, nameOf: (nodeId: string) => string) {
    this.warnings = warnings;
    this.nameOf = nameOf;
  }

  show(differences: readonly ClockDifference[]): void {
    const wrong = new Map(differences.map(({ nodeId, aheadMs }) => [this.nameOf(nodeId), aheadMs]));
    for (const node of this.shown.keys()) {
      if (!wrong.has(node) && this.shown.delete(node)) this.warnings.clear(`clock of ${node}`);
    }
    for (const [node, aheadMs] of wrong) {
      if (Math.abs(aheadMs - (this.shown.get(node) ?? Infinity)) < CHANGE_MS) continue;
      this.shown.set(node, aheadMs);
      const seconds = `${aheadMs < 0 ? '-' : '+'}${(Math.abs(aheadMs) / 1000).toFixed(1)}`;
      const text = `the clocks of the nodes differ: ${node} ${seconds} s; check the time synchronization (NTP)`;
      this.warnings.raise(`clock of ${node}`, text, { node, cause: 'clock' });
    }
  }
}
