/** Explains why a large message waits for memory. The leader's loans name the limit and its holders (loan-rules.ts). Pure. */
import type { LoanLimit } from '../../../broker/base/loan-rules.ts';
import { REMOTE_GET } from '../../../broker/base/loans.ts';
import { type Finding, note, warning } from '../finding.ts';
import type { QueueState } from './queue-state.ts';

const OF_QUEUE = 'other clients of this queue';
const OF_VHOST = 'other clients of this vhost';
const HOLDERS: Record<LoanLimit, string> = {
  vhost: OF_VHOST,
  queue: OF_QUEUE,
  'vhost-ahead': OF_VHOST,
  'queue-ahead': OF_QUEUE,
};
const IDLE_FIRST =
  'the remaining memory is for idle consumers, and each free consumer of this queue holds its latest message or does not acknowledge';

export function explainLoan({ numbers }: QueueState): Finding | null {
  if (numbers?.loanWait === undefined) return null;
  const { limit, holders } = numbers.loanWait;
  const text = `The next message is large, and waits until ${HOLDERS[limit]} have read their large messages.`;
  const reason = limit === 'vhost-ahead' || limit === 'queue-ahead' ? [IDLE_FIRST] : [];
  if (holders.length === 0) return note('large-unread', text, reason, 'This is normal for a few seconds.');
  const unread = holders
    .slice(0, 5)
    .map((name) => `${name === REMOTE_GET ? 'a' : 'connection'} ${name} has not read its message`);
  const named = holders.find((name) => name !== REMOTE_GET);
  const search = named === undefined ? 'Find them with warrenctl list_connections name send_pend. ' : '';
  const advice = `${search}If they are busy, let them acknowledge each job after its end, with a prefetch of 1, or give the node more memory. Otherwise, close them: warrenctl close_connection "${named ?? 'NAME'}" "does not read". That loses deliveries without acknowledgements.`;
  return warning('large-unread', text, [...unread, ...reason], advice);
}
