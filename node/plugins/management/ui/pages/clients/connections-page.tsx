/** The list of connections. Those that are blocked, throttled or stuck come first. */

import { href } from '../../address.ts';
import { sparklineQuery } from '../../charts/range.ts';
import { Sparkline } from '../../charts/sparkline.tsx';
import { dataRates } from '../../charts/specs.ts';
import { figure, OPTIONAL, summed } from '../../components/columns.tsx';
import { List } from '../../components/list.tsx';
import { Empty, Page } from '../../components/page.tsx';
import type { Column } from '../../components/table.tsx';
import { Name } from '../../components/text.tsx';
import { formatByteRate, formatBytes, formatTime } from '../../format.ts';
import { hasTag } from '../../state/user.ts';
import { ClientState, listPath, OWNER_COLUMNS, productOf, throttleText } from './client-parts.tsx';
import { ConnectionLink, shortName } from './links.tsx';
import type { Connection } from './types.ts';
import './clients.css';

const OWNER_CHANGES: Readonly<Record<string, Partial<Column<Connection>>>> = {
  User: { priority: 1 },
  Node: { priority: 2, isOptional: false },
};

const COLUMNS: readonly Column<Connection>[] = [
  {
    title: 'Name',
    sort: 'user_provided_name',
    cell: ({ name, user_provided_name: text }) => (
      <>
        <ConnectionLink name={name} text={text} />
        {text && <small class="second-line">{shortName(name)}</small>}
      </>
    ),
  },
  {
    title: 'State',
    sort: 'condition',
    fields: ['state', 'condition', 'condition_queue', 'vhost', 'held_by', 'held_since'],
    isWrapped: true,
    cell: (row) => (
      <>
        <ClientState state={row.condition ?? row.state} />{' '}
        <small class="second-line">{throttleText(row) || <ConsumedQueue {...row} />}</small>
      </>
    ),
  },
  ...OWNER_COLUMNS.map((column) => ({ ...column, ...OWNER_CHANGES[column.title] })),
  {
    title: 'Client',
    sort: 'client_properties.product',
    fields: ['client_properties.product', 'client_properties.version'],
    priority: 3,
    cell: (row) => <Name text={productOf(row)} />,
  },
  { title: 'Protocol', sort: 'protocol', priority: 3, cell: (row) => row.protocol },
  {
    title: 'TLS',
    sort: 'ssl',
    priority: 2,
    cell: ({ ssl }) => (ssl ? 'yes' : ssl === false && <span class="dim">no</span>),
  },
  { title: 'Address', sort: 'name', isOptional: true, cell: (row) => row.name },
  { title: 'TLS version', sort: 'ssl_protocol', isOptional: true, cell: (row) => row.ssl_protocol },
  { title: 'TLS cipher', sort: 'ssl_cipher', isOptional: true, cell: (row) => row.ssl_cipher },
  { title: 'Authentication', sort: 'auth_mechanism', isOptional: true, cell: (row) => row.auth_mechanism },
  { title: 'Connected at', sort: 'connected_at', isOptional: true, cell: (row) => formatTime(row.connected_at) },
  figure('Heartbeat (s)', 'timeout', OPTIONAL),
  figure('Frame limit', 'frame_max', { format: formatBytes, ...OPTIONAL }),
  figure('Channel limit', 'channel_max', OPTIONAL),
  summed('Channels', 'channels', { priority: 2 }),
  summed('From client', 'recv_oct_details.rate', { format: formatByteRate, priority: 2 }),
  summed('To client', 'send_oct_details.rate', { format: formatByteRate, priority: 2 }),
  {
    title: 'Last minute',
    fields: ['recv_oct_details.samples', 'send_oct_details.samples'],
    priority: 3,
    cell: (row) => <Sparkline chart={dataRates(row)} />,
  },
];

export function ConnectionsPage() {
  const call = listPath('connections');
  const empty = (
    <Empty title="No connections" command="warren perf --duration 60">
      Clients appear here when they log in{hasTag('monitoring') ? '' : ' with your user name'}. This command connects a
      publisher and a consumer:
    </Empty>
  );
  return (
    <Page
      title="Connections"
      actions={<a href="#/devices">MQTT devices</a>}
      api={call}
      command="list_connections name user state held_by channels"
    >
      <div class="clients">
        <List
          label="Connections"
          noun="connection"
          path={call}
          query={{ ...sparklineQuery('data_rates'), sort_stable: true }}
          columns={COLUMNS}
          fields={[]}
          keyOf={({ name }) => name}
          order={{ key: 'condition', isReverse: true }}
          empty={empty}
        />
      </div>
    </Page>
  );
}

function ConsumedQueue({ vhost, condition_queue: queue }: Connection) {
  if (queue === undefined) return null;
  return (
    <>
      on <Name text={queue} href={href`queues/${vhost}/${queue}`} />
    </>
  );
}
