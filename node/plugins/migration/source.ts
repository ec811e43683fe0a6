/** Reads the old broker through its management API, and counts its queues with amqplib. Each fault is one sentence. */
import { type ChannelModel, connect } from 'amqplib';
import { errorText } from '../../../proto/base/error-text.ts';
import { HttpClient } from '../../access/backends/http-client.ts';
import type { TlsClientOptions } from '../../config/settings/tls-client.ts';
import { tlsOptionsOf } from '../../plugin-host/links/tls.ts';
import { parseUri } from '../../plugin-host/links/uri.ts';
import { keyOf, OWN_PREFIX, type QueueName, textOf } from './plan.ts';

const CONNECT_MS = 5000;
const LIMITS = { connectionTimeoutMs: CONNECT_MS, requestTimeoutMs: 20_000, bytesMax: 64 * 1024 * 1024 };

/** Its text is for the operator. */
export class MigrationFault extends Error {}

/** The port is not that of a management API, or the API lacks a plugin. */
export class UnknownRoute extends MigrationFault {}

export interface SourceQueue extends QueueName {
  readonly type?: string;
  readonly exclusive?: boolean;
  readonly auto_delete?: boolean;
  readonly arguments?: Readonly<Record<string, unknown>>;
  readonly effective_policy_definition?: Readonly<Record<string, unknown>>;
  readonly exclusive_consumer_tag?: string | null;
  readonly messages?: number;
  readonly message_stats?: { readonly get?: number; readonly get_no_ack?: number };
}

export interface SourceExchange extends QueueName {
  readonly type: string;
  readonly messages_delayed?: number;
}

export type Application = {
  readonly name: string;
  readonly user: string;
  readonly vhost: string;
  readonly host: string;
  readonly protocol: string;
  readonly connections: number;
};

export interface ListedConnection {
  readonly user?: string;
  readonly vhost?: string;
  readonly peer_host?: string;
  readonly protocol?: string;
  readonly client_properties?: { readonly connection_name?: string; readonly product?: string };
}

export function applicationsOf(connections: readonly ListedConnection[]): readonly Application[] {
  const all = new Map<string, Application>();
  for (const { user = '', vhost = '', peer_host: host = '', protocol = '', client_properties: client } of connections) {
    const name = String(client?.connection_name ?? client?.product ?? 'unnamed').slice(0, 100);
    const key = JSON.stringify([name, user, vhost, host, protocol]);
    all.set(key, {
      name,
      user,
      vhost,
      host: String(host),
      protocol,
      connections: (all.get(key)?.connections ?? 0) + 1,
    });
  }
  return [...all.values()];
}

export class Source {
  readonly url: URL;
  readonly user: string;
  /** The URL without credentials. */
  readonly shown: string;
  private readonly authorization: string;
  private readonly http: HttpClient;

  constructor(text: string, tls: TlsClientOptions) {
    const url = URL.parse(text);
    const credentials = url === null ? null : credentialsOf(url);
    if (url === null || credentials === null || !/^https?:$/.test(url.protocol) || url.search + url.hash !== '') {
      throw new MigrationFault(
        'Expected a URL such as http://USER:PASSWORD@HOST:15672, with %XX for special characters.',
      );
    }
    this.url = url;
    this.user = decodeURIComponent(url.username);
    this.shown = url.origin + url.pathname.replace(/(\/api)?\/?$/, '');
    this.authorization = `Basic ${Buffer.from(credentials).toString('base64')}`;
    this.http = new HttpClient(tls, LIMITS);
  }

  async get<Answer>(path: string): Promise<Answer> {
    const { shown, user, authorization } = this;
    const request = { url: new URL(`${shown}/api/${path}`), headers: { authorization, connection: 'close' } };
    const { status, text } = await this.http.send({ method: 'GET', body: null, ...request }).catch((error: Error) => {
      const remedy = 'check the host and the port, and that the plugin rabbitmq_management is enabled there';
      throw new MigrationFault(`Cannot reach ${shown} (${errorText(error.cause ?? error)}): ${remedy}.`);
    });
    if ((status === 401 || status === 403) && /Not (management|administrator|monitor) user/.test(text)) {
      throw new MigrationFault(
        `The user '${user}' needs the tag administrator on ${shown}: see rabbitmqctl set_user_tags.`,
      );
    }
    if (status === 401) {
      const limit = text.includes('localhost') ? 'may log in only from its own host' : 'or the password is wrong';
      throw new MigrationFault(`${shown} refuses the login: the user '${user}' ${limit}.`);
    }
    if (status >= 500) throw new MigrationFault(`${shown} has answered /api/${path} with status ${status}: try again.`);
    try {
      if (status === 200) return JSON.parse(text);
    } catch {
      // The same mistake as another status.
    }
    throw new UnknownRoute(`${shown} is not a management API: expected the port of the plugin rabbitmq_management.`);
  }

  async list<Item>(path: string): Promise<readonly Item[]> {
    const items = await this.get<unknown>(path);
    if (Array.isArray(items)) return items;
    throw new MigrationFault(`${this.shown} has answered /api/${path} with something that is not a list.`);
  }

  async connections(): Promise<{ readonly ownCount: number; readonly applications: readonly Application[] }> {
    const all = await this.list<ListedConnection>(
      'connections?columns=user,vhost,peer_host,protocol,client_properties',
    );
    // A broker without statistics lists no names.
    const others = all.filter(({ user, client_properties: client }) =>
      client === undefined ? user !== this.user : !String(client.connection_name).startsWith(OWN_PREFIX),
    );
    return { ownCount: all.length - others.length, applications: applicationsOf(others) };
  }
}

function credentialsOf({ username, password }: URL): string | null {
  try {
    return username === '' ? null : `${decodeURIComponent(username)}:${decodeURIComponent(password)}`;
  } catch {
    return null; // an invalid escape
  }
}

/** Calls `use` with a connection to each virtual host of the objects. */
export async function inVhosts<Item extends QueueName>(
  amqpUrl: string,
  objects: readonly Item[],
  use: (connection: ChannelModel, objects: readonly Item[]) => Promise<void> | void,
): Promise<void> {
  const { shown, host, port, isTls, user, password, query } = parseUri(amqpUrl);
  const hostname = host ?? '';
  for (const vhost of new Set(objects.map((each) => each.vhost))) {
    const address = { protocol: isTls ? 'amqps' : 'amqp', hostname, port, username: user, password, heartbeat: 10 };
    const options = { timeout: CONNECT_MS, noDelay: true, clientProperties: { connection_name: OWN_PREFIX } };
    let connection: ChannelModel;
    try {
      const tls = isTls ? await tlsOptionsOf(hostname, query) : {};
      connection = await connect({ ...address, vhost: encodeURIComponent(vhost) }, { ...tls, ...options });
    } catch (error) {
      const text = errorText(error);
      if (text.includes('ACCESS')) throw new MigrationFault(`${shown} refuses the user '${user}' or its password.`);
      if (text.includes('ConnectionOpenOk')) throw lacksPermissions(user, vhost);
      throw new MigrationFault(
        `Cannot reach the AMQP port ${shown} (${text}): open it, or name another with --amqp-url.`,
      );
    }
    connection.on('error', () => {}); // the calls are rejected too
    try {
      await use(
        connection,
        objects.filter((each) => each.vhost === vhost),
      );
    } catch (error) {
      throw error instanceof MigrationFault ? error : new MigrationFault(`${shown}: ${errorText(error)}`);
    } finally {
      await connection.close().catch(() => {}); // it may be lost already
    }
  }
}

export function lacksPermissions(user: string, vhost: string): MigrationFault {
  const remedy = `rabbitmqctl set_permissions -p '${vhost}' '${user}' '.*' '.*' '.*'`;
  return new MigrationFault(
    `The user '${user}' lacks permissions in '${vhost}' on the old broker: run ${remedy} there.`,
  );
}

export async function channelOf(connection: ChannelModel) {
  return (await connection.createChannel()).on('error', () => {}); // the calls are rejected too
}

/** Returns the ready messages by `keyOf`. The management API would lag by some seconds. */
export async function countReady(amqpUrl: string, queues: readonly QueueName[]): Promise<ReadonlyMap<string, number>> {
  const counts = new Map<string, number>();
  await inVhosts(amqpUrl, queues, async (connection, own) => {
    let channel = await channelOf(connection);
    for (const queue of own) {
      try {
        counts.set(keyOf(queue), (await channel.checkQueue(queue.name)).messageCount);
      } catch (error) {
        if (!errorText(error).includes('no queue')) {
          throw new MigrationFault(`The queue ${textOf(queue)} of the old broker does not answer: ${errorText(error)}`);
        }
        channel = await channelOf(connection);
      }
    }
  });
  return counts;
}
