/** The route that ends the delays of a queue's retries. RabbitMQ does not have it. */
import { asUser } from '../../../../http/message-requests.ts';
import { json, type Route } from '../../../../http/route.ts';

export const retryRoute: Route = {
  method: 'POST',
  path: '/api/queues/:vhost/:queue/retry-delayed',
  tag: 'management',
  summary: 'Makes all messages that wait for a retry due now, and counts them. Needs the configure permission.',
  handle: asUser(async ({ params: { queue = '' } }, messages, actor) =>
    json({ released: await messages.retryDelayed(actor, queue) }),
  ),
};
