/**
 * What `explain` answers: findings about one queue, connection, policy or route, the most important first.
 * Each finding is a sentence, with the evidence for it and advice.
 */
import type { RouteWalk } from './route/route-walk.ts';

/**
 * problem: something does not work, or messages are lost. warning: it will not work soon, or probably is not
 * intended. note: a fact that explains the behaviour.
 */
export type Severity = 'problem' | 'warning' | 'note';

export interface Finding {
  readonly severity: Severity;
  /** Stable name of the situation, for programs. */
  readonly code: string;
  readonly sentence: string;
  readonly evidence: readonly string[];
  /** '' if there is nothing to do. */
  readonly advice: string;
}

export interface Explanation {
  /** For example `queue 'orders' in vhost '/'`. */
  readonly subject: string;
  readonly findings: readonly Finding[];
  /** Only for a route: the path of the message, for programs that draw it. */
  readonly walk?: RouteWalk;
}

/** Operations of the group `explain`. They work on every node, for objects of the whole cluster. */
export interface ExplainOperations {
  /** @param user explains also what this user may do with the queue; null: no user. @throws AdminRefusal no-queue, no-vhost, no-user */
  queue(vhost: string, name: string, user: string | null): Promise<Explanation>;
  /** @param connection its name or pid, as in the list of connections. @throws AdminRefusal no-connection */
  connection(connection: string): Promise<Explanation>;
  /** Explains the policy and the operator policy with this name. @throws AdminRefusal no-parameter, no-vhost */
  policy(vhost: string, name: string): Promise<Explanation>;
  /** @throws AdminRefusal no-exchange, no-vhost, no-user */
  route(question: RouteQuestion): Promise<Explanation>;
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

/** Returns an explanation with the findings in order of severity. Missing ones are left out. */
export function explanationOf(subject: string, findings: readonly (Finding | null)[]): Explanation {
  const found = findings.filter((finding) => finding !== null);
  return { subject, findings: found.sort((a, b) => ORDER[a.severity] - ORDER[b.severity]) };
}

export function problem(code: string, sentence: string, evidence: readonly string[], advice: string): Finding {
  return { severity: 'problem', code, sentence, evidence, advice };
}

export function warning(code: string, sentence: string, evidence: readonly string[], advice: string): Finding {
  return { severity: 'warning', code, sentence, evidence, advice };
}

export function note(code: string, sentence: string, evidence: readonly string[] = [], advice = ''): Finding {
  return { severity: 'note', code, sentence, evidence, advice };
}
