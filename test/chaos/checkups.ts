/**
 * Examines a cluster with a sick node from the outside, as an operator does: by `warrenctl`, the logs, the metrics and
 * the operating system. Each check waits for its condition, with a limit that suits a busy machine.
 */
import { readFileSync, statfsSync } from 'node:fs';
import type { Finding } from '../../node/admin/explain/finding-types.ts';
import type { NodeFault } from '../../node/alarms/warnings.ts';
import { type ChaosNode, DISK_LIMIT_BYTES, MEMORY_LIMIT_BYTES } from './cluster.ts';
import { patiently } from './patiently.ts';
import { READY_MS, type World } from './world.ts';

/** What a node may write below its disk limit: the writes in flight at the alarm, and a compaction. */
export const OVERSHOOT_BYTES = 80e6;
const SAMPLE_MS = 200;

/** How a cluster reports a fault. */
export interface Signs {
  /** The label of the metric, and the code of the finding. */
  readonly cause: NodeFault['cause'];
  /** A part of the log line and the finding. */
  readonly text: string;
  /** Another cause that is also true. */
  readonly alternative?: Signs;
}

interface QueueReplicas {
  readonly name: string;
  readonly replicas: readonly { readonly node: string; readonly leader: boolean; readonly in_sync: boolean }[];
}

/**
 * Waits until a metric, the first finding and the log of a healthy node name the sick node and the cause.
 * @param logLength of `witness` before the fault
 */
export function untilNamed(witness: ChaosNode, sick: ChaosNode, signs: Signs, logLength: number): Promise<void> {
  const seriesOf = ({ cause }: Signs): string => `warren_node_fault{node="${sick.name}",cause="${cause}"} 1`;
  return patiently(READY_MS, async () => {
    const metrics = await witness.metrics();
    const shown = [signs, signs.alternative ?? signs].find((one) => metrics.includes(seriesOf(one)));
    if (shown === undefined) throw new Error(`${witness.name} lacks the metric ${seriesOf(signs)}`);
    const { cause, text } = shown;
    const says = (line: string): boolean => line.includes(sick.name) && line.includes(text);
    const [first] = await findingsOn(witness);
    if (first?.code !== cause || !says(first.sentence)) throw new Error(`the first finding is: ${first?.sentence}`);
    if (!witness.log.slice(logLength).split('\n').some(says))
      throw new Error(`${witness.name} has not logged '${text}'`);
  });
}

/** Waits until the node neither leads nor is in sync in any queue that has two other replicas. */
export function untilRelieved(witness: ChaosNode, sick: ChaosNode): Promise<void> {
  return patiently(READY_MS, async () => {
    const listed = await witness.control('list_queues', 'name', 'replicas', '--formatter', 'json');
    const waiting = (JSON.parse(listed) as QueueReplicas[])
      .filter(({ replicas }) => replicas.length > 2)
      .filter(({ replicas }) =>
        replicas.some(({ node, leader, in_sync }) => node === sick.name && (leader || in_sync)),
      );
    if (waiting.length > 0) throw new Error(`${waiting.map(({ name }) => name).join(', ')} wait for ${sick.name}`);
  });
}

/** Waits until no node reports a fault, and `explain` has no finding about a node, a leader or replicas. */
export function untilHealthy({ nodes }: World): Promise<void> {
  return patiently(2 * READY_MS, async () => {
    for (const node of nodes) {
      const [fault] = /^warren_node_fault.*/m.exec(await node.metrics()) ?? [];
      if (fault !== undefined) throw new Error(`${node.name} still reports ${fault}`);
    }
    const findings = await findingsOn(nodes[0]!);
    const open = findings.filter(({ code, object }) => object?.kind === 'node' || /replicas|leader/.test(code));
    if (open.length > 0) throw new Error(`the cluster has not healed: ${open.map(textOf).join(' ')}`);
  });
}

/**
 * Runs `work`, and samples the memory and the disks of the nodes meanwhile.
 * @param filled a node whose disk another program fills
 * @throws Error if a node has exceeded a limit
 */
export async function withinLimits<T>(world: World, filled: ChaosNode | null, work: () => Promise<T>): Promise<T> {
  let excess: string | null = null;
  const sampler = setInterval(() => {
    for (const node of world.nodes.filter(({ isRunning }) => isRunning)) {
      const [used, free] = [memoryBytesOf(node), freeBytesOf(node)];
      if (used > MEMORY_LIMIT_BYTES) excess = `${node.name} has used ${used} bytes of memory`;
      const isTooFull = world.hasSmallDisks && node !== filled && free < DISK_LIMIT_BYTES - OVERSHOOT_BYTES;
      if (isTooFull) excess = `${node.name} has left only ${free} bytes of its disk`;
    }
  }, SAMPLE_MS);
  const result = await work().finally(() => clearInterval(sampler));
  if (excess !== null) throw new Error(excess);
  return result;
}

export function freeBytesOf(node: ChaosNode): number {
  const { bavail, bsize } = statfsSync(node.diskFolder);
  return bavail * bsize;
}

/** Mapped files do not count, because the system can drop them. */
function memoryBytesOf({ pid }: ChaosNode): number {
  return 1024 * Number(/^RssAnon:\s+(\d+)/m.exec(readFileSync(`/proc/${pid}/status`, 'latin1'))?.[1] ?? 0);
}

async function findingsOn(node: ChaosNode): Promise<readonly Finding[]> {
  return JSON.parse(await node.control('explain', 'cluster', '--formatter', 'json')).findings;
}

function textOf({ object, sentence, evidence }: Finding): string {
  return [object?.name ?? '', sentence, ...evidence].join(' ');
}
