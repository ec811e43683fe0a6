/** The list of MQTT sessions. The node selects and pages them in the order of their ids, so a large fleet needs no sort. */
import { useEffect } from 'preact/hooks';
import { href, queryValue, setQuery } from '../../address.ts';
import { path, withQuery } from '../../api/client.ts';
import { useApi } from '../../api/use-api.ts';
import { Select } from '../../components/form.tsx';
import { type ListPage, Pager, pageSize, SearchBox } from '../../components/list-controls.tsx';
import { Empty, Loaded, Page } from '../../components/page.tsx';
import { type Column, Table } from '../../components/table.tsx';
import { Badge, Count, Name } from '../../components/text.tsx';
import { formatCount, formatTime, plural, sh } from '../../format.ts';
import { selectedVhost, vhostNames } from '../../state/preferences.ts';
import { DeleteSessions } from './delete-sessions.tsx';
import type { Session } from './types.ts';

/** The options of warrenctl, by the parameters of the API and of the address. */
const FLAGS = { name: '--search', user: '--user', state: '--state', offline_for: '--offline-for' } as const;

const STATES = [
  ['', 'Any state'],
  ['connected', 'Connected'],
  ['offline', 'Offline'],
  ['1h', 'Offline for an hour'],
  ['1d', 'Offline for a day'],
  ['7d', 'Offline for a week'],
  ['30d', 'Offline for 30 days'],
] as const;

const COLUMNS: readonly Column<Session>[] = [
  { title: 'Client ID', cell: ({ vhost, client_id: id }) => <Name text={id} href={href`devices/${vhost}/${id}`} /> },
  {
    title: 'State',
    cell: ({ state }) =>
      state === 'unknown' ? (
        <Badge tone="warn">no answer</Badge>
      ) : (
        <span class={state === 'offline' ? 'dim' : ''}>{state}</span>
      ),
  },
  { title: 'Since', priority: 2, cell: (row) => formatTime(row.connected_at ?? row.offline_since) },
  { title: 'User', priority: 2, cell: ({ user }) => user !== null && <Name text={user} /> },
  { title: 'Virtual host', priority: 3, cell: ({ vhost }) => <Name text={vhost} /> },
  { title: 'Node', priority: 3, cell: ({ node }) => node },
  {
    title: 'Expires',
    priority: 3,
    cell: ({ state, expires_at: at }) =>
      at === null ? state === 'offline' && <span class="dim">never</span> : formatTime(at),
  },
  { title: 'Subscriptions', isNumber: true, priority: 2, cell: (row) => <Count value={row.subscriptions} /> },
  { title: 'Messages', isNumber: true, cell: (row) => <Count value={row.messages} /> },
];

export function DevicesPage() {
  const vhost = selectedVhost.value || (vhostNames.value.length === 1 ? vhostNames.value[0]! : '');
  const given = Object.entries(FLAGS).filter(([name]) => queryValue(name) !== '');
  const criteria = Object.fromEntries(given.map(([name]) => [name, queryValue(name)]));
  const call = withQuery(selectedVhost.value === '' ? 'mqtt/sessions' : path`mqtt/sessions/${vhost}`, criteria);
  const list = useApi<ListPage<Session>>(withQuery(call, { page: queryValue('page') || 1, page_size: pageSize() }));
  useEffect(() => {
    if (list.error?.code === 'page_out_of_range') setQuery({ page: null });
  }, [list.error]);
  const options = [
    ...(vhost === '' ? [] : ['-p', vhost]),
    ...given.flatMap(([name, flag]) => [flag, queryValue(name)]),
  ];
  const refusal =
    given.length === 0
      ? 'Select the sessions with a filter first.'
      : vhost === ''
        ? 'Choose one vhost at the top first.'
        : '';
  const isEmpty = list.data?.total_count === 0;
  return (
    <Page
      title="Devices"
      parent={['Connections', '#/connections']}
      actions={
        !isEmpty && <DeleteSessions text="Delete matching" vhost={vhost} criteria={criteria} refusal={refusal} />
      }
      api={call}
      command={sh`list_mqtt_sessions ${options}`}
    >
      {isEmpty ? (
        <Empty title="No MQTT sessions">
          MQTT clients appear here while they are connected, and for as long as their persistent sessions last.
        </Empty>
      ) : (
        <div class="list">
          <Filters page={list.data} />
          <Loaded from={list} what="virtual host">
            {(page) => (
              <>
                <Table
                  label="Devices"
                  columns={COLUMNS}
                  rows={page.items}
                  keyOf={(row) => JSON.stringify([row.vhost, row.client_id])}
                  view={list.path}
                  empty={<Empty title="No session matches the filter" />}
                />
                <Pager page={page} />
              </>
            )}
          </Loaded>
        </div>
      )}
    </Page>
  );
}

function Filters({ page }: { readonly page: ListPage<Session> | null }) {
  const state = queryValue('offline_for') || queryValue('state');
  const choose = (value: string): void =>
    setQuery({ state: null, offline_for: null, [/^\d/.test(value) ? 'offline_for' : 'state']: value, page: null });
  const isListed = STATES.some(([value]) => value === state);
  return (
    <div class="bar">
      <SearchBox parameter="name" label="Filter by client ID" placeholder="Filter by client ID" />
      <SearchBox parameter="user" label="User" placeholder="User, exact name" />
      <Select<string>
        aria-label="State"
        options={isListed ? STATES : [...STATES, [state, `Offline for ${state}`]]}
        value={state}
        onChange={choose}
      />
      {page && (
        <span class="dim">
          {page.filtered_count !== page.total_count && `${formatCount(page.filtered_count)} of `}
          {plural(page.total_count, 'session')}
        </span>
      )}
    </div>
  );
}
