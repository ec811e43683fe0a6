/** The list of connections. Blocked and throttled connections come first. */

import { sparklineQuery } from '../../charts/range.ts';
import { Sparkline } from '../../charts/sparkline.tsx';
import { dataRates } from '../../charts/specs.ts';
import { List } from '../../components/list.tsx';
import { Empty, Page } from '../../components/page.tsx';
import type { Column } from '../../components/table.tsx';
import { Count, Name } from '../../components/text.tsx';
import { formatByteRate, formatBytes, formatCount, formatTime } from '../../format.ts';
import { hasTag } from '../../state/user.ts';
import { ClientState, listPath, OWNER_COLUMNS, productOf, throttleText } from './client-parts.tsx';
import { ConnectionLink, shortName } from './links.tsx';
import type { Connection } from './types.ts';
import './clients.css';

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
    sort: 'state',
    fields: ['state', 'held_by', 'held_since'],
    isWrapped: true,
    cell: (row) => (
      <>
        <ClientState state={row.state} /> <small class="second-line">{throttleText(row)}</small>
      </>
    ),
  },
  ...OWNER_COLUMNS.map((column) => (column.sort === 'user' ? { ...column, priority: 1 as const } : column)),
  {
    title: 'Client',
    sort: 'client_properties.product',
    fields: ['client_properties.product', 'client_properties.version'],
    priority: 3,
    cell: (row) => <Name text={productOf(row)} />,
  },
  {
    title: 'Protocol',
    sort: 'protocol',
    fields: ['protocol', 'ssl'],
    priority: 3,
    cell: ({ protocol, ssl }) => (ssl ? `${protocol}, TLS` : protocol),
  },
  { title: 'Address', sort: 'name', isOptional: true, cell: (row) => row.name },
  { title: 'TLS version', sort: 'ssl_protocol', isOptional: true, cell: (row) => row.ssl_protocol },
  { title: 'TLS cipher', sort: 'ssl_cipher', isOptional: true, cell: (row) => row.ssl_cipher },
  { title: 'Authentication', sort: 'auth_mechanism', isOptional: true, cell: (row) => row.auth_mechanism },
  { title: 'Connected at', sort: 'connected_at', isOptional: true, cell: (row) => formatTime(row.connected_at) },
  optionalFigure('Heartbeat (s)', 'timeout', formatCount),
  optionalFigure('Frame limit', 'frame_max', formatBytes),
  optionalFigure('Channel limit', 'channel_max', formatCount),
  {
    title: 'Channels',
    sort: 'channels',
    isNumber: true,
    priority: 2,
    formatTotal: formatCount,
    cell: (row) => <Count value={row.channels} />,
  },
  byteRate('From client', 'recv_oct_details'),
  byteRate('To client', 'send_oct_details'),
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
    <Page title="Connections" api={call} command="list_connections name user state held_by channels">
      <div class="clients">
        <List
          label="Connections"
          noun="connection"
          path={call}
          query={sparklineQuery('data_rates')}
          columns={COLUMNS}
          fields={[]}
          keyOf={({ name }) => name}
          order={{ key: 'state', isReverse: false }}
          empty={empty}
        />
      </div>
    </Page>
  );
}

function optionalFigure(
  title: string,
  key: 'timeout' | 'frame_max' | 'channel_max',
  format: typeof formatCount,
): Column<Connection> {
  return { title, sort: key, isNumber: true, isOptional: true, cell: (row) => format(row[key]) };
}

function byteRate(title: string, key: 'recv_oct_details' | 'send_oct_details'): Column<Connection> {
  const cell = (row: Connection) => <span class={row[key]?.rate ? '' : 'dim'}>{formatByteRate(row[key]?.rate)}</span>;
  return { title, sort: `${key}.rate`, isNumber: true, priority: 2, formatTotal: formatByteRate, cell };
}
