/** The routes of the management API. Each resource has its own file. */
import type { Route } from '../route.ts';
import { authRoutes } from './auth.ts';
import { clusterRoutes } from './cluster.ts';
import { healthRoutes } from './health.ts';
import { nodeRoutes } from './nodes.ts';
import { overviewRoutes } from './overview.ts';
import { userRoutes } from './users.ts';

export const apiRoutes: readonly Route[] = [
  ...overviewRoutes,
  ...authRoutes,
  ...clusterRoutes,
  ...nodeRoutes,
  ...healthRoutes,
  ...userRoutes,
];
