/** Shows the role of this site and the lag of the standby, on a cluster that knows another site. */
import { Badge } from '../../components/text.tsx';
import { formatDuration, plural } from '../../format.ts';

/** The same limit as in the alert. */
const LAG_SECONDS_MAX = 60;

/** A part of the response of `standby_status`. */
export interface SiteStatus {
  readonly role: string;
  readonly other_role: string | null;
  readonly lag_seconds: number | null;
  readonly skipped_count: number;
  readonly problem: string | null;
}

export function StandbyNotice(status: SiteStatus) {
  const { role, other_role: other, lag_seconds: lag, skipped_count: skipped, problem } = status;
  const isTwiceActive = role === 'active' && other === 'active';
  const isWell = other !== null && lag !== null && lag <= LAG_SECONDS_MAX && skipped === 0 && !isTwiceActive;
  return (
    <p role="note" aria-label="Standby site">
      <Badge tone={isWell ? null : 'warn'}>This site: {role}</Badge>{' '}
      {other === null ? 'The other site does not answer.' : `The other site is ${other}.`}{' '}
      {lag === null ? 'No complete copy is known.' : `The copy is ${formatDuration(lag * 1000)} old.`}
      {skipped > 0 && ` It skips ${plural(skipped, 'queue')}.`}
      {role !== 'active' && ' This site refuses clients.'}
      {problem !== null && other !== null && ` Problem: ${problem}`}
    </p>
  );
}
