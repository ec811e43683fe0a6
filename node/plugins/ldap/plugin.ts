/** The login backend `ldap`: authentication by LDAP. */

import type { BuiltIn } from '../../plugin-host/built-in.ts';
import { settings } from './settings.ts';

export const ldap: BuiltIn = {
  name: 'rabbitmq_auth_backend_ldap',
  description: 'Authentication by LDAP',
  config: settings,
  backends: { ldap: async (context) => (await import('./ldap.ts')).createLdap(context) },
};
