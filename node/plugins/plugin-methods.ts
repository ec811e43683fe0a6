/** The methods of the admin service for plugins. They also work while the broker is stopped. */
import { textOf, textsOf } from '../admin/admin-codec.ts';
import type { AdminMethod } from '../admin/admin-service.ts';
import { AdminRefusal } from '../admin/operations.ts';
import { PLUGIN_ACTIONS } from './plugins.ts';

export const pluginMethods: Readonly<Record<string, AdminMethod>> = {
  ListPlugins: {
    kind: 'unary',
    isChange: false,
    handle: ({ process: { plugins, appState } }) => ({
      configured: plugins.configured(),
      enabled: plugins.enabled(),
      file: plugins.file ?? '',
      isRunning: appState === 'running',
    }),
  },
  ChangePlugins: {
    kind: 'unary',
    isChange: true,
    handle: async ({ process }, request) => {
      const action = PLUGIN_ACTIONS.find((known) => known === textOf(request, 'action'));
      if (action === undefined) throw new AdminRefusal('invalid', `action: expected ${PLUGIN_ACTIONS.join(', ')}`);
      await process.plugins.change(action, textsOf(request, 'names'));
      return {};
    },
  },
};
