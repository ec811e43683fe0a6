/** Commands for virtual hosts. A virtual host has no process of its own, so it runs whenever the broker does. */
import { type Fields, numberOf, textsOf } from '../../admin/admin-codec.ts';
import { NodeRefusal } from '../admin-link.ts';
import { type CliCommand, type CommandContext, commandWith } from '../command.ts';
import { MONITORING, vhostNames } from '../commands/command-parts.ts';
import { pass } from '../commands/health.ts';
import { printPreview } from '../declared-commands.ts';

const command = commandWith({ group: 'Virtual hosts' });

export const vhostCommands: readonly CliCommand[] = [
  command({
    name: 'set_vhost_tags',
    usage: '<vhost> [<tag> ...]',
    summary: 'Replaces the tags of a virtual host',
    args: [1, Number.POSITIVE_INFINITY],
    banner: ([name, ...tags]) => `Setting tags for virtual host "${name}" to [${tags.join(', ')}] ...`,
    run: ({ link, args: [name, ...tags] }) => link.call('UpdateVhost', { name, tags: tags.join() }),
  }),
  command({
    name: 'set_permissions_globally',
    group: 'Access Control',
    usage: '<username> <conf> <write> <read> [--dry-run]',
    summary: 'Sets the permissions of a user in all existing virtual hosts',
    args: 4,
    banner: ([user], { own }) =>
      own['dryRun'] === true ? null : `Setting permissions for user "${user}" in all virtual hosts ...`,
    run: async (context) => {
      const [user, configure, write, read] = context.args;
      const requests = (await vhostNames(context)).map((vhost) => ({ vhost, user, configure, write, read }));
      if (context.options.own['dryRun'] === true) return previewInEach(context, requests);
      for (const request of requests) await context.link.call('SetPermissions', request);
    },
  }),
  command({
    name: 'check_virtual_hosts',
    group: MONITORING,
    summary: 'Health check that passes if the broker runs, because its virtual hosts cannot stop separately',
    banner: (_args, _options, nodeName) => `Checking if all vhosts are running on node ${nodeName} ...`,
    run: async (context) => pass(context, `Node ${context.nodeName} reported all vhosts as running`, {}),
  }),
  command({
    name: 'restart_vhost',
    usage: '[--vhost <vhost>]',
    summary: 'Checks that a virtual host exists; it never needs a restart',
    banner: (_args, options, nodeName) => `Trying to restart vhost '${options.vhost}' on node '${nodeName}' ...`,
    run: async (context) => {
      const { vhost } = context.options;
      if (!(await vhostNames(context)).includes(vhost))
        throw new NodeRefusal('no-vhost', `Virtual host '${vhost}' does not exist`);
      pass(context, `Virtual host '${vhost}' is already running on node '${context.nodeName}'`, {});
    },
  }),
  command({
    name: 'reconcile_vhosts',
    summary: 'Changes nothing: every running node has all virtual hosts',
    banner: () => 'Will try to initiate virtual host reconciliation on all reachable cluster nodes...',
    run: async (context) => pass(context, 'Every running node has all virtual hosts', {}),
  }),
];

/** Prints the previews of `set_permissions` in several virtual hosts as one. */
async function previewInEach(context: CommandContext, requests: readonly Fields[]): Promise<void> {
  const all = { changes: [] as string[], effects: [] as string[], changeCount: 0 };
  for (const request of requests) {
    const reply = await context.link.call('PreviewSetPermissions', request);
    for (const list of ['changes', 'effects'] as const)
      all[list].push(...textsOf(reply, list).map((line) => `vhost "${request['vhost']}": ${line}`));
    all.changeCount += numberOf(reply, 'changeCount');
  }
  printPreview(context, all);
}
