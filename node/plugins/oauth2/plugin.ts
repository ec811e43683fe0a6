/** The login backend `oauth2`: authentication by OAuth 2 tokens. */
import { change, type Texts } from '../../admin/method-kinds.ts';
import type { BuiltIn } from '../../plugin-host/built-in.ts';
import { settings } from './settings.ts';

// For the login of the web UI.
export { providerOf } from './providers.ts';
export { oauth2Settings } from './settings.ts';

export const oauth2: BuiltIn = {
  name: 'rabbitmq_auth_backend_oauth2',
  description: 'Authentication by OAuth 2 tokens',
  config: settings,
  backends: { oauth2: async (context) => (await import('./oauth2.ts')).createOauth2(context) },
  commands: async () => (await import('./commands.ts')).signingKeyCommands,
  serve({ access }, host) {
    host.methods({
      AddSigningKey: change(async (_operations, { id, pemOrJson }: Texts<'id' | 'pemOrJson'>) =>
        (await import('./methods.ts')).addSigningKey(access, id, pemOrJson),
      ),
    });
  },
};
