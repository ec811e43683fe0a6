/**
 * Answers the questions of operators about the MQTT clients of this node. Only a client's node knows that it is
 * connected, because a session without an expiry interval and a will has no record.
 */
import type { SessionId } from '../../../admin/mqtt-sessions.ts';
import type { NodeParts } from '../../../admin/node-parts.ts';
import { Slices } from '../../../base/slices.ts';
import { MqttClient } from '../connection/client.ts';
import type { ClientEvent, ClientHistory } from '../history.ts';
import { compareIds, firstOf, matchesId, type Selection } from './selection.ts';

/** Limits of one answer or question. A client id can have 64 KiB. */
const CLIENTS_MAX = 2000;
const CHARACTERS_MAX = 512 * 1024;

export interface ConnectedClient extends SessionId {
  readonly user: string;
  readonly node: string;
  readonly connection: string;
  readonly connectedAtMs: number;
}

export interface Questions {
  /** Asks for the clients that follow `after` in the order of their ids. */
  readonly list: { readonly selection: Selection; readonly after: SessionId | null; readonly countMax: number };
  readonly history: SessionId;
  /** Disconnects these clients, and ends their sessions without their wills. */
  readonly discard: { readonly ids: readonly SessionId[] };
}

export interface Answers {
  readonly list: {
    /** The number of clients in the selected vhosts, and of those that meet all criteria. */
    readonly total: number;
    readonly count: number;
    readonly clients: readonly ConnectedClient[];
  };
  readonly history: { readonly events: readonly ClientEvent[] };
  readonly discard: { readonly discarded: readonly SessionId[] };
}

export class LocalClients {
  private readonly parts: Pick<NodeParts, 'broker' | 'name'>;
  private readonly events: ClientHistory;

  constructor(parts: LocalClients['parts'], events: ClientHistory) {
    this.parts = parts;
    this.events = events;
  }

  async list({ selection, after, countMax }: Questions['list']): Promise<Answers['list']> {
    const { user, state } = selection;
    const vhosts = new Set(selection.vhosts);
    const found: MqttClient[] = [];
    let total = 0;
    for await (const batch of new Slices().batches([...this.parts.broker.connections.all()], 1000)) {
      for (const client of batch) {
        if (!isRunning(client) || !vhosts.has(client.vhost)) continue;
        total++;
        const isOfUser = user === null || client.identity.user === user;
        if (state !== 'offline' && isOfUser && matchesId(selection, client.clientId)) found.push(client);
      }
    }
    const later = after === null ? found : found.filter((client) => compareIds(client, after) > 0);
    const [first = []] = inMessages(await firstOf(later, Math.min(countMax, CLIENTS_MAX)));
    const clients = first.map(({ vhost, clientId, identity, connectedAtMs }) => ({
      vhost,
      clientId,
      user: identity.user,
      node: this.parts.name,
      connection: identity.connectionName,
      connectedAtMs,
    }));
    return { total, count: found.length, clients };
  }

  async history({ vhost, clientId }: Questions['history']): Promise<Answers['history']> {
    return { events: this.events.of(vhost, clientId) };
  }

  async discard({ ids }: Questions['discard']): Promise<Answers['discard']> {
    const { connections } = this.parts.broker;
    const wanted = Map.groupBy(ids, ({ clientId }) => clientId);
    const clients = [...connections.all()]
      .filter(isRunning)
      .filter((client) => wanted.get(client.clientId)?.some(({ vhost }) => vhost === client.vhost));
    await Promise.all(clients.map((client) => client.discard()));
    return { discarded: clients.map(({ vhost, clientId }) => ({ vhost, clientId })) };
  }
}

/** Divides a list into parts that each fit into a question or an answer. */
export function* inMessages<T extends SessionId>(list: readonly T[], countMax = CLIENTS_MAX): Generator<T[]> {
  for (let at = 0; at < list.length;) {
    const part: T[] = [];
    for (let length = 0; at < list.length && part.length < countMax && length < CHARACTERS_MAX; at++) {
      part.push(list[at]!);
      length += list[at]!.clientId.length;
    }
    yield part;
  }
}

function isRunning(client: object): client is MqttClient {
  return client instanceof MqttClient && client.connection.state === 'running';
}
