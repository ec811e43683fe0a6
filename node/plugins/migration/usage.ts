/** Finds the applications and messages that each broker has. */
import type { Cell, TableKind } from '../../admin/table.ts';
import type { ServedNode } from '../../plugin-host/built-in.ts';
import { type QueueName, RELAYED } from './plan.ts';
import type { RelayedClient, Relays } from './relays.ts';
import { MigrationFault } from './source.ts';

export type Client = Readonly<Record<'name' | 'user' | 'vhost' | 'host' | 'protocol', string>> & {
  /** Why its login or permissions would fail on Warren. */
  readonly problem: string | null;
};

export type Application = Client & { readonly connections: number };

export type Waiting = QueueName & { readonly messages: number };

type Connection = Pick<RelayedClient, 'vhost' | 'user' | 'port'>;

export function applicationsOf(clients: readonly Client[]): readonly Application[] {
  const all = new Map<string, Application>();
  for (const { name, user, vhost, host, protocol, problem } of clients) {
    const client = { name: name.slice(0, 100), user, vhost, host, protocol, problem };
    const key = JSON.stringify(client);
    all.set(key, { ...client, connections: (all.get(key)?.connections ?? 0) + 1 });
  }
  return [...all.values()];
}

/**
 * Returns the connections of the old broker that are not `known`. Address translation can change a port, so a known
 * connection without a match stands for any other one of its user, unless `isExact`.
 */
export function others<Listed extends Connection>(
  listed: readonly Listed[],
  known: readonly Connection[],
  isExact = false,
): readonly Listed[] {
  const withPort = ({ vhost, user, port }: Connection) => JSON.stringify([vhost, user, port]);
  const withoutPort = ({ vhost, user }: Connection) => JSON.stringify([vhost, user]);
  const unknown = unmatched(listed, known, withPort);
  return isExact ? unknown : unmatched(unknown, unmatched(known, listed, withPort), withoutPort);
}

/** Returns the connections without a partner that has the same key. Each partner counts once. */
function unmatched<Each extends Connection>(
  connections: readonly Each[],
  partners: readonly Connection[],
  keyOf: (connection: Connection) => string,
): readonly Each[] {
  const counts = new Map<string, number>();
  for (const key of partners.map(keyOf)) counts.set(key, (counts.get(key) ?? 0) + 1);
  const left: Each[] = [];
  for (const connection of connections) {
    const count = counts.get(keyOf(connection)) ?? 0;
    if (count === 0) left.push(connection);
    else counts.set(keyOf(connection), count - 1);
  }
  return left;
}

/** Omits the clients of nodes that do not answer. */
export async function relayedClients(node: ServedNode, relays: Relays): Promise<readonly RelayedClient[]> {
  const peers = [...node.metadata.view.rows('nodes')].filter(({ nodeId }) => nodeId !== node.nodeId);
  const answers = await Promise.all(peers.map(({ nodeId }) => node.questions?.ask(nodeId, { about: RELAYED })));
  return [...relays.list(), ...answers.flatMap((answer) => (answer?.['clients'] ?? []) as RelayedClient[])];
}

/** Returns the clients that Warren serves, without tasks. */
export async function clientsOfWarren(node: ServedNode, vhost: string): Promise<readonly Client[]> {
  const { rows } = await listed(node, 'connections', '', ['peer_host', 'user', 'vhost']);
  return rows
    .filter(([host, , own]) => host !== 'task' && own === vhost)
    .map(([host, user]) => ({ name: 'unnamed', user: `${user}`, vhost, host: `${host}`, protocol: '', problem: null }));
}

/** Returns the queues that have messages, without streams. @throws MigrationFault if one cannot be counted */
export async function messagesOnWarren(node: ServedNode, vhost: string): Promise<readonly Waiting[]> {
  const { rows, notes } = await listed(node, 'queues', vhost, ['name', 'messages', 'type']);
  const queues = rows.map(([name, messages, type]) => {
    if (typeof messages !== 'number') throw new MigrationFault(`The queue '${name}' is down: start its node.`);
    return { vhost, name: String(name), messages: type === 'stream' ? 0 : messages };
  });
  if (notes.length > 0) throw new MigrationFault(`Warren cannot count its messages: ${notes.join(' ')}`);
  return queues.filter(({ messages }) => messages > 0);
}

export async function listed(node: ServedNode, kind: TableKind, owner: string, columns: readonly string[]) {
  const table = node.operations.tables.list(kind, owner, columns, 'all');
  const rows: (readonly Cell[])[] = [];
  for await (const row of table.rows) rows.push(row);
  return { rows, notes: table.notes };
}
