/** Opens the connections of tasks to brokers, and tells tasks of changed bindings. It is loaded for the first such task. */
import { type Change, rowKey } from '../../../cluster/metadata/definitions.ts';
import { errorText } from '../../../proto/base/text/error-text.ts';
import type { AuthResult, Rights } from '../../access/access.ts';
import { UNKNOWN_ADDRESS } from '../../access/loopback.ts';
import type { NodeParts } from '../../admin/node-parts.ts';
import { amqp091 } from '../../amqp091/protocol.ts';
import { fieldsOf } from '../../broker/exchange/plugin-route.ts';
import type { Protocol } from '../../network/accept/protocol.ts';
import { type ClientSocket, endsOf, TcpClientSocket } from '../../network/client-socket.ts';
import { type AcceptedLogin, LINK_PROPERTY } from '../../network/login.ts';
import type * as api from '../../plugin-api/index.ts';
import type { TaskRun } from '../tasks/task-run.ts';
import { LinkedBroker } from './broker.ts';
import { LinkConnection, PROTOCOL_HEADER } from './connection.ts';
import { LocalSocket } from './local-socket.ts';
import { secured } from './tls.ts';
import { type ParsedUri, parseUri } from './uri.ts';

const ALL_RIGHTS: Rights = {
  mayEnterVhost: () => true,
  isAllowed: () => true,
  isTopicAllowed: () => true,
  expiresAtMs: Number.POSITIVE_INFINITY,
  renew: async () => null,
};
const OWN_LOGIN = { type: 'accepted', user: 'rmq-internal', tags: ['impersonator'], rights: ALL_RIGHTS } as const;
const NO_LOGIN = { type: 'refused', reason: 'the task has ended' } as const;

export class Links {
  private readonly node: NodeParts;
  /** Serves only sockets of this class. Their password is a key of `logins`. */
  private readonly localProtocol: Protocol;
  /** The logins of the local connections that are being opened. */
  private readonly logins = new Map<string, AuthResult>();
  private openedCount = 0;
  /** By the key of the exchange. */
  private readonly watchers = new Map<string, Set<() => void>>();

  constructor(node: NodeParts) {
    this.node = node;
    const { context } = node.frontEnds;
    const authenticateProven = async () => NO_LOGIN;
    const authenticate = async (_user: string, number: string) => this.logins.get(number) ?? NO_LOGIN;
    const settings = { ...context.settings, mechanisms: ['PLAIN'], isForMovers: true };
    this.localProtocol = amqp091({
      ...context,
      relay: { current: null },
      settings,
      access: { authenticate, authenticateProven },
    });
    node.metadata.subscribe(this);
  }

  async open(run: TaskRun, options: api.BrokerOptions): Promise<LinkedBroker> {
    const uris = options.uris.map((text) => parseUri(text, options.user === null));
    uris.push(...uris.splice(0, Math.floor(Math.random() * uris.length)));
    const faults: string[] = [];
    for (const uri of uris) {
      try {
        return await this.openOne(run, uri, options);
      } catch (fault) {
        const text = errorText(fault);
        faults.push(text.startsWith(uri.shown) ? text : `${uri.shown}: ${text}`);
      }
    }
    throw new Error(faults.join('; ') || 'expected at least one URI');
  }

  private async openOne(run: TaskRun, uri: ParsedUri, options: api.BrokerOptions): Promise<LinkedBroker> {
    const { host, port, query } = uri;
    const vhost = uri.vhost ?? options.defaultVhost;
    const number = ++this.openedCount;
    let socket: ClientSocket;
    if (host === null) {
      const login = await run.whileRunning(this.logIn(run, options));
      await run.whenOwner();
      this.logins.set(String(number), login);
      socket = this.localSocket(number);
      uri = { ...uri, user: login.user, password: String(number), query: new URLSearchParams() };
    } else {
      const plain = await run.connect({ host, port, isFromClient: false });
      const { linkTls } = this.node.config.values;
      const stream = uri.isTls ? await run.whileRunning(secured(plain, host, query, linkTls)) : plain;
      socket = new TcpClientSocket(stream, endsOf(stream), () => {});
      stream.write(PROTOCOL_HEADER);
    }
    const connection = new LinkConnection(run, uri.shown, socket, this.node.frontEnds.context.buffers);
    try {
      await connection.open(
        uri,
        vhost,
        { connection_name: options.name, ...(options.user !== null && { [LINK_PROPERTY]: true }) },
        options.isOtherCluster && host !== null ? this.node.frontEnds.context.product : null,
      );
    } catch (fault) {
      connection.close();
      throw fault;
    } finally {
      this.logins.delete(String(number));
    }
    if (connection.error !== null) throw connection.error; // it has ended directly after the login
    if (options.isExpendable !== true) connection.onLost = run.fail;
    return new LinkedBroker(connection, vhost, options, () => this.open(run, options));
  }

  private async logIn(run: TaskRun, { user, backend }: api.BrokerOptions): Promise<AcceptedLogin> {
    if (user === null) return { ...OWN_LOGIN, rights: { ...ALL_RIGHTS, taskKind: run.kind } };
    const login = await this.node.access.logInAuthor({ user, backend });
    if (login.type === 'accepted') return login;
    if (login.isUnanswered === true) throw new Error(login.reason);
    throw new Error(
      `ACCESS_REFUSED - ${login.reason}. Set the parameter again as an administrator or an internal user`,
    );
  }

  private localSocket(peerPort: number): ClientSocket {
    const { name, frontEnds } = this.node;
    const ends = { peerHost: 'task', peerPort, host: name, port: 0, accessHost: UNKNOWN_ADDRESS };
    const [client, server] = LocalSocket.pair(ends);
    this.localProtocol.serve(server, PROTOCOL_HEADER, Buffer.alloc(0), frontEnds.context.settings.handshakeTimeoutMs);
    return client;
  }

  /** See `Task.watchBindings`. */
  async watchBindings(run: TaskRun, exchange: string, listener: api.BindingsListener): Promise<void> {
    const key = rowKey(run.vhost, exchange);
    let isChanged = false;
    let isBusy = true;
    const tell = async (): Promise<void> => {
      do {
        isChanged = false;
        const rows = [...this.node.metadata.view.bindingsFrom(run.vhost, exchange)];
        await listener(rows.map((row) => ({ routingKey: row.routingKey, arguments: fieldsOf(row.arguments) })));
      } while (isChanged);
      isBusy = false;
    };
    const onChange = (): void => {
      isChanged = true;
      if (!isBusy) run.after(0, tell);
      isBusy = true;
    };
    const watchers = this.watchers.get(key) ?? new Set();
    this.watchers.set(key, watchers.add(onChange));
    run.onEnd(() => watchers.delete(onChange) && watchers.size === 0 && this.watchers.delete(key));
    await tell();
  }

  onChanges(changes: readonly Change[]): void {
    if (this.watchers.size === 0) return;
    for (const { table, before, after } of changes) {
      if (table !== 'bindings') continue;
      const { vhost, source } = (after ?? before)!;
      for (const onChange of this.watchers.get(rowKey(vhost, source)) ?? []) onChange();
    }
  }
}
