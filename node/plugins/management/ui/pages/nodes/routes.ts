/** The pages of nodes, the cluster and the log. */
import { type PageRoute, route } from '../../app/route.ts';
import { ClusterPage } from './cluster-page.tsx';
import { LogPage } from './log-page.tsx';
import { NodePage } from './node-page.tsx';

export const nodeRoutes: readonly PageRoute[] = [
  route('/nodes/:name', NodePage, { section: 'Overview', title: 'Node', tag: 'monitoring' }),
  route('/cluster-name', ClusterPage, { section: 'Admin', title: 'Cluster', tag: 'monitoring' }),
  route('/log', LogPage, { section: 'Admin', title: 'Log', tag: 'administrator' }),
];
