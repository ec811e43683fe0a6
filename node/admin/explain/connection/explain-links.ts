/** Explains why the sessions and links of an AMQP 1.0 connection transfer no messages. Pure. */
import { count, duration } from '../../../base/words.ts';
import type { SessionStatus } from '../../../broker/front-end/front-end.ts';
import { SLOW_MS } from '../../objects/queue-condition.ts';
import { type Finding, note, problem, warning } from '../finding.ts';

const EVIDENCE_MAX = 5;
/** Clients choose the names of links, so they can have any length. */
const NAME_LENGTH_MAX = 100;

export function explainLinks(sessions: readonly SessionStatus[], nowMs: number): (Finding | null)[] {
  return [closedWindows(sessions, nowMs), receiversWithoutCredit(sessions, nowMs), sendersWithoutCredit(sessions)];
}

function closedWindows(sessions: readonly SessionStatus[], nowMs: number): Finding | null {
  const receiving = sessions.filter((session) => session.outgoing_links.length > 0);
  const closed = longestWaits(receiving, (session) => session.window_closed_since, nowMs);
  if (closed[0] === undefined) return null;
  const { item, ms } = closed[0];
  return (ms < SLOW_MS ? note : problem)(
    'window-closed',
    `The client has kept the window of session ${item.channel_number} closed for ${duration(ms)}: no receiver there gets messages.`,
    closed.map(({ item: each }) => `session ${each.channel_number}: ${each.outgoing_unsettled_deliveries} unsettled`),
    'Settle the messages that the application has received, or raise the incoming window of its session.',
  );
}

function receiversWithoutCredit(sessions: readonly SessionStatus[], nowMs: number): Finding | null {
  const links = sessions.flatMap((session) => session.outgoing_links);
  const empty = longestWaits(links, (link) => link.no_credit_since, nowMs);
  if (empty[0] === undefined) return null;
  const { item, ms } = empty[0];
  return (ms < SLOW_MS ? note : warning)(
    'no-credit',
    `The receiver of queue '${item.queue_name}' has given no credit for ${duration(ms)}.`,
    empty.map((each) => `${linkText(each.item)} from queue '${each.item.queue_name}': ${duration(each.ms)}`),
    'A receiver gets only as many messages as it asks for. Check whether the application is busy or has paused it.',
  );
}

function sendersWithoutCredit(sessions: readonly SessionStatus[]): Finding | null {
  const empty = sessions.flatMap((session) => session.incoming_links).filter((link) => link.credit === 0);
  if (empty.length === 0) return null;
  return warning(
    'credit-withheld',
    `${count(empty.length, 'sender')} must wait for credit from the node.`,
    empty
      .slice(0, EVIDENCE_MAX)
      .map(
        (link) =>
          `${linkText(link)} to ${link.target_address ?? 'any address'}: ${link.unconfirmed_messages} unconfirmed`,
      ),
    'A queue takes messages more slowly than they are sent. Use explain queue for it.',
  );
}

/** Returns the few items that have waited longest, in that order. `sinceOf` is null for an item that does not wait. */
function longestWaits<T>(items: readonly T[], sinceOf: (item: T) => number | null, nowMs: number) {
  const waits = items.flatMap((item) => {
    const sinceMs = sinceOf(item);
    return sinceMs === null ? [] : [{ item, ms: Math.max(0, nowMs - sinceMs) }];
  });
  return waits.sort((a, b) => b.ms - a.ms).slice(0, EVIDENCE_MAX);
}

function linkText({ link_name: name }: { readonly link_name: string }): string {
  return `link '${name.slice(0, NAME_LENGTH_MAX)}'`;
}
