/** Commands that search the policies, and the one that removes mirroring from them. */
import { type Fields, textsOf } from '../../admin/admin-codec.ts';
import { type CliCommand, type CommandContext, commandWith } from '../command.ts';
import { choiceOption, failCheck, printRows, type Row, readRows, vhostNames } from '../commands/command-parts.ts';
import { pass } from '../commands/health.ts';
import type { CliOptions } from '../options.ts';

const command = commandWith({ group: 'Policies' });
const COLUMNS = ['vhost', 'name', 'pattern', 'apply-to', 'definition', 'priority'];
const METHODS = [
  { list: 'ListPolicies', set: 'SetPolicy', clear: 'ClearPolicy' },
  { list: 'ListOperatorPolicies', set: 'SetOperatorPolicy', clear: 'ClearOperatorPolicy' },
];

export const policySearchCommands: readonly CliCommand[] = [
  command({
    name: 'list_policies_that_match',
    usage: '[--vhost <vhost>] [--object-type <queue | exchange>] <name>',
    summary: 'Lists the policies that match a queue or exchange; the first one applies',
    args: 1,
    check: (_args, options) => void objectType(options),
    banner: ([name], options) =>
      `Listing policies that match ${objectType(options)} '${name}' in vhost '${options.vhost}' ...`,
    run: async (context) => {
      const { vhost } = context.options;
      const isExchange = objectType(context.options) === 'exchange';
      const reply = await context.link.call('MatchingPolicies', { vhost, name: context.args[0], isExchange });
      const policies = await readRows(context, 'ListPolicies', { vhost });
      const rows = textsOf(reply, 'names').flatMap((found) => policies.filter((policy) => policy['name'] === found));
      printRows(context, COLUMNS, rows);
    },
  }),
  command({
    name: 'list_policies_with_classic_queue_mirroring',
    summary: 'Lists the policies of all virtual hosts that set ha-mode',
    banner: () => 'Listing policies with classic queue mirroring ...',
    run: async (context) => printRows(context, COLUMNS, await mirroring(context, 'ListPolicies')),
  }),
  command({
    name: 'list_operator_policies_with_classic_queue_mirroring',
    summary: 'Lists the operator policies of all virtual hosts that set ha-mode',
    banner: () => 'Listing operator policies with classic queue mirroring ...',
    run: async (context) => printRows(context, COLUMNS, await mirroring(context, 'ListOperatorPolicies')),
  }),
  command({
    name: 'check_if_cluster_has_classic_queue_mirroring_policy',
    summary: 'Health check that fails if a policy or operator policy sets ha-mode',
    banner: () => 'Checking if cluster has any classic queue mirroring policy ...',
    run: async (context) => {
      const policies = (await Promise.all(METHODS.map(({ list }) => mirroring(context, list)))).flat();
      const lines = policies.map(({ name }) => `Policy ${name} enables classic queue mirroring`);
      if (lines.length > 0) failCheck(context, lines, { policies });
      pass(context, 'Cluster reported no policies that enable classic queue mirroring', {});
    },
  }),
  command({
    name: 'remove_classic_queue_mirroring_from_policies',
    summary:
      'Removes the ha- keys from all policies, and policies without other keys. Classic queues lose their mirrors',
    banner: () => 'Will remove keys that enable classic queue mirroring from all regular and operator policies',
    run: removeMirroring,
  }),
];

function objectType(options: CliOptions): string {
  return choiceOption(options, 'objectType', ['queue', 'exchange']);
}

async function mirroring(context: CommandContext, method: string): Promise<readonly Row[]> {
  const rows: Row[] = [];
  for (const vhost of await vhostNames(context)) rows.push(...(await readRows(context, method, { vhost })));
  return rows.filter((row) => 'ha-mode' in definitionOf(row));
}

function definitionOf({ definition }: Row): Fields {
  return JSON.parse(String(definition));
}

async function removeMirroring(context: CommandContext): Promise<void> {
  for (const { list, set, clear } of METHODS) {
    for (const row of await mirroring(context, list)) {
      const kept = Object.entries(definitionOf(row)).filter(([key]) => !key.startsWith('ha-'));
      const definition = JSON.stringify(Object.fromEntries(kept));
      await context.link.call(kept.length === 0 ? clear : set, { ...row, applyTo: row['apply-to'], definition });
    }
  }
}
