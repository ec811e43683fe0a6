/** The login backend `oauth2`: authentication by OAuth 2 tokens. */

import type { BuiltIn } from '../../plugin-host/built-in.ts';
import { settings } from './settings.ts';

// For the login of the web UI.
export { providerOf } from './providers.ts';
export { oauth2Settings } from './settings.ts';

export const oauth2: BuiltIn = {
  name: 'rabbitmq_auth_backend_oauth2',
  description: 'Authentication by OAuth 2 tokens',
  settings,
};
