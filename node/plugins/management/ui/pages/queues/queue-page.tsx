/** The details of a queue: first what is wrong, then its figures, its surroundings and its settings. */

import { href } from '../../address.ts';
import { path } from '../../api/client.ts';
import { Charts } from '../../charts/charts.tsx';
import { historyQuery } from '../../charts/range.ts';
import { backlog, messageRates, streamLength } from '../../charts/specs.ts';
import { Section } from '../../components/page.tsx';
import { type Column, Table } from '../../components/table.tsx';
import { Count, type Fact, Facts, Name } from '../../components/text.tsx';
import { Explain } from '../../findings/explain.tsx';
import { formatBytes, formatCount, formatDuration, formatTime, plural, sh } from '../../format.ts';
import { ConsumersTable } from '../clients/consumers-table.tsx';
import { Bindings } from '../exchanges/bindings.tsx';
import { Groups } from './groups.tsx';
import { formatShare, QueueState } from './labels.tsx';
import { MessageFlow } from './message-flow.tsx';
import { QueueFrame } from './queue-frame.tsx';
import { Replicas } from './replicas.tsx';
import { retriesOf, scheduledHref } from './retry.tsx';
import { Settings } from './settings.tsx';
import type { QueueDetails, QueueName } from './types.ts';

/** The groups of messages, with the suffix of their keys. */
const PARTS = [
  ['Ready', '_ready'],
  ['Unacknowledged', '_unacknowledged'],
  ['Due later', '_delayed'],
  ['Total', ''],
  ['Persistent', '_persistent'],
  ['In memory', '_ram'],
  ['Only on disk', '_paged_out'],
] as const;

const FIELDS = [
  ...PARTS.map(([, suffix]) => `messages${suffix},message_bytes${suffix}`),
  'message_stats,messages_details,messages_ready_details,messages_unacknowledged_details',
  'messages_delayed_details,messages_blocked,message_groups,next_delayed_at,held_by',
  'messages_by_priority,messages_ready_returned,drops',
  'condition,oldest_ready_ms,idle_since,consumer_capacity,consumer_details,owner_pid_details',
  'arguments,effective_policy_definition,effective_settings',
  'first_offset,committed_offset,first_timestamp,segments,disk_bytes',
  'node,replicas,sync_stopped,members,online,slave_nodes,synchronised_slave_nodes',
];

export function QueuePage({ vhost, name }: QueueName) {
  return (
    <QueueFrame
      vhost={vhost}
      name={name}
      api={path`queues/${vhost}/${name}`}
      command={sh`explain queue -p ${vhost} ${name}`}
      fields={FIELDS}
      query={historyQuery('lengths', 'msg_rates')}
    >
      {(queue) => (
        <>
          <Explain path={path`explain/queue/${vhost}/${name}`} />
          <Figures queue={queue} />
          {queue.consumers !== undefined && (
            <Charts
              queue={{ vhost, name }}
              charts={[messageRates(queue.message_stats), (queue.type === 'stream' ? streamLength : backlog)(queue)]}
              hasShortHistory
            />
          )}
          {hasGroups(queue) && <Groups vhost={vhost} name={name} />}
          <MessageFlow queue={queue} />
          {queue.consumers !== undefined && (
            <Section title="Consumers">
              <ConsumersTable consumers={queue.consumer_details ?? []} of="queue" />
            </Section>
          )}
          <div class="two">
            <Replicas queue={queue} />
            <Section title="Bindings">
              <Bindings vhost={vhost} kind="queue" name={name} />
            </Section>
            <Settings queue={queue} />
            {queue.type !== 'stream' && <Contents queue={queue} />}
          </div>
        </>
      )}
    </QueueFrame>
  );
}

function hasGroups({ type, consumers, effective_settings: settings = [] }: QueueDetails): boolean {
  return type !== 'stream' && consumers !== undefined && settings.some(({ name }) => name === 'message-group-by');
}

function Figures({ queue }: { readonly queue: QueueDetails }) {
  const figures = queue.type === 'stream' ? streamFigures(queue) : queueFigures(queue);
  return (
    <div class="queue-figures">{figures.map((figure) => figure[1] && <Facts key={figure[0]} items={[figure]} />)}</div>
  );
}

function streamFigures(queue: QueueDetails): readonly Fact[] {
  const { messages, first_offset: first, committed_offset: last, disk_bytes: bytes, segments = 0 } = queue;
  const [age, size] = ['max-age', 'max-length-bytes'].map(
    (key) => queue.effective_settings?.find(({ name }) => name === key)?.value,
  );
  const limits = [...(age === undefined ? [] : [age]), ...(typeof size === 'number' ? [formatBytes(size)] : [])];
  return [
    ['State', <QueueState queue={queue} />],
    ['Messages', <Count value={messages} />],
    ['Offsets', messages ? `${formatCount(first)} to ${formatCount(last)}` : null],
    ['Oldest message', queue.first_timestamp ? formatTime(queue.first_timestamp) : null],
    ['On disk', bytes !== undefined && `${formatBytes(bytes)} in ${plural(segments, 'segment')}`],
    ['Retention', queue.effective_settings && (limits.join(' or ') || 'none')],
    ['Consumers', <Count value={queue.consumers} />],
  ];
}

function queueFigures(queue: QueueDetails): readonly Fact[] {
  const owner = queue.owner_pid_details?.name;
  const priorities = Object.entries(queue.messages_by_priority ?? {}).reverse();
  return [
    ['State', <QueueState queue={queue} />],
    ['Ready', <Count value={queue.messages_ready} />],
    ['Returned', queue.messages_ready_returned ? formatCount(queue.messages_ready_returned) : null],
    ['By priority', priorities.length > 1 && priorities.map(([key, n]) => `${key}: ${formatCount(n)}`).join('; ')],
    ['Blocked by their group', queue.messages_blocked ? formatCount(queue.messages_blocked) : null],
    ['Unacknowledged', <Count value={queue.messages_unacknowledged} />],
    ['Groups in progress', queue.message_groups ? formatCount(queue.message_groups) : null],
    ['Waiting for a retry', retriesOf(queue) > 0 && formatCount(retriesOf(queue))],
    [
      'Scheduled',
      queue.messages_scheduled ? <a href={scheduledHref(queue)}>{formatCount(queue.messages_scheduled)}</a> : null,
    ],
    ['Next due', queue.next_delayed_at ? formatTime(queue.next_delayed_at) : null],
    ['Duplicates refused', queue.drops?.duplicate ? formatCount(queue.drops.duplicate) : null],
    ['Oldest ready message', formatDuration(queue.oldest_ready_ms)],
    ['Consumers', <Count value={queue.consumers} />],
    ['Consumer capacity', queue.consumers ? formatShare(queue.consumer_capacity) : null],
    ['Idle since', queue.idle_since && formatTime(queue.idle_since)],
    ['Exclusive to', owner && <Name text={owner} href={href`connections/${owner}`} />],
  ];
}

function Contents({ queue }: { readonly queue: QueueDetails }) {
  const columns: readonly Column<(typeof PARTS)[number]>[] = [
    { title: 'Messages', cell: ([title]) => title },
    { title: 'Count', isNumber: true, cell: ([, suffix]) => <Count value={queue[`messages${suffix}`]} /> },
    { title: 'Size', isNumber: true, cell: ([, suffix]) => formatBytes(queue[`message_bytes${suffix}`]) },
  ];
  return (
    <Section title="Contents">
      <Table label="Contents" columns={columns} rows={PARTS} keyOf={([title]) => title} />
    </Section>
  );
}
