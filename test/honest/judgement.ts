/**
 * Decides whether a seed fails: it does if the checkout does not serve an application that the previous release serves.
 *
 * A complaint counts only if it appears again, on new nodes and with more patience. Only then is the previous release
 * played. This file starts no process itself.
 */
import type { Installation } from './installation.ts';
import type { IntendedDifference } from './intended.ts';

export interface Complaint {
  readonly application: string;
  /** A dropped message also leaves its application `starved`. */
  readonly kind: 'refused' | 'closed' | 'starved';
  readonly text: string;
}

export interface Finding extends Complaint {
  /**
   * - `worse`: only the previous release serves the application.
   * - `intended`: the list of intended differences covers the complaint.
   * - `unserved`: neither release serves it.
   * - `unsteady`: the checkout has served it when it was played again.
   */
  readonly verdict: 'worse' | 'intended' | 'unserved' | 'unsteady';
  /** The name of the intended difference, or the complaint on the previous release. */
  readonly note: string;
}

/** Each function plays the installation, and returns its complaints. */
export interface Plays {
  checkout(): Promise<readonly Complaint[]>;
  checkoutAgain(): Promise<readonly Complaint[]>;
  previous(): Promise<readonly Complaint[]>;
}

/** The share of the applications that may go unjudged in a run. */
const UNJUDGED_SHARE_MAX = 0.1;

export async function judge(
  installation: Installation,
  plays: Plays,
  differences: readonly IntendedDifference[],
): Promise<Finding[]> {
  const findings: Finding[] = [];
  const intendedFor = (complaint: Complaint): IntendedDifference | undefined => {
    const application = installation.applications.find(({ name }) => name === complaint.application)!;
    return differences.find(({ covers }) => covers(complaint, application, installation));
  };
  const open: Complaint[] = [];
  for (const complaint of await plays.checkout()) {
    const intended = intendedFor(complaint);
    if (intended === undefined) open.push(complaint);
    else findings.push({ ...complaint, verdict: 'intended', note: intended.name });
  }
  if (open.length === 0) return findings;

  const again = (await plays.checkoutAgain()).filter((complaint) => intendedFor(complaint) === undefined);
  const steady: Complaint[] = [];
  for (const complaint of open) {
    const repeated = again.find(({ application }) => application === complaint.application);
    if (repeated === undefined) findings.push({ ...complaint, verdict: 'unsteady', note: '' });
    else steady.push(repeated);
  }
  if (steady.length === 0) return findings;

  const before = await plays.previous();
  for (const complaint of steady) {
    const old = before.find(({ application }) => application === complaint.application);
    if (old === undefined) findings.push({ ...complaint, verdict: 'worse', note: '' });
    else findings.push({ ...complaint, verdict: 'unserved', note: `before, it was ${old.kind}: ${old.text}` });
  }
  return findings;
}

/** @param isStrict an application that neither release serves is a failure too */
export function isFailure({ verdict }: Finding, isStrict: boolean): boolean {
  return verdict === 'worse' || (isStrict && verdict === 'unserved');
}

/** A generator whose applications no release serves would pass every seed. A few seeds say too little about that. */
export function isVacuous(findings: readonly Finding[], applicationCount: number): boolean {
  const unjudged = findings.filter(({ verdict }) => verdict === 'unserved' || verdict === 'intended');
  return unjudged.length > Math.max(6, applicationCount * UNJUDGED_SHARE_MAX);
}
