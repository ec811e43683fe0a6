/** What a running node uses: memory, disk, file descriptors and ports. */
import { path } from '../../api/client.ts';
import { useApi } from '../../api/use-api.ts';
import { type ChartSpec, levelLine } from '../../charts/series.ts';
import { Loaded } from '../../components/page.tsx';
import { type Column, sum, Table } from '../../components/table.tsx';
import { type Fact, Facts, Meter } from '../../components/text.tsx';
import { formatBytes, formatCount, plural } from '../../format.ts';
import { MemoryMeter } from './nodes-table.tsx';
import type { ClusterNode, Listener } from './types.ts';

/** The keys are RabbitMQ's. `docs/reference/statistics.md` says what they stand for. */
const MEMORY_PARTS = [
  ['binary', 'Messages and buffers'],
  ['other_proc', 'Other objects'],
  ['mgmt_db', 'Statistics'],
  ['code', 'Code'],
  ['allocated_unused', 'Unused heap'],
  ['other_system', 'Databases and runtime'],
] as const;

type Memory = Readonly<Record<(typeof MEMORY_PARTS)[number][0], number>>;

const LISTENER_COLUMNS: readonly Column<Listener>[] = [
  { title: 'Protocol', cell: (row) => row.protocol },
  { title: 'Address', cell: (row) => row.ip_address },
  { title: 'Port', isNumber: true, cell: (row) => row.port },
];

export function Resources({ node }: { readonly node: ClusterNode }) {
  const memory = <MemoryMeter node={node} />;
  const disk = `${formatBytes(node.disk_free)} free, alarm below ${formatBytes(node.disk_free_limit)}`;
  return (
    <Facts
      items={[
        ['Memory', memory],
        ['File descriptors', countMeter(node.fd_used, node.fd_total)],
        ['Sockets', countMeter(node.sockets_used, node.sockets_total)],
        ['Disk', node.disk_free || node.disk_free_limit ? disk : 'not used'],
        ['Event loop', `${plural(node.run_queue ?? 0, 'event')} waiting`],
      ]}
    />
  );
}

export function resourceCharts(node: ClusterNode): readonly ChartSpec[] {
  const line = (key: keyof ClusterNode, label: string) => levelLine(node, key, { label, color: 'ready' });
  const sockets = levelLine(node, 'sockets_used', { label: 'Sockets', color: 'unacked', stroke: 'dashed' });
  return [
    { title: 'Memory', format: formatBytes, isBytes: true, lines: [line('mem_used', 'Used')] },
    { title: 'Disk space', format: formatBytes, isBytes: true, lines: [line('disk_free', 'Free')] },
    { title: 'File descriptors', format: formatCount, lines: [line('fd_used', 'Used'), sockets] },
  ];
}

/** Shows the memory by purpose. It is not polled, because the node has to walk its heap for these figures. */
export function MemoryUse({ name }: { readonly name: string }) {
  const use = useApi<{ readonly memory: Memory | 'not_available' }>(path`nodes/${name}/memory`, { isPolled: false });
  return (
    <Loaded from={use} what="node">
      {({ memory }) => (memory === 'not_available' ? 'Not available' : <Facts items={memoryFacts(memory)} />)}
    </Loaded>
  );
}

export function Listeners({ name }: { readonly name: string }) {
  const overview = useApi<{ readonly listeners: readonly Listener[] }>('overview?columns=listeners');
  return (
    <Loaded from={overview}>
      {({ listeners }) => (
        <Table
          label="Listeners"
          columns={LISTENER_COLUMNS}
          rows={listeners.filter(({ node }) => node === name)}
          keyOf={(row) => `${row.ip_address} ${row.port}`}
        />
      )}
    </Loaded>
  );
}

function memoryFacts(memory: Memory): readonly Fact[] {
  const total = sum(MEMORY_PARTS, ([key]) => memory[key]);
  const parts = MEMORY_PARTS.map(
    ([key, label]): Fact => [
      label,
      <Meter key={key} value={memory[key]} max={total}>
        {formatBytes(memory[key])}
      </Meter>,
    ],
  );
  return [...parts, ['Total with mapped files', formatBytes(total)]];
}

function countMeter(used = 0, limit = 0) {
  if (limit <= 0) return formatCount(used);
  return (
    <Meter value={used} max={limit}>
      {formatCount(used)} <span class="dim">of {formatCount(limit)}</span>
    </Meter>
  );
}
