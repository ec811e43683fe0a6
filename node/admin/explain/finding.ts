/**
 * The results of `explain`: findings about the cluster, one object or a route, the most important first. Each finding
 * is a sentence, with the evidence for it and advice.
 */

import type { ExchangeDefinition } from '../../../cluster/metadata/definitions.ts';
import type { Finding, Fix, Severity } from './finding-types.ts';
import { labelOf } from './labels.ts';
import type { ClosedQueue, DeadLetterWalk, RouteWalk } from './walk-types.ts';

export type { Finding, Severity };

export interface Explanation {
  /** For example `queue 'orders' in vhost '/'`. */
  readonly subject: string;
  readonly findings: readonly Finding[];
  /** Only for a route: the path of the message, for programs that draw it. */
  readonly walk?: RouteWalk;
  /** Only for a route. */
  readonly closedQueues?: readonly ClosedQueue[];
  /** Only for a route: the further paths if the message is dead-lettered. */
  readonly deadLetters?: readonly DeadLetterWalk[];
}

export interface ClusterExplanation extends Explanation {
  /** One sentence with the facts below. */
  readonly summary: string;
  /** There are no problems and no warnings. */
  readonly isHealthy: boolean;
  /** Null if the viewer may not see nodes. */
  readonly nodeCount: number | null;
  readonly queueCount: number;
  /** Age of the oldest message that waits for a consumer; 0 if there is none. */
  readonly longestWaitMs: number;
}

/** What the asking user may see. Operations take null for an operator who sees everything. */
export interface Viewer {
  readonly vhosts: readonly string[];
  readonly seesNodes: boolean;
  /** Returns whether the user could consume messages with this routing key. Only then may the user see the key. */
  mayRead(
    exchange: { readonly definition: ExchangeDefinition; readonly hasTopicPermissions: boolean },
    routingKey: string,
  ): Promise<boolean>;
}

export interface RouteQuestion {
  readonly vhost: string;
  readonly exchange: string;
  readonly routingKey: string;
  readonly headers: Readonly<Record<string, unknown>>;
  /** The queue in which the user expected the message; null: none. */
  readonly queue: string | null;
  /** The user who publishes; null: permissions are not checked. */
  readonly user: string | null;
}

const ORDER: Readonly<Record<Severity, number>> = { problem: 0, warning: 1, note: 2 };

/** Codes of findings about risks. Within one severity, findings about the current state come first. */
const POSSIBILITIES: ReadonlySet<string> = new Set(['zone-loss', 'zone-majority', 'no-retention']);

/** Returns an explanation with the findings in order of severity. Null entries are ignored. */
export function explanationOf(subject: string, findings: readonly (Finding | null)[]): Explanation {
  const found = findings.filter((finding) => finding !== null);
  const ranks = new Map<Finding, number>();
  for (const [i, finding] of found.entries()) {
    // The finding `more` belongs to the one before it.
    const { code } = finding.code === 'more' ? found[i - 1]! : finding;
    ranks.set(finding, 2 * ORDER[finding.severity] + Number(POSSIBILITIES.has(code)));
  }
  return { subject, findings: found.sort((a, b) => ranks.get(a)! - ranks.get(b)!) };
}

function findingOf(severity: Severity) {
  return (
    code: string,
    sentence: string,
    evidence: readonly string[] = [],
    advice = '',
    fixes: readonly Fix[] = [],
  ): Finding => ({ severity, code, label: labelOf(severity, code), sentence, evidence, advice, fixes });
}

export const problem = findingOf('problem');
export const warning = findingOf('warning');
export const note = findingOf('note');
