/** Operations on replicated queues that RabbitMQ does not have. */
import { type CoreOperation, change, question, VHOST } from './declaration.ts';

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
