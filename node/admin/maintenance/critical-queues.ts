/** Finds the queues for which this node should not stop yet. Used by the health checks of HTTP API and warrenctl. */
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
} satisfies Record<string, Rule>;

export type CriticalRule = keyof typeof RULES;

export async function criticalQueues(
  objects: ObjectOperations,
  nodeName: string,
  rule: CriticalRule,
): Promise<readonly QueueDefinition[]> {
  const { columns, isCritical }: Rule = RULES[rule];
  const survey = objects.survey();
  const critical: QueueDefinition[] = [];
  for await (const batch of new Slices().batches(await objects.sortedQueues())) {
    const rows = await survey.queues(batch, columns);
    critical.push(...batch.filter((queue, i) => isCritical(rows[i]!, nodeName, survey.nodeOf(queue))));
  }
  return critical;
}
