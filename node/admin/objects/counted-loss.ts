/**
 * Counts the messages that a purge or a deletion destroys, and checks the caller's guard against that count. A preview
 * shows the same count, and returns its mark for the guard.
 */

import { hash } from 'node:crypto';
import { type QueueDefinition, rowKey } from '../../../cluster/metadata/definitions.ts';
import type { MetadataView } from '../../../cluster/metadata-client.ts';
import { removalRefusal } from '../../broker/queue/lifecycle/remove-conditions.ts';
import { type ClusterSurvey, type Fields, sumOf } from './cluster-survey.ts';
import { markText } from './mark.ts';
import type { Destruction } from './queue-operations.ts';

const COLUMNS = [
  'state',
  'messages',
  'messages_unacknowledged',
  'messages_delayed',
  'messages_dlx',
  'messages_dlx_stranded',
  'consumers',
  'total_published',
  'messages_scheduled',
  'next_position',
];

export interface Loss {
  /** They include the internal queues in which exchanges store messages. A named queue is the first. */
  readonly queues: readonly QueueDefinition[];
  /** One for each queue. */
  readonly rows: readonly Fields[];
  readonly count: number;
  /** The number of queues whose leader cannot count. */
  readonly unknownCount: number;
  /** A deletion leaves no message, so its mark only has to change with each arrival and each new leader. */
  readonly mark: string;
}

/** @throws UnmetCondition */
export async function countLoss(view: MetadataView, survey: ClusterSurvey, step: Destruction): Promise<Loss> {
  const queues = queuesOf(view, step);
  const rows = await survey.queues(queues, COLUMNS);
  const ofFirst = (column: string): number => sumOf(rows.slice(0, 1), column);
  const unsettled = ofFirst('messages_unacknowledged');
  const [consumers, deadLetters] = [ofFirst('consumers'), ofFirst('messages_dlx')];
  const counts = {
    ready: ofFirst('messages') - unsettled,
    unsettled,
    consumers,
    deadLetters: deadLetters - ofFirst('messages_dlx_stranded'),
  };
  const unmet = step.conditions && queues[0] && removalRefusal(queues[0], step.conditions, counts);
  if (unmet) throw unmet;
  const isPurge = step.type === 'purge-queue';
  const unknownCount = rows.filter((row) => row['state'] === 'down' || row['total_published'] === null).length;
  const count = isPurge ? counts.ready + deadLetters : sumOf(rows, 'messages') + sumOf(rows, 'messages_dlx_stranded');
  const leaders = queues.map(({ id, epoch, leader }) => [id, epoch, view.get('nodes', leader)?.incarnation]);
  const mark =
    isPurge && queues[0] !== undefined
      ? markText(queues[0], { epoch: queues[0].epoch, end: ofFirst('next_position'), count, ranges: [] })
      : hash('sha256', JSON.stringify([sumOf(rows, 'total_published'), leaders])).slice(0, 16);
  return { queues, rows, count, unknownCount, mark };
}

/** Returns why the guard forbids the loss, or null. */
export function guardProblem(count: number, countMax: number | null, hasNewer: boolean): string | null {
  if (countMax !== null && count > countMax) return `expected at most ${countMax} messages, found ${count}`;
  return hasNewer && count > 0
    ? 'messages have arrived since the count, or their leader has changed: count again'
    : null;
}

/** Returns the named queue, if there is one, and then the others in the order of their ids. */
function queuesOf(view: MetadataView, step: Destruction): QueueDefinition[] {
  const { type, vhost, name } = step;
  const byId = (a: QueueDefinition, b: QueueDefinition): number => a.id - b.id;
  const stores = () => [...view.rows('queues')].filter((it) => it.vhost === vhost && it.exchange !== undefined);
  if (type === 'delete-vhost') return [...view.queuesOf(vhost), ...stores()].sort(byId);
  const own = type === 'delete-exchange' ? [] : [view.get('queues', rowKey(vhost, name)) ?? []].flat();
  const ending = type === 'purge-queue' ? null : endingExchanges(view, step);
  if (!ending?.size) return own;
  return own.concat(
    stores()
      .filter(({ exchange }) => ending.has(exchange!))
      .sort(byId),
  );
}

/** Returns the exchanges that a deletion removes. As in `removeExchange`, an auto-delete one ends with its last binding. */
export function endingExchanges(view: MetadataView, { type, vhost, name }: Destruction): ReadonlySet<string> {
  const ending = new Set(type === 'delete-exchange' ? [name] : []);
  const bindingsLeft = new Map<string, number>();
  const unbind = (kind: 'queue' | 'exchange', destination: string): void => {
    for (const { source } of view.bindingsTo(vhost, kind, destination)) {
      if (!view.get('exchanges', rowKey(vhost, source))?.isAutoDelete) continue;
      const left = (bindingsLeft.get(source) ?? [...view.bindingsFrom(vhost, source)].length) - 1;
      bindingsLeft.set(source, left);
      if (left === 0) ending.add(source);
    }
  };
  if (type === 'delete-queue') unbind('queue', name);
  for (const exchange of ending) unbind('exchange', exchange); // it also visits those that it adds
  return ending;
}
