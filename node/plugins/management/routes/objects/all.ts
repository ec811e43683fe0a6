/** The routes for the objects that clients create and use. */
import type { Route } from '../../../../http/route.ts';
import { bindingRoutes } from './bindings.ts';
import { clientRoutes } from './clients.ts';
import { exchangeRoutes } from './exchanges.ts';
import { queueRoutes } from './queues.ts';
import { replicaRoutes } from './replicas.ts';

export const objectRoutes: readonly Route[] = [
  ...queueRoutes,
  ...replicaRoutes,
  ...exchangeRoutes,
  ...bindingRoutes,
  ...clientRoutes,
];
