/** The routes that publish, read and transfer messages. */
import type { Route } from '../../route.ts';
import { consumeRoutes } from './consume.ts';
import { getRoute } from './get.ts';
import { peekRoutes } from './peek.ts';
import { publishRoutes } from './publish.ts';
import { retainedRoutes } from './retained.ts';
import { transferRoutes } from './transfers.ts';

export const messageRoutes: readonly Route[] = [
  ...publishRoutes,
  getRoute,
  ...consumeRoutes,
  ...peekRoutes,
  ...retainedRoutes,
  ...transferRoutes,
];
