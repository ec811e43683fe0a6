/**
 * Reads the facts for `upgrade check` from a running cluster. It uses only methods and columns that the previous release has,
 * and none that changes something.
 */
import { bytesOf, flagOf, messagesOf, textField, textsOf } from '../../../admin/admin-codec.ts';
import type { CommandContext } from '../../../cli/command.ts';
import { type Row, readRows } from '../../../cli/commands/command-parts.ts';
import type { Definitions } from '../items.ts';
import type { SourceExchange, SourceQueue } from '../source.ts';

export interface Member {
  readonly name: string;
  /** Null if the member is down or has not answered. */
  readonly version: string | null;
  readonly isDrained: boolean;
  readonly alarms: readonly string[];
}

export interface ListedQueue extends SourceQueue {
  readonly durable: boolean;
  /** Null for a queue that only its node knows. */
  readonly replicas: readonly { readonly in_sync: boolean }[] | null;
}

export interface ListedExchange extends SourceExchange {
  readonly policy?: string | null;
}

export type Binding = NonNullable<Definitions['bindings']>[number];

export interface Parameter extends Readonly<Record<'vhost' | 'name' | 'component', string>> {
  readonly value: Readonly<Record<string, unknown>>;
}

/** The definitions of a cluster, with the temporary objects and the state of the queues. */
export interface Objects extends Definitions {
  readonly queues: readonly ListedQueue[];
  readonly exchanges: readonly ListedExchange[];
  readonly bindings: readonly Binding[];
  readonly parameters: readonly Parameter[];
}

/** The values of the settings that the asked node has in its configuration, as text. */
export type Settings = ReadonlyMap<string, string>;

const QUEUE_COLUMNS = [
  ...['name', 'type', 'durable', 'exclusive', 'arguments', 'policy', 'effective_policy_definition'],
  ...['state', 'replicas'],
];

export async function readMembers({ link }: CommandContext) {
  const status = await link.call('ClusterStatus', {});
  const members = messagesOf(status, 'members').map((member): Member => {
    const report = (member['report'] ?? {}) as Row; // a message is an object of fields
    return {
      name: textField(member, 'name'),
      version: textField(report, 'warrenVersion') || null,
      isDrained: flagOf(member, 'isDrained'),
      alarms: textsOf(report, 'alarms'),
    };
  });
  const disabled = messagesOf(status, 'featureFlags').filter((flag) => !flagOf(flag, 'isEnabled'));
  return { members, disabledFlags: disabled.map((flag) => textField(flag, 'name')) };
}

export async function readSettings(context: CommandContext): Promise<Settings> {
  const configured = (await readRows(context, 'ListSettings', {})).filter(({ source }) => source !== 'default');
  return new Map(configured.map(({ setting, value }) => [String(setting), String(value)]));
}

export async function readObjects(context: CommandContext): Promise<Objects> {
  const parts = await Array.fromAsync(context.link.stream('ExportDefinitions', {}), (part) => bytesOf(part, 'json'));
  const exported: Objects = JSON.parse(Buffer.concat(parts).toString('utf8'));
  const inAllVhosts = async <Item>(method: string, columns: readonly string[]): Promise<readonly Item[]> => {
    const lists: (readonly object[])[] = [];
    for (const { name: vhost } of exported.vhosts ?? []) {
      lists.push((await readRows(context, method, { vhost, columns })).map((row) => ({ ...row, vhost })));
    }
    return lists.flat() as Item[]; // the columns have the names of the fields
  };
  const bindingColumns = ['source_name', 'destination_name', 'destination_kind', 'routing_key'] as const;
  const bindings = await inAllVhosts<Record<'vhost' | (typeof bindingColumns)[number], string>>(
    'ListBindings',
    bindingColumns,
  );
  return {
    ...exported,
    queues: await inAllVhosts('ListQueues', QUEUE_COLUMNS),
    exchanges: await inAllVhosts('ListExchanges', ['name', 'type', 'arguments', 'policy']),
    bindings: bindings.map((row) => ({
      vhost: row.vhost,
      source: row.source_name,
      destination: row.destination_name,
      destination_type: row.destination_kind,
      routing_key: row.routing_key,
    })),
  };
}
