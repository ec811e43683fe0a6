/** The login backend `oauth2`: authentication by OAuth 2 tokens. */
import type { BuiltIn } from '../../plugin-host/built-in.ts';

export const oauth2: BuiltIn = {
  name: 'rabbitmq_auth_backend_oauth2',
  description: 'Authentication by OAuth 2 tokens',
};
