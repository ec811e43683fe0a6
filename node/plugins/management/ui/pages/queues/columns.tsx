/** The columns of the list of queues. */
import { href } from '../../address.ts';
import { Sparkline } from '../../charts/sparkline.tsx';
import { messageRates } from '../../charts/specs.ts';
import type { Column } from '../../components/table.tsx';
import { Name, Pairs, Rate } from '../../components/text.tsx';
import { formatBytes, formatCount, formatDuration, formatRate } from '../../format.ts';
import { flagsOf, formatShare, nodeHref, PolicyLink, QueueState, rateOf } from './labels.tsx';
import type { FigureName, Queue, RateName } from './types.ts';

type Format = (value: number | undefined) => string;

const figure = (title: string, key: FigureName, format: Format): Column<Queue> => ({
  title,
  sort: key,
  isNumber: true,
  cell: (queue) => <span class={queue[key] ? '' : 'dim'}>{format(queue[key])}</span>,
});

const summed = (title: string, key: FigureName, format: Format = formatCount): Column<Queue> => ({
  ...figure(title, key, format),
  formatTotal: format,
});

const rate = (title: string, name: RateName): Column<Queue> => ({
  title,
  sort: `message_stats.${name}_details.rate`,
  isNumber: true,
  cell: (queue) => <Rate value={rateOf(queue, name)} />,
  formatTotal: formatRate,
});

const optional = (column: Column<Queue>): Column<Queue> => ({ ...column, isOptional: true });

export const queueColumns: readonly Column<Queue>[] = [
  { title: 'Name', sort: 'name', cell: ({ vhost, name }) => <Name text={name} href={href`queues/${vhost}/${name}`} /> },
  { title: 'Virtual host', sort: 'vhost', priority: 2, cell: ({ vhost }) => <Name text={vhost} /> },
  { title: 'Type', sort: 'type', priority: 3, cell: ({ type }) => type },
  { title: 'Node', sort: 'node', priority: 2, cell: ({ node }) => <Name text={node} href={nodeHref(node)} /> },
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
    fields: ['condition', 'state', 'held_by'],
    cell: (queue) => <QueueState queue={queue} />,
  },
  summed('Ready', 'messages_ready'),
  { ...summed('Unacked', 'messages_unacknowledged'), priority: 2 },
  { ...summed('Delayed', 'messages_delayed'), priority: 3 },
  ...[
    summed('Blocked', 'messages_blocked'),
    summed('In memory', 'messages_ram'),
    summed('Persistent', 'messages_persistent'),
    summed('Total', 'messages'),
    summed('Bytes ready', 'message_bytes_ready', formatBytes),
    summed('Bytes unacked', 'message_bytes_unacknowledged', formatBytes),
    summed('Bytes in memory', 'message_bytes_ram', formatBytes),
    summed('Bytes persistent', 'message_bytes_persistent', formatBytes),
    summed('Bytes total', 'message_bytes', formatBytes),
  ].map(optional),
  { ...figure('Oldest', 'oldest_ready_ms', formatDuration), priority: 3 },
  { ...summed('Consumers', 'consumers'), priority: 2 },
  optional(figure('Consumer capacity', 'consumer_capacity', formatShare)),
  {
    title: 'Last minute',
    priority: 3,
    fields: ['message_stats.publish_details', 'message_stats.deliver_get_details'],
    cell: (queue) => <Sparkline chart={messageRates(queue.message_stats)} />,
  },
  { ...rate('In', 'publish'), priority: 2 },
  { ...rate('Out', 'deliver_get'), priority: 2 },
  optional(rate('Redelivered', 'redeliver')),
  optional(rate('Acknowledged', 'ack')),
];

function replicasText({ replicas }: Queue): string {
  if (replicas === undefined) return '–';
  return `${replicas.filter(({ running, in_sync }) => running && in_sync).length} of ${replicas.length} in sync`;
}
