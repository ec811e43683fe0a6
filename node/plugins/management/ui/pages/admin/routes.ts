/** The pages of the Admin section, at RabbitMQ's addresses and in its order. */
import { type PageRoute, route } from '../../app/route.ts';
import { DefinitionsPage } from './definitions.tsx';
import { DeprecatedFeaturesPage, FeatureFlagsPage } from './features.tsx';
import { LimitsPage } from './limits.tsx';
import { OperatorPolicyPage, PoliciesPage, PolicyPage } from './policies.tsx';
import { UserPage, UsersPage } from './users.tsx';
import { VhostPage, VhostsPage } from './vhosts.tsx';
import './admin.css';

const section = 'Admin';
const tag = 'administrator';

export const adminRoutes: readonly PageRoute[] = [
  route('/users', UsersPage, { section, title: 'Users', tag }),
  route('/users/:name', UserPage, { section, title: 'User', tag }),
  route('/vhosts', VhostsPage, { section, title: 'Virtual hosts', tag }),
  route('/vhosts/:name', VhostPage, { section, title: 'Virtual host', tag }),
  route('/feature-flags', FeatureFlagsPage, { section, title: 'Feature flags', tag }),
  route('/deprecated-features', DeprecatedFeaturesPage, { section, title: 'Deprecated features', tag }),
  route('/policies', PoliciesPage, { section, title: 'Policies' }),
  route('/policies/:vhost/:name', PolicyPage, { section, title: 'Policy' }),
  route('/operator-policies/:vhost/:name', OperatorPolicyPage, { section, title: 'Operator policy' }),
  route('/limits', LimitsPage, { section, title: 'Limits' }),
  route('/definitions', DefinitionsPage, { section, title: 'Definitions', tag }),
];
