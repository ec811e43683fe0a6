/** Finds the queues that fail a health check of the HTTP API or warrenctl. */
import type { QueueDefinition } from '../../../cluster/metadata/definitions.ts';
import { Slices } from '../../base/slices.ts';
import type { Fields } from '../objects/cluster-survey.ts';
import type { ObjectOperations } from '../objects/object-operations.ts';

interface Rule {
  readonly columns: readonly string[];
  isCritical(row: Fields, node: string, leader: string): boolean;
}

const RULES = {
  /** Quorum queues and streams that have no majority without the node. */
  quorum: {
    columns: ['members', 'online'],
    isCritical: ({ members, online }, node) =>
      Array.isArray(members) &&
      Array.isArray(online) &&
      online.includes(node) &&
      online.length - 1 <= members.length / 2,
  },
  /** Mirrored queues that the node leads without a synchronised mirror. */
  mirror: {
    columns: ['synchronised_slave_pids'],
    isCritical: ({ synchronised_slave_pids: mirrors }, node, leader) =>
      leader === node && Array.isArray(mirrors) && mirrors.length === 0,
  },
  leaderless: { columns: ['type', 'state'], isCritical: isLeaderless },
} satisfies Record<string, Rule>;

export type CriticalRule = keyof typeof RULES;

/** Returns whether a row is that of a quorum queue whose leader does not answer, or lacks a majority. */
export function isLeaderless({ type, state }: Fields): boolean {
  return type === 'quorum' && (state === 'down' || state === 'minority');
}

export async function criticalQueues(
  objects: ObjectOperations,
  nodeName: string,
  rule: CriticalRule,
  isMeant: (queue: QueueDefinition) => boolean = () => true,
): Promise<readonly QueueDefinition[]> {
  const { columns, isCritical }: Rule = RULES[rule];
  const survey = objects.survey();
  const critical: QueueDefinition[] = [];
  for await (const all of new Slices().batches(await objects.sortedQueues())) {
    const batch = all.filter(isMeant);
    const rows = await survey.queues(batch, columns);
    critical.push(...batch.filter((queue, i) => isCritical(rows[i]!, nodeName, survey.nodeOf(queue))));
  }
  return critical;
}
