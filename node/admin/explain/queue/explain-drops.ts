/** Answers "where is my message?": accounts for all messages of a queue, and explains those that it has dropped. Pure. */
import { count } from '../../../base/words.ts';
import { DROP_NAMES, DROPS, type DropName } from '../../../broker/meters/drops.ts';
import { type Finding, note, warning } from '../finding.ts';
import type { QueueState } from './queue-state.ts';

const KEEP = 'To keep such messages, give the queue a dead-letter-exchange, and bind a queue to it.';
const RETRY = 'These messages got no retry. Set delayed-retry-rejected to true to retry them until the delivery limit.';

export function explainDrops(queue: QueueState): Finding[] {
  const all = queue.numbers?.totals;
  const findings = DROP_NAMES.flatMap((name) => dropped(queue, name, all?.drops?.[name] ?? 0) ?? []);
  if (!all?.deadLettersLost) return findings;
  const text = `${count(all.deadLettersLost, 'dead letter')} reached no queue since the leader started.`;
  return [...findings, warning('dead-letters-lost', text, [], "The log of the leader's node has the reason.")];
}

/** Warns of unintended drops while the queue has no dead-letter exchange. Other drops get a note. */
function dropped({ settings }: QueueState, name: DropName, total: number): Finding | null {
  if (total === 0) return null;
  const code = `dropped-${name.replace('_', '-')}`;
  const text = `The queue has dropped ${count(total, 'message')} since its leader started: ${DROPS[name].text}.`;
  if (DROPS[name].isIntended || settings.deadLetterExchange !== null) return note(code, text);
  if (name === 'delivery_limit') return warning(code, text, [], KEEP);
  const skipsRetry = settings.retry?.retriesRejected === false;
  return skipsRetry ? warning(code, text, [], `${RETRY} ${KEEP}`) : note(code, text, [], KEEP);
}

/** The messages that arrived or were there are the sum of those in the queue and of the evidence. */
export function totals({ numbers }: QueueState): Finding | null {
  const all = numbers?.totals ?? null;
  if (numbers === null || all === null) return null;
  const { ready, unsettled, work } = numbers;
  const { published, recovered = 0, acknowledged, deadLettered, deadLettersLost, drops } = all;
  const delayed = work?.delayed ?? 0;
  if (published + recovered + ready + unsettled + delayed === 0) {
    const text = 'No message has arrived in the queue since its leader started.';
    return note('nothing-published', text, [], 'Check the way to the queue with explain route.');
  }
  const parts: [number, string][] = [
    [deadLettered, `dead-lettered${deadLettersLost > 0 ? `, ${deadLettersLost} of them to no queue` : ''}`],
    ...DROP_NAMES.map((name): [number, string] => [drops?.[name] ?? 0, `dropped: ${DROPS[name].text}`]),
  ];
  const evidence = parts.filter(([total]) => total > 0).map((part) => part.join(' '));
  const known = parts.reduce((sum, [total]) => sum + total, ready + unsettled + delayed + acknowledged);
  const rest = published + recovered - known;
  if (rest > 0) evidence.push(`${rest} not committed yet, or published twice and stored once`);
  else if (rest < 0) evidence.push(`${-rest} counted twice, such as dead letters that are still on their way`);
  const before = recovered > 0 ? `, and ${recovered} ${recovered === 1 ? 'was' : 'were'} there before` : '';
  const kept = `${ready} ready, ${unsettled} unacknowledged${delayed > 0 ? `, ${delayed} delayed or scheduled` : ''}`;
  const text = `${count(published, 'message')} arrived since the leader started${before}: ${kept}.`;
  return note('totals', text, [`${acknowledged} acknowledged`, ...evidence]);
}
