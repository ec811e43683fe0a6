/**
 * The lists of one node, from the metadata and the live objects. Rows are made while they are sent, so that 100,000
 * queues do not block the event loop. The definitions are copied first, because they may change between two rows.
 */

import type {
  BindingDefinition,
  MetadataTables,
  QueueDefinition,
  UserDefinition,
  VhostDefinition,
} from '../../../cluster/metadata/definitions.ts';
import type { EffectivePolicy } from '../../../cluster/metadata/policy-match.ts';
import type { MetadataView } from '../../../cluster/metadata-client.ts';
import { AdminRefusal, noVhost } from '../../base/admin-refusal.ts';
import type { ExchangeTypes } from '../../broker/exchange/registry.ts';
import type {
  ChannelStatus,
  ClientConnection,
  ConnectionRegistry,
  ConnectionStatus,
} from '../../broker/front-end/front-end.ts';
import type { LiveQueue } from '../../broker/queue/live-queue.ts';
import type { QueueStatus } from '../../broker/queue/queue.ts';
import type { Topology } from '../../broker/topology/topology.ts';
import { listedUser } from '../access/user-operations.ts';
import { featureFlags } from '../feature-operations.ts';
import type { PolicyNames } from '../objects/policy-names.ts';
import type { QueueFinder } from '../objects/queue-operations.ts';
import type { QueueRow } from '../objects/queue-row.ts';
import type { QueueReplicas, ReplicaRows } from '../objects/replica-rows.ts';
import type { Cell, LocalTables, QueueScope, SharedKind, Table, TableKind } from '../table.ts';
import {
  type BindingRow,
  bindingColumns,
  type ColumnSet,
  type ConsumerRow,
  channelColumns,
  connectionColumns,
  consumerColumns,
  type ExchangeRow,
  exchangeColumns,
  featureFlagColumns,
  permissionColumns,
  policyColumns,
  queueColumns,
  topicPermissionColumns,
  userColumns,
  userLimitColumns,
  userPermissionColumns,
  userTopicPermissionColumns,
  vhostColumns,
  vhostLimitColumns,
} from './columns.ts';

/** A request may repeat a column, so it could otherwise make rows of any size. */
export const COLUMNS_MAX = 200;

const sharedColumns = {
  queues: queueColumns,
  consumers: consumerColumns,
  connections: connectionColumns,
  channels: channelColumns,
} as const;

export interface TableParts {
  readonly nodeName: string;
  readonly view: MetadataView;
  readonly exchangeTypes: ExchangeTypes;
  readonly topology: Pick<Topology, 'isSuspended'>;
  readonly finder: QueueFinder;
  readonly connections: ConnectionRegistry;
  readonly policies: PolicyNames;
  /** Null if the node is not part of a cluster. */
  readonly replicas: ReplicaRows | null;
}

export class BrokerTableOperations implements LocalTables {
  private readonly parts: TableParts;

  constructor(parts: TableParts) {
    this.parts = parts;
  }

  /** Lists objects without asking other nodes: every queue counts as online and local. */
  list(kind: TableKind, owner: string, columns: readonly string[], scope: QueueScope): Table {
    switch (kind) {
      case 'queues':
        return tableOf(queueColumns, columns, scope === 'offline' ? [] : this.queueRows(owner));
      case 'exchanges':
        return tableOf(exchangeColumns, columns, this.exchangeRows(owner));
      case 'bindings':
        return tableOf(bindingColumns, columns, this.bindings(owner));
      case 'connections':
        return tableOf(connectionColumns, columns, this.connections());
      case 'channels':
        return tableOf(channelColumns, columns, this.channels());
      case 'consumers':
        return tableOf(consumerColumns, columns, this.consumers(owner));
      case 'users':
        return tableOf(userColumns, columns, [...this.parts.view.rows('users')]);
      case 'vhosts':
        return tableOf(vhostColumns, columns, [...this.parts.view.rows('vhosts')]);
      case 'permissions':
        return tableOf(permissionColumns, columns, this.inVhost('permissions', owner));
      case 'topic-permissions':
        return tableOf(topicPermissionColumns, columns, this.inVhost('topicPermissions', owner));
      case 'user-permissions':
        return tableOf(userPermissionColumns, columns, this.ofUser('permissions', owner));
      case 'user-topic-permissions':
        return tableOf(userTopicPermissionColumns, columns, this.ofUser('topicPermissions', owner));
      case 'vhost-limits':
        return tableOf(vhostLimitColumns, columns, this.limitedVhosts(owner));
      case 'user-limits':
        return tableOf(userLimitColumns, columns, this.limitedUsers(owner));
      case 'feature-flags':
        return tableOf(featureFlagColumns, columns, featureFlags(this.parts.view));
      case 'policies':
      case 'operator-policies':
        return tableOf(
          policyColumns,
          columns,
          this.inVhost(kind === 'policies' ? 'policies' : 'operatorPolicies', owner),
        );
    }
  }

  columnsOf(kind: SharedKind, columns: readonly string[]): readonly string[] {
    return namesOf<never>(sharedColumns[kind], columns);
  }

  ofQueue(kind: 'queues' | 'consumers', queue: LiveQueue, columns: readonly string[]): Iterable<readonly Cell[]> {
    if (kind === 'queues') {
      return cellsOf(queueColumns, columns, [this.queueRow(queue.definition, queue, this.parts.nodeName)]);
    }
    return cellsOf(
      consumerColumns,
      columns,
      queue.consumers().map((consumer) => ({ queue, consumer })),
    );
  }

  ofConnection(
    kind: 'connections' | 'channels',
    connection: ClientConnection,
    columns: readonly string[],
  ): Iterable<readonly Cell[]> {
    if (kind === 'connections') return cellsOf(connectionColumns, columns, [connection.status()]);
    return cellsOf(channelColumns, columns, channelsOf(connection));
  }

  ofDownQueue(definition: QueueDefinition, columns: readonly string[], nodeName: string): Iterable<readonly Cell[]> {
    return cellsOf(queueColumns, columns, [this.queueRow(definition, null, nodeName)]);
  }

  private *queueRows(vhost: string): Generator<QueueRow> {
    for (const definition of [...this.parts.view.queuesOf(vhost)]) {
      yield this.queueRow(definition, this.parts.finder.find(vhost, definition.name), this.parts.nodeName);
    }
  }

  private queueRow(definition: QueueDefinition, queue: LiveQueue | null, nodeName: string): QueueRow {
    return new LazyQueueRow(this.parts, definition, queue, nodeName);
  }

  private *exchangeRows(vhost: string): Generator<ExchangeRow> {
    const policyNames = this.parts.policies;
    for (const definition of [...this.parts.view.exchangesOf(vhost)]) {
      yield {
        definition,
        types: this.parts.exchangeTypes,
        get policies() {
          return policyNames.namesOfExchange(definition);
        },
      };
    }
  }

  private inVhost<K extends 'permissions' | 'topicPermissions' | 'policies' | 'operatorPolicies'>(
    kind: K,
    vhost: string,
  ): readonly MetadataTables[K][] {
    this.vhost(vhost);
    return [...this.parts.view.rows(kind)].filter((row) => row.vhost === vhost);
  }

  private ofUser<K extends 'permissions' | 'topicPermissions'>(kind: K, user: string): readonly MetadataTables[K][] {
    listedUser(this.parts.view, user);
    return [...this.parts.view.rows(kind)].filter((row) => row.user === user);
  }

  /** @param name '' selects all virtual hosts */
  private limitedVhosts(name: string): readonly VhostDefinition[] {
    const vhosts = name === '' ? [...this.parts.view.rows('vhosts')] : [this.vhost(name)];
    return vhosts.filter((vhost) => vhost.maxConnections !== -1 || vhost.maxQueues !== -1);
  }

  /** @param name '' selects all users */
  private limitedUsers(name: string): readonly UserDefinition[] {
    const users = name === '' ? [...this.parts.view.rows('users')] : [listedUser(this.parts.view, name)];
    return users.filter((user) => user.maxConnections !== -1 || user.maxChannels !== -1);
  }

  private vhost(name: string): VhostDefinition {
    const vhost = this.parts.view.get('vhosts', name);
    if (vhost === null) throw noVhost(name);
    return vhost;
  }

  private *bindings(vhost: string): Generator<BindingRow> {
    for (const queue of [...this.parts.view.queuesOf(vhost)]) yield defaultBinding(queue);
    for (const exchange of [...this.parts.view.exchangesOf(vhost)]) {
      for (const row of [...this.parts.view.bindingsFrom(vhost, exchange.name)])
        yield this.parts.topology.isSuspended(row) ? { ...row, isSuspended: true } : row;
    }
  }

  private *connections(): Generator<ConnectionStatus> {
    for (const connection of snapshot(this.parts.connections)) yield connection.status();
  }

  private *channels(): Generator<ChannelStatus> {
    for (const connection of snapshot(this.parts.connections)) yield* channelsOf(connection);
  }

  private *consumers(vhost: string): Generator<ConsumerRow> {
    for (const definition of [...this.parts.view.queuesOf(vhost)]) {
      const queue = this.parts.finder.find(vhost, definition.name);
      if (queue === null) continue;
      for (const consumer of queue.consumers()) yield { queue, consumer };
    }
  }
}

/** Finds policies and replicas when the first column needs them. */
class LazyQueueRow implements QueueRow {
  readonly view: MetadataView;
  readonly definition: QueueDefinition;
  readonly queue: LiveQueue | null;
  readonly status: QueueStatus | null;
  readonly nodeName: string;
  private readonly parts: TableParts;
  private foundPolicies: EffectivePolicy | null = null;
  private foundReplicas: QueueReplicas | null = null;

  constructor(parts: TableParts, definition: QueueDefinition, queue: LiveQueue | null, nodeName: string) {
    this.view = parts.view;
    this.definition = definition;
    this.queue = queue;
    this.status = queue?.status() ?? null;
    this.nodeName = nodeName;
    this.parts = parts;
  }

  get policies(): EffectivePolicy {
    this.foundPolicies ??= this.parts.policies.namesOfQueue(this.definition);
    return this.foundPolicies;
  }

  get replicas(): QueueReplicas | null {
    this.foundReplicas ??= this.parts.replicas?.of(this.definition) ?? null;
    return this.foundReplicas;
  }
}

/** Every queue is implicitly bound to the default exchange, with its name as the routing key. */
export function defaultBinding({ vhost, name }: QueueDefinition): BindingDefinition {
  return { vhost, source: '', destinationKind: 'queue', destination: name, routingKey: name, arguments: [], user: '' };
}

/**
 * Returns a copy of the current connections, because the list is sent over many turns. Connections that open meanwhile
 * are not included.
 */
function snapshot(registry: ConnectionRegistry): readonly ClientConnection[] {
  return [...registry.all()];
}

/** Yields the status of each channel, created on demand. Channels may open and close meanwhile. */
function* channelsOf(connection: ClientConnection): Generator<ChannelStatus> {
  for (const channel of [...connection.channels()]) yield channel.status();
}

function tableOf<T>(set: ColumnSet<T>, columns: readonly string[], rows: Iterable<T>): Table {
  const names = namesOf(set, columns);
  return { columns: names, rows: cellsOf(set, names, rows), notes: [] };
}

/** @throws AdminRefusal bad-columns */
function namesOf<T>(set: ColumnSet<T>, columns: readonly string[]): readonly string[] {
  if (columns.length > COLUMNS_MAX) {
    throw new AdminRefusal('bad-columns', `${columns.length} info keys, expected at most ${COLUMNS_MAX}`);
  }
  const unknown = columns.filter((column) => !Object.hasOwn(set.columns, column));
  if (unknown.length > 0) {
    throw new AdminRefusal('bad-columns', `Info key(s) ${unknown.join(',')} are not supported`);
  }
  return columns.length === 0 ? set.usual : columns;
}

function* cellsOf<T>(set: ColumnSet<T>, names: readonly string[], rows: Iterable<T>): Generator<readonly Cell[]> {
  const readers = names.map((name) => (Object.hasOwn(set.columns, name) ? set.columns[name]! : () => null));
  for (const row of rows) yield readers.map((read) => read(row));
}
