/** The backends by their name in the configuration. Their code is loaded when they are configured. */
import type { BackendName } from '../../config/settings/auth.ts';
import type { Backend, BackendContext } from './backend.ts';
import { InternalBackend } from './internal.ts';

/** @throws Error for settings that are missing or contradict each other */
export const backendsByName: Readonly<Record<BackendName, (context: BackendContext) => Backend | Promise<Backend>>> = {
  internal: (context) => new InternalBackend(context),
  http: async (context) => new (await import('../../plugins/http-auth/backend.ts')).HttpBackend(context),
  ldap: async (context) => (await import('../../plugins/ldap/ldap.ts')).createLdap(context),
  oauth2: async (context) => (await import('../../plugins/oauth2/oauth2.ts')).createOauth2(context),
  cache: async (context) => (await import('./cache.ts')).createCache(context),
};
