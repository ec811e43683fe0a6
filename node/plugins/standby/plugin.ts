/**
 * A standby site: a second cluster that keeps a current backup of this one, and can take over. Without the setting
 * `standby.other_site`, a node loads no further code, and only obeys the stored role of its cluster.
 *
 *   source/   the rounds on the first site
 *   copy/     the copy on the standby
 *   site/     the link between the sites, their roles, and the steps of the commands
 */
import { siteOf } from '../../../cluster/metadata/site.ts';
import { AdminRefusal } from '../../base/admin-refusal.ts';
import { Refusal } from '../../broker/base/refusal.ts';
import type { BuiltIn } from '../../plugin-host/built-in.ts';
import { settings, standbySettings } from './settings.ts';
import type { Standby } from './site/standby.ts';

export const standby: BuiltIn = {
  name: 'warren-standby',
  config: settings,
  commands: async () => [(await import('./commands.ts')).standbyCommand],
  async serve(node, host) {
    const { broker, metadata } = node;
    const own = node.config.read(standbySettings);
    const started =
      own.otherSite.length === 0 ? null : await (await import('./site/standby.ts')).Standby.start(node, host, own);
    const configured = (): Standby => {
      if (started !== null) return started;
      throw new AdminRefusal(
        'invalid',
        'this node knows no other site: set standby.other_site.1 and standby.cookie_file',
      );
    };
    const { sessionRefusal } = broker;
    broker.sessionRefusal = (identity) => {
      const role = started?.site.role ?? siteOf(metadata.view).role;
      if (role === 'active') return sessionRefusal(identity);
      return new Refusal('unavailable', `this site serves no clients, because its role is '${role}'`);
    };
    host.operation({
      name: 'standby_step',
      summary: 'Begins a step of `warrenctl standby`',
      tag: 'administrator',
      isChange: true,
      fields: {
        step: {
          type: 'string',
          isRequired: true,
          isAudited: true,
          summary: 'follow, switch, take_over, retire or empty',
        },
        accept_loss: { type: 'boolean', isAudited: true, summary: 'Goes on although messages would be lost' },
      },
      run: ({ step, accept_loss: acceptsLoss }) => configured().steps.run(step, acceptsLoss),
    });
    host.operation({
      name: 'standby_status',
      summary: 'Returns the role of this site and the lag of the standby, or null if the node knows no other site',
      tag: 'monitoring',
      isChange: false,
      run: () => started?.status() ?? null,
    });
    host.methods({
      ExportCopy: { kind: 'download', handle: async () => configured().keeper.export() },
      ExportUnsent: { kind: 'download', handle: async () => configured().steps.exportUnsent() },
    });
  },
};
