/**
 * Explains what a stream keeps and how far its consumers have read. Reading removes nothing, so the rules for the
 * consumers and limits of queues do not apply. Pure.
 */

import { count, duration } from '../../../base/words.ts';
import type { StreamSettings } from '../../../broker/queue/settings/arguments.ts';
import { FAR_BEHIND, keepsAll } from '../../objects/queue-condition.ts';
import { type Finding, note, warning } from '../finding.ts';
import type { ConsumerState, QueueState } from './queue-state.ts';

const LISTED_MAX = 20;

export function explainStream(queue: QueueState, retention: StreamSettings): (Finding | null)[] {
  return [lag(queue), contents(queue), retained(queue, retention)];
}

function contents({ numbers }: QueueState): Finding | null {
  if (numbers?.stream === undefined) return null;
  const { ready, stream } = numbers;
  if (ready + stream.firstOffset === 0) {
    return note(
      'nothing-published',
      'No message has arrived in the stream.',
      [],
      'Check the way to it with explain route.',
    );
  }
  const range = ready === 0 ? '' : `, with the offsets ${stream.firstOffset} to ${stream.firstOffset + ready - 1}`;
  const evidence = [`${stream.diskBytes} bytes on disk`, `${stream.firstOffset} deleted by retention`];
  return note('stream-contents', `The stream keeps ${count(ready, 'message')}${range}.`, evidence);
}

function retained({ origins }: QueueState, retention: StreamSettings): Finding {
  if (keepsAll(retention)) {
    const text = 'The stream has no retention: it grows until the disk alarm blocks all publishers.';
    return warning('no-retention', text, [], 'Set a policy with max-age or max-length-bytes.');
  }
  const { maxAgeMs, maxBytes } = retention;
  const limits = [
    ...(maxAgeMs === null ? [] : [`they are older than ${duration(maxAgeMs)}`]),
    ...(maxBytes === null ? [] : [`the stream exceeds ${maxBytes} bytes`]),
  ];
  const evidence = ['x-max-age', 'x-max-length-bytes'].flatMap((name) => origins[name] ?? []);
  const text = `The oldest messages are deleted when ${limits.join(' or ')}, whether they were read or not.`;
  return note(
    'retention',
    text,
    evidence.map((origin) => `set by ${origin}`),
  );
}

function lag({ numbers, consumers }: QueueState): Finding | null {
  if (numbers === null) return null;
  const active = consumers.filter(({ isActive }) => isActive).sort((a, b) => lagOf(b) - lagOf(a));
  const [slowest] = active;
  if (slowest === undefined) return note('no-consumers', 'The stream has no active consumers. It keeps its messages.');
  const waiting = consumers.filter(({ isActive }) => !isActive);
  const evidence = [...active, ...waiting].slice(0, LISTED_MAX).map(describe);
  if (lagOf(slowest) === 0) return note('consumer-lag', 'All active consumers are at the end of the stream.', evidence);
  const text = `The slowest consumer, '${slowest.consumerTag}', is ${behind(slowest)}.`;
  if (lagOf(slowest) < FAR_BEHIND) return note('consumer-lag', text, evidence);
  const advice =
    'This is normal during a replay. Otherwise, check that it acknowledges, and raise its prefetch. It misses messages that retention deletes before it reads them.';
  return warning('consumer-lag', text, evidence, advice);
}

function lagOf({ stream }: ConsumerState): number {
  return stream?.lag ?? 0;
}

function behind(consumer: ConsumerState): string {
  return `${count(lagOf(consumer), 'message')} behind`;
}

function describe(consumer: ConsumerState): string {
  const { consumerTag, connection, isActive, stream, prefetch, unsettled } = consumer;
  const limit = prefetch > 0 && unsettled >= prefetch ? `, with ${unsettled} of ${prefetch} unacknowledged` : '';
  const place = isActive ? `at offset ${stream?.offset}, ${behind(consumer)}${limit}` : 'waits in its group';
  return `consumer '${consumerTag}' of connection ${connection}: ${place}`;
}
