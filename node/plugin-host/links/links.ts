/** Opens the connections of tasks to brokers, and tells tasks of changed bindings. It is loaded for the first such task. */
import { type Change, rowKey } from '../../../cluster/metadata/definitions.ts';
import { errorText } from '../../../proto/base/error-text.ts';
import type { Rights } from '../../access/access.ts';
import type { NodeParts } from '../../admin/node-parts.ts';
import { amqp091 } from '../../amqp091/protocol.ts';
import { fieldsOf } from '../../broker/exchange/plugin-route.ts';
import type { Protocol } from '../../network/accept/protocol.ts';
import { type ClientSocket, endsOf, TcpClientSocket } from '../../network/client-socket.ts';
import type * as api from '../../plugin-api/index.ts';
import type { TaskRun } from '../tasks/task-run.ts';
import { LinkedBroker } from './broker.ts';
import { LinkConnection, PROTOCOL_HEADER } from './connection.ts';
import { LocalSocket } from './local-socket.ts';
import { secured } from './tls.ts';
import { type ParsedUri, parseUri } from './uri.ts';

const LOOPBACK = '127.0.0.1';
const ALL_RIGHTS: Rights = {
  mayEnterVhost: () => true,
  isAllowed: () => true,
  isTopicAllowed: () => true,
  expiresAtMs: Number.POSITIVE_INFINITY,
  renew: async () => null,
};
const OWN_LOGIN = { type: 'accepted', user: 'rmq-internal', tags: ['impersonator'], rights: ALL_RIGHTS } as const;

export class Links {
  private readonly node: NodeParts;
  /** Serves only sockets of this class, so it needs no password. The password says whether the user is restricted. */
  private readonly localProtocol: Protocol;
  private localCount = 0;
  /** By the key of the exchange. */
  private readonly watchers = new Map<string, Set<() => void>>();

  constructor(node: NodeParts) {
    this.node = node;
    const { context } = node.frontEnds;
    const { authenticateProven } = context.access;
    const authenticate = async (user: string, password: string) =>
      password === ''
        ? authenticateProven(user, LOOPBACK)
        : { ...OWN_LOGIN, rights: { ...ALL_RIGHTS, taskKind: password } };
    const settings = { ...context.settings, mechanisms: ['PLAIN'] };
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
    let socket: ClientSocket;
    if (host === null) {
      await run.whenOwner();
      socket = this.localSocket();
      const password = options.user === null ? run.kind : '';
      uri = { ...uri, user: options.user ?? OWN_LOGIN.user, password, query: new URLSearchParams() };
    } else {
      const plain = await run.connect({ host, port, isFromClient: false });
      const stream = uri.isTls ? await run.whileRunning(secured(plain, host, query)) : plain;
      socket = new TcpClientSocket(stream, endsOf(stream), () => {});
      stream.write(PROTOCOL_HEADER);
    }
    const connection = new LinkConnection(run, uri.shown, socket, this.node.frontEnds.context.buffers);
    try {
      await connection.open(uri, vhost, options.name);
    } catch (fault) {
      connection.close();
      throw fault;
    }
    if (connection.error !== null) throw connection.error; // it has ended directly after the login
    if (options.isExpendable !== true) connection.onLost = run.fail;
    return new LinkedBroker(connection, vhost, () => this.open(run, options));
  }

  private localSocket(): ClientSocket {
    const { name, frontEnds } = this.node;
    const ends = { peerHost: 'task', peerPort: ++this.localCount, host: name, port: 0, accessHost: LOOPBACK };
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
