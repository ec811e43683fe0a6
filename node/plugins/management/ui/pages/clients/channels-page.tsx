/** The list of channels, of the cluster or of one connection. */
import { sparklineQuery } from '../../charts/range.ts';
import { Sparkline } from '../../charts/sparkline.tsx';
import { messageRates } from '../../charts/specs.ts';
import { List } from '../../components/list.tsx';
import { Empty, Page } from '../../components/page.tsx';
import type { Column } from '../../components/table.tsx';
import { Count, Rate } from '../../components/text.tsx';
import { formatCount, formatRate } from '../../format.ts';
import { ClientState, listPath, OWNER_COLUMNS } from './client-parts.tsx';
import { formatPrefetch } from './consumers-table.tsx';
import { ClientLink } from './links.tsx';
import type { Channel, ChannelCount } from './types.ts';
import './clients.css';

type Visibility = Pick<Column<Channel>, 'priority' | 'isOptional'>;

const OPTIONAL: Visibility = { isOptional: true };

const COLUMNS: readonly Column<Channel>[] = [
  {
    title: 'Channel',
    sort: 'name',
    fields: ['connection_details'],
    cell: (row) => (
      <ClientLink kind="channels" name={row.name} application={row.connection_details.user_provided_name} />
    ),
  },
  { title: 'State', sort: 'state', cell: ({ state }) => <ClientState state={state} /> },
  ...OWNER_COLUMNS,
  { title: 'Mode', sort: 'confirm', fields: ['confirm', 'transactional'], priority: 3, cell: modeOf },
  count('Consumers', 'consumer_count', OPTIONAL),
  prefetch('Prefetch', 'prefetch_count', { priority: 2 }),
  prefetch('Global prefetch', 'global_prefetch_count', OPTIONAL),
  count('Unacked', 'messages_unacknowledged', {}),
  count('Unconfirmed', 'messages_unconfirmed', { priority: 3 }),
  count('Uncommitted messages', 'messages_uncommitted', OPTIONAL),
  count('Uncommitted acks', 'acks_uncommitted', OPTIONAL),
  rate('Published', 'publish', { priority: 2 }),
  rate('Confirmed', 'confirm', OPTIONAL),
  rate('Unroutable, dropped', 'drop_unroutable', OPTIONAL),
  rate('Unroutable, returned', 'return_unroutable', OPTIONAL),
  rate('Delivered', 'deliver_get', { priority: 2 }),
  rate('Redelivered', 'redeliver', OPTIONAL),
  rate('Acked', 'ack', { priority: 3 }),
  {
    title: 'Last minute',
    fields: ['message_stats.publish_details.samples', 'message_stats.deliver_get_details.samples'],
    priority: 3,
    cell: (row) => <Sparkline chart={messageRates(row.message_stats)} />,
  },
];

export function ChannelsPage() {
  const call = listPath('channels');
  return (
    <Page title="Channels" api={call} command="list_channels name user prefetch_count messages_unacknowledged">
      <ChannelList path={call} />
    </Page>
  );
}

export function ChannelList({ path }: { readonly path: string }) {
  const empty = (
    <Empty title="No channels" command="warren perf --duration 60">
      AMQP clients open channels to publish and to consume. This command connects a publisher and a consumer:
    </Empty>
  );
  return (
    <div class="clients">
      <List
        label="Channels"
        noun="channel"
        path={path}
        query={sparklineQuery('msg_rates')}
        columns={COLUMNS}
        fields={[]}
        keyOf={({ name }) => name}
        empty={empty}
      />
    </div>
  );
}

export function modeOf({ confirm, transactional }: Channel): string {
  if (transactional) return 'transactional';
  return confirm ? 'confirm' : '';
}

function count(title: string, key: ChannelCount, visibility: Visibility): Column<Channel> {
  const cell = (row: Channel) => <Count value={row[key]} />;
  return { title, sort: key, isNumber: true, formatTotal: formatCount, cell, ...visibility };
}

function prefetch(title: string, key: ChannelCount, visibility: Visibility): Column<Channel> {
  const cell = (row: Channel) => <span class={row[key] ? '' : 'dim'}>{formatPrefetch(row[key])}</span>;
  return { title, sort: key, isNumber: true, cell, ...visibility };
}

function rate(title: string, counter: string, visibility: Visibility): Column<Channel> {
  const key = `${counter}_details` as const;
  const cell = (row: Channel) => <Rate value={row.message_stats?.[key]?.rate} />;
  return { title, sort: `message_stats.${key}.rate`, isNumber: true, formatTotal: formatRate, cell, ...visibility };
}
