/** The addresses of the list of queues and of a queue. */
import { type PageRoute, route } from '../../app/route.ts';
import { QueuePage } from './queue-page.tsx';
import { QueuesPage } from './queues-page.tsx';

export const queueRoutes: readonly PageRoute[] = [
  route('/queues', QueuesPage, { section: 'Queues', title: 'Queues' }),
  route('/queues/:vhost/:name', QueuePage, { section: 'Queues', title: 'Queue' }),
];
