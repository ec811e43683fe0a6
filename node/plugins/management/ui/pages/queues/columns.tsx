/** The columns of the list of queues. */

import { href } from '../../address.ts';
import { Sparkline } from '../../charts/sparkline.tsx';
import { messageRates } from '../../charts/specs.ts';
import { figure, OPTIONAL, rate, summed } from '../../components/columns.tsx';
import type { Column } from '../../components/table.tsx';
import { Name, Pairs, Rate } from '../../components/text.tsx';
import { formatBytes, formatDuration, plural } from '../../format.ts';
import { NodeLink } from '../nodes/nodes-table.tsx';
import { flagsOf, formatShare, PolicyLink, QueueState, rateOf } from './labels.tsx';
import type { Queue, RateName } from './types.ts';

const BYTES = { format: formatBytes, isOptional: true };

function queueRate(title: string, name: RateName, options: Partial<Column<Queue>>): Column<Queue> {
  return rate(title, name, { cell: (queue) => <Rate value={rateOf(queue, name)} />, ...options });
}

const optional = (column: Column<Queue>): Column<Queue> => ({ ...column, isOptional: true });

export const queueColumns: readonly Column<Queue>[] = [
  { title: 'Name', sort: 'name', cell: ({ vhost, name }) => <Name text={name} href={href`queues/${vhost}/${name}`} /> },
  { title: 'Virtual host', sort: 'vhost', priority: 2, cell: ({ vhost }) => <Name text={vhost} /> },
  { title: 'Type', sort: 'type', priority: 3, cell: ({ type }) => type },
  { title: 'Node', sort: 'node', priority: 2, cell: ({ node }) => <NodeLink name={node} /> },
  optional({ title: 'Replicas', fields: ['replicas'], cell: replicasText }),
  optional({
    title: 'Features',
    fields: ['durable', 'auto_delete', 'exclusive'],
    cell: (queue) => flagsOf(queue).join(', '),
  }),
  optional({ title: 'Arguments', fields: ['arguments'], cell: (queue) => <Pairs of={queue.arguments} /> }),
  {
    title: 'Policy',
    sort: 'policy',
    priority: 2,
    cell: ({ vhost, policy }) => policy && <PolicyLink vhost={vhost} name={policy} />,
  },
  optional({
    title: 'Operator policy',
    sort: 'operator_policy',
    cell: ({ vhost, operator_policy: name }) => name && <PolicyLink vhost={vhost} name={name} isOperator />,
  }),
  {
    title: 'State',
    sort: 'condition',
    fields: ['condition', 'state', 'held_by', 'total_dead_letters_lost'],
    cell: stateCell,
  },
  summed('Ready', 'messages_ready'),
  summed('Unacked', 'messages_unacknowledged', { priority: 2 }),
  summed('Due later', 'messages_delayed', { priority: 3 }),
  summed('Blocked', 'messages_blocked', OPTIONAL),
  summed('Letters waiting', 'messages_dlx', OPTIONAL),
  summed('Letters dropped', 'total_dead_letters_lost', OPTIONAL),
  summed('In memory', 'messages_ram', OPTIONAL),
  summed('Persistent', 'messages_persistent', OPTIONAL),
  summed('Total', 'messages', OPTIONAL),
  summed('Bytes ready', 'message_bytes_ready', BYTES),
  summed('Bytes unacked', 'message_bytes_unacknowledged', BYTES),
  summed('Bytes in memory', 'message_bytes_ram', BYTES),
  summed('Bytes persistent', 'message_bytes_persistent', BYTES),
  summed('Bytes total', 'message_bytes', BYTES),
  figure('Oldest', 'oldest_ready_ms', { format: formatDuration, priority: 3 }),
  summed('Consumers', 'consumers', { priority: 2 }),
  figure('Consumer capacity', 'consumer_capacity', { format: formatShare, ...OPTIONAL }),
  {
    title: 'Last minute',
    priority: 3,
    fields: ['message_stats.publish_details', 'message_stats.deliver_get_details'],
    cell: (queue) => <Sparkline chart={messageRates(queue.message_stats)} />,
  },
  queueRate('In', 'publish', { priority: 2 }),
  queueRate('Out', 'deliver_get', { priority: 2 }),
  queueRate('Redelivered', 'redeliver', OPTIONAL),
  queueRate('Acknowledged', 'ack', OPTIONAL),
];

function stateCell(queue: Queue) {
  const lost = queue.total_dead_letters_lost;
  return (
    <>
      <QueueState queue={queue} />
      {lost ? <div class="dim">{plural(lost, 'letter')} dropped</div> : null}
    </>
  );
}

function replicasText({ replicas }: Queue): string {
  if (replicas === undefined) return '–';
  return `${replicas.filter(({ running, in_sync }) => running && in_sync).length} of ${replicas.length} in sync`;
}
