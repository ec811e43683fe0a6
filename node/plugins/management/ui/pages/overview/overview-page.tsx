/** The Overview: the health of the cluster, its traffic, its nodes, and general facts. */

import { withQuery } from '../../api/client.ts';
import { useApi } from '../../api/use-api.ts';
import { Charts } from '../../charts/charts.tsx';
import { historyQuery } from '../../charts/range.ts';
import { backlog, churn, messageRates } from '../../charts/specs.ts';
import { Button } from '../../components/buttons.tsx';
import { Empty, Loaded, Page, Section } from '../../components/page.tsx';
import { type Column, Table } from '../../components/table.tsx';
import { Facts, Name } from '../../components/text.tsx';
import { formatCount } from '../../format.ts';
import { inVhost, selectedVhost, stored } from '../../state/preferences.ts';
import { hasTag } from '../../state/user.ts';
import { MigrationNotice } from '../links/migration.tsx';
import { NodesTable } from '../nodes/nodes-table.tsx';
import type { Listener } from '../nodes/types.ts';
import { type ClusterHealth, Health } from './health.tsx';
import { type SiteStatus, StandbyNotice } from './standby.tsx';
import './overview.css';

const COUNTED = ['connections', 'channels', 'exchanges', 'queues', 'consumers'] as const;

interface Overview {
  readonly cluster_name: string;
  readonly node: string;
  readonly warren_version: string;
  readonly rabbitmq_version: string;
  readonly object_totals: Readonly<Record<(typeof COUNTED)[number], number>>;
  readonly disable_stats: boolean;
  readonly message_stats?: object;
  readonly queue_totals?: object;
  readonly churn_rates?: object;
  /** Only for the tag `monitoring`. */
  readonly listeners?: readonly Listener[];
}

/** A row has all listeners of one protocol. The page of a node lists its own. */
const LISTENER_COLUMNS: readonly Column<readonly Listener[]>[] = [
  { title: 'Protocol', cell: (row) => row[0]?.protocol },
  { title: 'Ports', isWrapped: true, cell: (row) => distinct(row, 'port').join(', ') },
  { title: 'Bound to', priority: 2, isWrapped: true, cell: (row) => distinct(row, 'ip_address').join(', ') },
  { title: 'Nodes', isNumber: true, cell: (row) => distinct(row, 'node').length },
];

function distinct(listeners: readonly Listener[], key: keyof Listener): readonly (string | number)[] {
  return [...new Set(listeners.map((listener) => listener[key]))];
}

function byProtocol(listeners: readonly Listener[]): readonly (readonly Listener[])[] {
  return distinct(listeners, 'protocol').map((name) => listeners.filter(({ protocol }) => protocol === name));
}

const showsChurn = stored<boolean>('overview.churn', false);

export function OverviewPage() {
  const call = inVhost('explain/cluster');
  const health = useApi<ClusterHealth>(call);
  const overview = useApi<Overview>(withQuery('overview', historyQuery('lengths', 'msg_rates', 'node_stats')));
  const { data: site } = useApi<SiteStatus | null>(hasTag('monitoring') ? 'operations/standby_status' : null);
  return (
    <Page
      title={health.data === null && health.error !== null ? 'Overview' : null}
      api={call}
      command="explain cluster"
    >
      {selectedVhost.value !== '' && (
        <p class="crumb">
          Findings are for virtual host <Name text={selectedVhost.value} />. Charts and totals include the others.
        </p>
      )}
      <Loaded from={health} what="virtual host">
        {(data) => <Health {...data} />}
      </Loaded>
      {hasTag('administrator') && <MigrationNotice />}
      {site !== null && <StandbyNotice {...site} />}
      <Loaded from={overview}>
        {(data) => (
          <>
            <Traffic {...data} servesClients={site === null || site.role === 'active'} />
            {hasTag('monitoring') && (
              <Section title="Nodes">
                <NodesTable />
              </Section>
            )}
            <Totals {...data} />
            <About {...data} />
          </>
        )}
      </Loaded>
    </Page>
  );
}

function Traffic({
  object_totals,
  disable_stats,
  message_stats,
  queue_totals,
  churn_rates,
  listeners,
  node,
  servesClients,
}: Overview & { readonly servesClients: boolean }) {
  const port = listeners?.find((one) => one.node === node && one.protocol === 'amqp')?.port;
  const charts = [messageRates(message_stats), backlog(queue_totals), ...(showsChurn.value ? churn(churn_rates) : [])];
  return (
    <>
      {servesClients && object_totals.queues + object_totals.connections === 0 && port !== undefined && (
        <Empty title="No client is connected" command={`amqp://${location.hostname}:${port}`}>
          Connect an application to this address. Its queues and traffic will appear here.
        </Empty>
      )}
      {!disable_stats && (
        <>
          <Charts charts={charts} />
          <Button kind="quiet" onClick={() => (showsChurn.value = !showsChurn.value)}>
            {showsChurn.value ? 'Hide' : 'Show'} churn
          </Button>
        </>
      )}
    </>
  );
}

function Totals({ object_totals: totals }: Overview) {
  return (
    <Section title="Totals">
      <ul class="totals">
        {COUNTED.map((kind) => (
          <li key={kind}>
            <a href={kind === 'consumers' ? '#/channels' : `#/${kind}`}>
              <b>{formatCount(totals[kind])}</b> {totals[kind] === 1 ? kind.slice(0, -1) : kind}
            </a>
          </li>
        ))}
      </ul>
    </Section>
  );
}

function About({ cluster_name, node, warren_version, rabbitmq_version, listeners }: Overview) {
  return (
    <div class="two">
      <Section title="Cluster">
        <Facts
          items={[
            ['Name', <Name text={cluster_name} />],
            ['This node', <Name text={node} />],
            ['Version', `Warren ${warren_version}, compatible with RabbitMQ ${rabbitmq_version}`],
            ['Definitions', hasTag('administrator') && <a href="#/definitions">Export or import</a>],
          ]}
        />
      </Section>
      {listeners && (
        <Section title="Listeners">
          <Table
            label="Listeners"
            columns={LISTENER_COLUMNS}
            rows={byProtocol(listeners)}
            keyOf={(row) => row[0]!.protocol}
          />
        </Section>
      )}
    </div>
  );
}
