/**
 * Limits the findings of many objects. Findings with the same severity and code form a group. A group keeps the
 * findings that concern the most messages, and only counts the rest. Groups from several nodes can be merged. Pure.
 */

import { count } from '../../../base/words.ts';
import { byVhostAndName } from '../../objects/order.ts';
import type { Finding, FoundObject } from '../finding-types.ts';

const SHOWN_MAX = 3;

/**
 * The order of codes within one severity: causes before their effects, and lost messages before delayed ones. Other
 * codes come last.
 */
const URGENT_CODES: readonly string[] = [
  'node-down',
  'alarm',
  'no-leader',
  'leader-down',
  'session-down',
  'store-down',
  'minority',
  'messages-lost',
  'type-missing',
  'task-dropping',
  'wrong-binding',
  'dead-letter-exchange-missing',
  'dead-letters-unroutable',
  'full',
  'dead-letters-overdue',
  'unroutable',
  'task-unassigned',
  'task-failed',
  'task-blocked',
  'requeue-loop',
  'prefetch',
  'max-unacked',
];

interface Entry {
  readonly finding: Finding;
  readonly object: FoundObject;
  readonly messageCount: number;
}

export interface FindingGroup {
  /** Never empty. */
  readonly shown: readonly Entry[];
  readonly total: number;
}

export class FindingGroups {
  private readonly groups = new Map<string, FindingGroup>();

  add(finding: Finding, object: FoundObject, messageCount = 0): void {
    this.merge({ shown: [{ finding, object, messageCount }], total: 1 });
  }

  merge(group: FindingGroup): void {
    const { severity, code } = group.shown[0]!.finding;
    const key = `${severity} ${code}`;
    const known = this.groups.get(key) ?? { shown: [], total: 0 };
    const shown = [...known.shown, ...group.shown]
      .sort((a, b) => b.messageCount - a.messageCount || byVhostAndName(a.object, b.object))
      .slice(0, SHOWN_MAX);
    this.groups.set(key, { shown, total: known.total + group.total });
  }

  list(): FindingGroup[] {
    return [...this.groups.values()];
  }

  /**
   * Returns the findings with their objects, the most urgent code first. After each group, one more finding states how
   * many were left out.
   */
  findings(): Finding[] {
    const groups = this.list().sort((a, b) => rankOf(a) - rankOf(b));
    return groups.flatMap(({ shown, total }): Finding[] => {
      const found = shown.map(({ finding, object }) => ({ ...finding, object }));
      if (total === shown.length) return found;
      const sentence = `And ${count(total - shown.length, 'more finding')} of this kind.`;
      return [...found, { ...shown[0]!.finding, code: 'more', sentence, evidence: [], advice: '', fixes: [] }];
    });
  }
}

function rankOf({ shown }: FindingGroup): number {
  const rank = URGENT_CODES.indexOf(shown[0]!.finding.code);
  return rank < 0 ? URGENT_CODES.length : rank;
}
