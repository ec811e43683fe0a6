/** Reads and changes the old broker through its management API, and connects to it with amqplib. Each fault is one sentence. */

import { type ChannelModel, connect } from 'amqplib';
import { definitionsText, parseDefinitions } from '../../../proto/amqp091/definitions-json.ts';
import { errorText } from '../../../proto/base/text/error-text.ts';
import { isOwnCluster } from '../../amqp091/server-properties.ts';
import { CALLER_HEADER } from '../../http/route.ts';
import { HttpClient, type HttpRequest } from '../../network/http-client.ts';
import type { ServedNode } from '../../plugin-host/built-in.ts';
import { tlsOptionsOf } from '../../plugin-host/links/tls.ts';
import { parseUri } from '../../plugin-host/links/uri.ts';
import { type Address, addressesOf, type Failover } from './failover.ts';
import { type Definitions, type Item, itemsOf } from './items.ts';
import { type Access, OWN_PREFIX, type QueueName } from './plan.ts';

const CONNECT_MS = 5000;
const LIMITS = { connectionTimeoutMs: CONNECT_MS, requestTimeoutMs: 20_000, bytesMax: 64 * 1024 * 1024 };

/** Its text is for the operator. */
export class MigrationFault extends Error {}

/** One node is not available. Another one may be. */
export class Unanswered extends MigrationFault {}

/** The port is not that of a management API, or the API lacks a plugin. */
export class UnknownRoute extends MigrationFault {}

/** The old broker has accepted our login, but not a connection to a virtual host. */
export class ClosedVhost extends MigrationFault {}

export interface SourceQueue extends QueueName {
  readonly type?: string;
  readonly exclusive?: boolean;
  readonly auto_delete?: boolean;
  readonly arguments?: Readonly<Record<string, unknown>>;
  /** The other fields are statistics, which lag by some seconds. */
  readonly state?: string;
  readonly policy?: string | null;
  readonly effective_policy_definition?: Readonly<Record<string, unknown>>;
  readonly consumers?: number;
  readonly messages?: number;
  readonly message_bytes?: number;
  readonly messages_ready?: number;
  readonly messages_unacknowledged?: number;
  readonly messages_delayed?: number;
}

export interface SourceExchange extends QueueName {
  readonly type: string;
  readonly arguments?: Readonly<Record<string, unknown>>;
  readonly messages_delayed?: number;
}

interface ListedConnection {
  /** Begins with the address and port of the client. */
  readonly name: string;
  readonly user?: string;
  readonly vhost?: string;
  readonly protocol?: string;
  readonly auth_mechanism?: string;
  readonly ssl_login_name?: string;
  readonly client_properties?: Readonly<Partial<Record<'connection_name' | 'product' | 'client_id', string>>>;
}

export type SourceConnection = Readonly<Record<'name' | 'user' | 'vhost' | 'host' | 'protocol', string>> & {
  readonly port: number;
  readonly hasCertificateLogin: boolean;
};

const QUEUE_COLUMNS = `vhost,name,type,node,exclusive,auto_delete,arguments,state,policy,effective_policy_definition,consumers,\
messages,message_bytes,messages_ready,messages_unacknowledged,messages_delayed`;

export class Source {
  readonly url: URL;
  readonly user: string;
  /** The URL without credentials. */
  readonly shown: string;
  readonly node: ServedNode;
  readonly failover: Failover;
  /** Null until the ports and nodes are known. */
  readonly targets: Access['targets'] | null;
  private readonly authorization: string;
  private readonly http: HttpClient;

  constructor(node: ServedNode, failover: Failover, access: Pick<Access, 'url'> & Partial<Access>) {
    const url = URL.parse(access.url);
    const credentials = url === null ? null : credentialsOf(url);
    if (url === null || credentials === null || !/^https?:$/.test(url.protocol) || url.search + url.hash !== '') {
      throw new MigrationFault(
        'Expected a URL such as http://USER:PASSWORD@HOST:15672, with %XX for special characters.',
      );
    }
    this.node = node;
    this.failover = failover;
    this.targets = access.targets ?? null;
    this.url = url;
    this.user = decodeURIComponent(url.username);
    this.shown = url.origin + url.pathname.replace(/(\/api)?\/?$/, '');
    this.authorization = `Basic ${Buffer.from(credentials).toString('base64')}`;
    this.http = new HttpClient(node.config.values.definitionsTls, LIMITS);
  }

  async get<Answer>(path: string): Promise<Answer> {
    return (await this.send('GET', path)) as Answer;
  }

  /** The management APIs of the nodes. */
  apis(): readonly Address[] {
    return addressesOf(this.shown, 'api', this.targets?.nodes);
  }

  /** Asks any node. */
  send(method: HttpRequest['method'], path: string, content?: object): Promise<unknown> {
    return this.failover.first(this.apis(), {
      run: (api) => this.sendTo(api, method, path, content),
      isNodeFault: (error) => error instanceof Unanswered,
      isOneAtATime: method !== 'GET',
    });
  }

  /** Connects to the AMQP port of any node. `close` ends a connection that has come too late. */
  anyAmqp<Connection>(open: (url: string) => Promise<Connection>, close: (late: Connection) => void) {
    const { amqp, nodes } = this.targets!;
    return this.failover.first(addressesOf(amqp, 'amqp', nodes), {
      run: async (url, signal) => {
        const connection = await open(url);
        if (signal.aborted) close(connection);
        else signal.addEventListener('abort', () => close(connection));
        return connection;
      },
      isNodeFault: (error) => error instanceof Unanswered || !(error instanceof MigrationFault),
    });
  }

  /** @param shown the URL of one management API */
  async sendTo(shown: string, method: HttpRequest['method'], path: string, content?: object): Promise<unknown> {
    const { user, authorization } = this;
    const headers = {
      authorization,
      connection: 'close',
      'content-type': 'application/json',
      [CALLER_HEADER]: this.node.frontEnds.context.product.clusterId(),
    };
    const request = {
      method,
      url: new URL(`${shown}/api/${path}`),
      headers,
      body: content === undefined ? null : definitionsText(content),
    };
    const { status, text } = await this.http.send(request).catch((error: Error) => {
      const remedy =
        'check the host and the port, that the plugin rabbitmq_management is enabled there, and that no node of its cluster is frozen';
      throw new Unanswered(`Cannot reach ${shown} (${errorText(error.cause ?? error)}): ${remedy}.`);
    });
    if (status === 508) throw new Unanswered(`${shown} is this cluster: the address must lead to the old broker.`);
    if ((status === 401 || status === 403) && /Not (management|administrator|monitor) user|not authorised/.test(text)) {
      throw new MigrationFault(
        `The user '${user}' needs the tag administrator on ${shown}: see rabbitmqctl set_user_tags.`,
      );
    }
    if (status === 401) {
      const limit = text.includes('localhost') ? 'may log in only from its own host' : 'or the password is wrong';
      throw new MigrationFault(`${shown} refuses the login: the user '${user}' ${limit}.`);
    }
    if (status >= 500) throw new Unanswered(`${shown} has answered /api/${path} with status ${status}: try again.`);
    if (method !== 'GET') {
      if (status < 300 || (status === 404 && method === 'DELETE')) return null;
      throw new MigrationFault(`${shown} refuses to change /api/${path}: ${text.slice(0, 500)}`);
    }
    try {
      if (status === 200) return parseDefinitions(text);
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

  /** @param vhost null for all */
  async definitions(vhost: string | null = null): Promise<Definitions> {
    if (vhost === null) return this.get('definitions');
    // RabbitMQ 4.2 fails to export a single virtual host whose name is not ASCII.
    const all = await this.get<Definitions>(/^[ -~]*$/.test(vhost) ? pathOf('definitions', vhost) : 'definitions');
    const own = <Each extends { readonly vhost?: string }>(items: readonly Each[] = []) =>
      items.filter((item) => (item.vhost ?? vhost) === vhost).map((item) => ({ ...item, vhost }));
    return { exchanges: own(all.exchanges), queues: own(all.queues), bindings: own(all.bindings) };
  }

  queues(): Promise<readonly SourceQueue[]> {
    return this.list(`queues?columns=${QUEUE_COLUMNS}`);
  }

  /** Returns the queues with the names of their policies. In the statistics, these are late or missing. */
  queuePolicies(): Promise<readonly SourceQueue[]> {
    return this.list('queues?disable_stats=true&columns=vhost,name,type,policy');
  }

  /** Unlike the list with statistics, this one is up to date. */
  async tracked(vhost: string | null = null): Promise<readonly ListedConnection[]> {
    const all = await this.list<ListedConnection>('connections?disable_stats=true');
    return all.filter((connection) => vhost === null || connection.vhost === vhost);
  }

  async connections(): Promise<readonly SourceConnection[]> {
    const columns = 'name,protocol,auth_mechanism,ssl_login_name,client_properties';
    const described = await this.list<ListedConnection>(`connections?columns=${columns}`);
    const details = new Map(described.map((connection) => [connection.name, connection]));
    return (await this.tracked()).map(({ name, user = '', vhost = '' }) => {
      const { protocol = '', auth_mechanism, ssl_login_name, client_properties: client } = details.get(name) ?? {};
      const [, host = '', port] = /^\[?(.*?)\]?:(\d+) ->/.exec(name) ?? [];
      const hasCertificateLogin = auth_mechanism === 'EXTERNAL' || (ssl_login_name ?? 'none') !== 'none';
      const shown = String(client?.connection_name ?? client?.client_id ?? client?.product ?? 'unnamed');
      return { name: shown, user, vhost, host, port: Number(port), protocol, hasCertificateLogin };
    });
  }

  /** Deletes a permission, a policy or a binding. */
  async remove({ kind, key, json }: Item): Promise<void> {
    const { vhost, name, user, exchange, source, destination, destination_type: type } = json;
    if (kind === 'bindings') {
      const path = pathOf('bindings', vhost, 'e', source, String(type)[0], destination);
      const found = (
        await this.list<NonNullable<Definitions['bindings']>[number] & { properties_key: string }>(path)
      ).find((it) => itemsOf({ bindings: [it] })[0]?.key === key);
      if (found !== undefined) await this.send('DELETE', pathOf(path, found.properties_key));
    } else if (kind === 'permissions') await this.send('DELETE', pathOf(kind, vhost, user));
    else if (kind === 'topic_permissions')
      await this.send('DELETE', pathOf('topic-permissions', vhost, user, exchange));
    else await this.send('DELETE', pathOf(kind === 'policies' ? kind : 'operator-policies', vhost, name));
  }
}

export function pathOf(start: string, ...names: readonly unknown[]): string {
  return [start, ...names.map((name) => encodeURIComponent(String(name)))].join('/');
}

function credentialsOf({ username, password }: URL): string | null {
  try {
    return username === '' ? null : `${decodeURIComponent(username)}:${decodeURIComponent(password)}`;
  } catch {
    return null; // an invalid escape
  }
}

async function connectTo({ node }: Source, amqpUrl: string, vhost: string): Promise<ChannelModel> {
  const { shown, host, port, isTls, user, password, query } = parseUri(amqpUrl);
  const hostname = host ?? '';
  const address = { protocol: isTls ? 'amqps' : 'amqp', hostname, port, username: user, password, heartbeat: 10 };
  const options = { timeout: CONNECT_MS, noDelay: true, clientProperties: { connection_name: OWN_PREFIX } };
  try {
    const tls = isTls ? await tlsOptionsOf(hostname, query, node.config.values.linkTls) : {};
    const connection = await connect({ ...address, vhost: encodeURIComponent(vhost) }, { ...tls, ...options });
    connection.on('error', () => {}); // the calls are rejected too
    if (!isOwnCluster(node.frontEnds.context.product, connection.connection.serverProperties)) return connection;
    await connection.close();
  } catch (error) {
    const text = errorText(error);
    if (text.includes('ACCESS')) throw new MigrationFault(`${shown} refuses the user '${user}' or its password.`);
    if (text.includes('ConnectionOpenOk')) {
      throw new ClosedVhost(
        `${shown} refuses the user '${user}' in '${vhost}': check its permissions and max-connections.`,
      );
    }
    throw new Unanswered(`Cannot reach the AMQP port ${shown} (${text}): open it, or name another with --amqp-url.`);
  }
  throw new Unanswered(`${shown} is this cluster: name the old broker, and its AMQP port with --amqp-url.`);
}

/** Calls `use` with a connection to a virtual host. */
export async function inVhost(source: Source, vhost: string, use: (connection: ChannelModel) => Promise<void> | void) {
  const close = (connection: ChannelModel) => connection.close().catch(() => {}); // it may be lost already
  const connection = await source.anyAmqp((url) => connectTo(source, url, vhost), close);
  try {
    await use(connection);
  } catch (error) {
    throw error instanceof MigrationFault ? error : new MigrationFault(`${source.shown}: ${errorText(error)}`);
  } finally {
    await close(connection);
  }
}
