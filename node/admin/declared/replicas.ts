/** Operations on replicated queues that RabbitMQ does not have. */
import { type CoreOperation, change, VHOST } from './declaration.ts';

export const dismissMessageLoss: CoreOperation = change({
  name: 'dismiss_message_loss',
  group: 'Replication',
  summary: 'Removes the finding that a promotion may have lost messages, and lists the queues that had it',
  fields: { vhost: VHOST, queue: { type: 'string', summary: 'By default, all queues of the virtual host' } },
  run: async ({ vhost, queue }, { replicas }) => (await replicas.dismissLoss(vhost, queue)).map((name) => ({ name })),
});
