/** The address of the message browser. */
import { type PageRoute, route } from '../../app/route.ts';
import { MessagesPage } from './messages-page.tsx';

export const messageRoutes: readonly PageRoute[] = [
  route('/queues/:vhost/:queue/messages', MessagesPage, { section: 'Queues', title: 'Messages' }),
];
