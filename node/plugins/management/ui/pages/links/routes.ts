/** The pages of shovels and federation, at RabbitMQ's addresses, and the page of a migration. */
import { type PageRoute, route } from '../../app/route.ts';
import { FEDERATION, SHOVELS } from './kinds.tsx';
import { MigrationPage } from './migration.tsx';
import { parameterPage, parametersPage } from './parameters.tsx';
import { statusPage } from './status.tsx';
import './links.css';

const section = 'Admin';
const tag = 'policymaker';

export const linkRoutes: readonly PageRoute[] = [
  route('/shovels', statusPage(SHOVELS), { section, title: SHOVELS.title, tag: 'monitoring' }),
  route('/dynamic-shovels', parametersPage(SHOVELS), { section, title: SHOVELS.parametersTitle, tag }),
  route('/dynamic-shovels/:vhost/:name', parameterPage(SHOVELS), { section, title: 'Shovel', tag }),
  route('/federation', statusPage(FEDERATION), { section, title: FEDERATION.title, tag: 'monitoring' }),
  route('/federation-upstreams', parametersPage(FEDERATION), { section, title: FEDERATION.parametersTitle, tag }),
  route('/federation-upstreams/:vhost/:name', parameterPage(FEDERATION), { section, title: 'Upstream', tag }),
  route('/migration', MigrationPage, { section, title: 'Migration', tag: 'administrator' }),
];
