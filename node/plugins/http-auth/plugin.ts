/** The login backend `http`: authentication by an HTTP server. */

import type { BuiltIn } from '../../plugin-host/built-in.ts';
import { settings } from './settings.ts';

export const httpAuth: BuiltIn = {
  name: 'rabbitmq_auth_backend_http',
  description: 'Authentication by an HTTP server',
  config: settings,
  backends: { http: async (context) => new (await import('./backend.ts')).HttpBackend(context) },
};
