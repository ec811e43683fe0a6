/** Operations on the replicas and leaders of queues. */
import { rowKey } from '../../../cluster/metadata/definitions.ts';
import { AdminRefusal } from '../../base/admin-refusal.ts';
import type { OperationInput } from '../../plugin-api/operation.ts';
import type { GrowRequest, MemberOutcome } from '../replicas/member-operations.ts';
import { type CoreOperation, change, question, TEXT, VHOST } from './declaration.ts';

/** The fields of the operations that add replicas to many queues. */
export const GROWTH = {
  strategy: { ...TEXT, summary: 'all, or even for those with an even number of replicas' },
  vhost_pattern: { type: 'string', summary: 'A regular expression for virtual hosts' },
  queue_pattern: { type: 'string', summary: 'A regular expression for names' },
  errors_only: { type: 'boolean', summary: 'Lists only those that were not changed' },
} as const;

export const transferLeadership: CoreOperation = change({
  name: 'transfer_leadership',
  group: 'Replication',
  summary: 'Makes a node the leader of a quorum queue or stream. Its replica must be in sync',
  fields: { vhost: VHOST, queue: TEXT, node: TEXT },
  banner: ({ queue, node }) => `Transferring leadership of queue ${queue} to node ${node}...`,
  run: async ({ vhost, queue, node }, { members, objects }) => {
    const type = objects.declared.get('queues', rowKey(vhost, queue))?.type === 'stream' ? 'stream' : 'quorum';
    await members.handOver(vhost, queue, node, type, 'Cannot transfer leadership of');
  },
});

export const growToCount: CoreOperation = change({
  name: 'grow_to_count',
  group: 'Quorum queues',
  summary: 'Adds members on running nodes to all matching quorum queues that have fewer than the given number',
  fields: {
    node_count: { type: 'integer', isRequired: true, min: 1 },
    ...GROWTH,
    membership: { type: 'string', summary: 'promotable or voter. A new member votes as soon as it has caught up' },
  },
  banner: ({ strategy, node_count }) => `Growing ${strategy} quorum queues on ${node_count} nodes...`,
  run: async ({ node_count: sizeMax, membership, ...input }, { members, cluster }) => {
    if (![null, 'promotable', 'voter'].includes(membership)) {
      throw new AdminRefusal('invalid', 'membership: expected promotable or voter');
    }
    const outcomes: (readonly MemberOutcome[])[] = [];
    for (const nodeName of cluster.runningNodes()) {
      outcomes.push(await members.grow({ nodeName, sizeMax, ...selectionOf(input) }));
    }
    return outcomeRows(outcomes.flat(), input.errors_only);
  },
});

export const dismissMessageLoss: CoreOperation = change({
  name: 'dismiss_message_loss',
  group: 'Replication',
  summary: 'Removes the finding that a promotion may have lost messages, and lists the queues that had it',
  fields: { vhost: VHOST, queue: { type: 'string', summary: 'By default, all queues of the virtual host' } },
  run: async ({ vhost, queue }, { replicas }) => (await replicas.dismissLoss(vhost, queue)).map((name) => ({ name })),
});

export const listReplicaMoves: CoreOperation = question({
  name: 'list_replica_moves',
  group: 'Replication',
  summary: 'Lists the moves of replicas that rebalance has planned and that are not finished, in all virtual hosts',
  fields: {},
  run: (_input, { replicas }) => replicas.moves(),
});

/** @throws AdminRefusal invalid */
export function selectionOf(input: OperationInput<typeof GROWTH>): Omit<GrowRequest, 'nodeName'> {
  const { strategy, vhost_pattern, queue_pattern } = input;
  if (strategy !== 'all' && strategy !== 'even') throw new AdminRefusal('invalid', 'strategy: expected all or even');
  return { strategy, vhostPattern: vhost_pattern ?? '', queuePattern: queue_pattern ?? '' };
}

export function outcomeRows(outcomes: readonly MemberOutcome[], areErrorsOnly: boolean) {
  return outcomes
    .filter(({ error }) => !areErrorsOnly || error !== '')
    .map(({ error, ...stream }) => ({ ...stream, result: error === '' ? 'ok' : `error: ${error}` }));
}
