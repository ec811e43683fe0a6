/** The members of the cluster with their state and resources. Needs the tag `monitoring`. */

import type { StateName } from '../../../../../admin/states.ts';
import { href } from '../../address.ts';
import { useApi } from '../../api/use-api.ts';
import { Loaded } from '../../components/page.tsx';
import { type Column, Table } from '../../components/table.tsx';
import { Count, Meter, Name } from '../../components/text.tsx';
import { StateBadge } from '../../findings/state-badge.tsx';
import { formatBytes, formatDuration } from '../../format.ts';
import { hasTag } from '../../state/user.ts';
import type { ClusterNode, Replication } from './types.ts';
import './nodes.css';

interface Member {
  readonly node: ClusterNode;
  readonly replication: Replication | undefined;
}

const COLUMNS: readonly Column<Member>[] = [
  {
    title: 'Node',
    cell: ({ node }) => (
      <a class="node-name" href={href`nodes/${node.name}`}>
        {node.name}
      </a>
    ),
  },
  { title: 'State', cell: (member) => <NodeState {...member} /> },
  { title: 'Memory', priority: 2, cell: ({ node }) => <MemoryMeter node={node} /> },
  { title: 'Disk free', isNumber: true, priority: 2, cell: ({ node }) => formatBytes(node.disk_free) },
  { title: 'Sockets', isNumber: true, priority: 3, cell: ({ node }) => <Count value={node.sockets_used} /> },
  { title: 'Leaders', isNumber: true, cell: ({ replication }) => <Count value={replication?.leaders} /> },
  {
    title: 'Followers',
    isNumber: true,
    priority: 3,
    cell: ({ replication }) => <Count value={replication?.followers} />,
  },
  { title: 'Uptime', isNumber: true, priority: 2, cell: ({ node }) => formatDuration(node.uptime) },
  { title: 'Type', priority: 3, cell: ({ node }) => node.type },
  { title: 'Version', priority: 3, cell: ({ node }) => node.applications?.[0]?.version },
];

export function NodesTable() {
  const nodes = useApi<readonly ClusterNode[]>('nodes?sort=name');
  const replicationOf = useReplication();
  return (
    <Loaded from={nodes}>
      {(all) => (
        <Table
          label="Nodes"
          columns={COLUMNS}
          rows={all.map((node) => ({ node, replication: replicationOf(node.name) }))}
          keyOf={({ node }) => node.name}
        />
      )}
    </Loaded>
  );
}

export function useReplication(): (name: string) => Replication | undefined {
  const { data } = useApi<readonly Replication[]>('replication');
  return (name) => data?.find(({ node }) => node === name);
}

/** Links to a node. Shows plain text to users who may not open its page. */
export function NodeLink({ name }: { readonly name: string }) {
  return <Name text={name} href={hasTag('monitoring') ? href`nodes/${name}` : null} />;
}

export function NodeState(member: Member) {
  return <StateBadge state={stateOf(member)} />;
}

/** Returns the most serious state. */
function stateOf({ node, replication }: Member): StateName {
  if (!node.running) return 'down';
  if (node.uptime === undefined) return 'no answer';
  if (node.mem_alarm) return 'memory alarm';
  if (node.disk_free_alarm) return 'disk alarm';
  if (node.being_drained) return 'drained';
  return replication?.out_of_sync ? 'not in sync' : 'running';
}

export function MemoryMeter({ node: { mem_used, mem_limit = 0, mem_alarm } }: Pick<Member, 'node'>) {
  if (mem_used === undefined) return <>{formatBytes(null)}</>;
  return (
    <Meter value={mem_used} max={mem_limit} tone={mem_alarm ? 'bad' : null}>
      {formatBytes(mem_used)} <span class="dim">of {formatBytes(mem_limit)}</span>
    </Meter>
  );
}
