/**
 * Writes the metadata as RabbitMQ's definitions.json. Transient and predeclared objects are omitted.
 *
 * The rows are immutable. They are collected at once and formatted in small pieces, so the result describes one moment
 * even if the caller waits between two pieces.
 */
import { PREDECLARED_EXCHANGES, SYSTEM_USER } from '../../../cluster/metadata/apply-vhost.ts';
import { compareBindings, hasOrderedBindings } from '../../../cluster/metadata/binding-order.ts';
import {
  type BindingDefinition,
  type ExchangeDefinition,
  groupKey,
  type QueueDefinition,
  type VhostDefinition,
} from '../../../cluster/metadata/definitions.ts';
import { isInternalQueue } from '../../../cluster/metadata/internal-queue.ts';
import type { MetadataView } from '../../../cluster/metadata-client.ts';
import { argumentMembers, definitionsText } from '../../../proto/amqp091/definitions-json.ts';
import { rabbitmqVersion } from '../../base/version.ts';
import { globalParameters, vhostParameters } from '../parameters/stored-parameters.ts';
import { type PlainObject, permissionJson, policyJson, topicPermissionJson, userJson, vhostJson } from '../records.ts';
import { namedVhostLimits } from '../vhosts/limits.ts';
import type { Json } from './document.ts';
import { type LeftObjects, leftObjects } from './left-objects.ts';
import { LINK_QUEUE_NAMES, linkQueueNames } from './link-queue-names.ts';

const ROWS_PER_PIECE = 250;
const GROUPS_PER_ROW = 500;

export interface ExportOptions {
  /** Exports only the objects of this virtual host, without its name. */
  readonly vhost?: string | undefined;
  /** Adds what RabbitMQ does not export: the type of every argument, and the exchanges for events and logs. */
  readonly isForBackup?: boolean;
}

/** A list of the file. Its items are null for the rows that are left out. */
type Section = readonly [name: string, items: Iterable<Json | null>];

/** Returns the JSON text in pieces. A piece may be empty. */
export function* writeDefinitions(view: MetadataView, options: ExportOptions = {}): Generator<string> {
  const sections = sectionsOf(view, options);
  const product = { rabbitmq_version: rabbitmqVersion, product_name: 'RabbitMQ', product_version: rabbitmqVersion };
  const versions = { rabbit_version: rabbitmqVersion, ...(options.vhost === undefined && product) };
  yield JSON.stringify(versions).slice(0, -1);
  for (const [name, items] of sections) {
    yield `,"${name}":`;
    yield* listPieces(items, definitionsText);
  }
  yield '}';
}

/** Copies the rows at once, and formats them when they are read. Read the sections in their order. */
export function sectionsOf(view: MetadataView, { vhost, isForBackup = false }: ExportOptions): readonly Section[] {
  const section = <Row>(name: string, rows: Iterable<Row>, format: (row: Row) => Json | null): Section => [
    name,
    formatted([...rows], vhost === undefined ? format : (row) => onlyIn(vhost, format(row))),
  ];
  const clusterSections = () => [
    section('users', view.rows('users'), userJson),
    section('vhosts', view.rows('vhosts'), (row) => ({
      ...vhostWithLimits(row),
      ...((isForBackup || row.isTracing) && { tracing: row.isTracing }),
    })),
    section('permissions', view.rows('permissions'), permissionJson),
    section('topic_permissions', view.rows('topicPermissions'), topicPermissionJson),
    section('global_parameters', globalParameters(view), (row) => row),
  ];
  const topology = new DurableTopology(isForBackup, leftObjects(view));
  const groupRows = [...view.rows('queues')].filter((row) => row.groups && isExported(row)).flatMap(groupsJson);
  const linkRows = isForBackup ? [] : linkQueueNames(view);
  return [
    ...(vhost === undefined ? clusterSections() : []),
    section('parameters', vhostParameters(view), (row) => row),
    section('policies', view.rows('policies'), policyJson),
    section('queues', view.rows('queues'), (row) => topology.queueJson(row)),
    section('exchanges', view.rows('exchanges'), (row) => topology.exchangeJson(row)),
    section('bindings', bindingsInOrder(view), (row) => topology.bindingJson(row)),
    ...(linkRows.length === 0 ? [] : [section(LINK_QUEUE_NAMES, linkRows, (row) => row)]),
    ...(groupRows.length === 0 ? [] : [section('message_groups', groupRows, (row) => row)]),
  ];
}

function isExported(queue: QueueDefinition): boolean {
  return queue.isDurable && !queue.isExclusive && !isInternalQueue(queue);
}

/** Each row becomes one change of the metadata, whose size is limited. */
function groupsJson({ vhost, name, groups = [] }: QueueDefinition): readonly Json[] {
  return Array.from({ length: Math.ceil(groups.length / GROUPS_PER_ROW) }, (_, i) => ({
    vhost,
    queue: name,
    groups: groups.slice(i * GROUPS_PER_ROW, (i + 1) * GROUPS_PER_ROW),
  }));
}

/** Returns the bindings of each exchange. An import creates them in this order, so a consistent hash stays the same. */
function* bindingsInOrder(view: MetadataView): Generator<BindingDefinition> {
  for (const exchange of view.rows('exchanges')) {
    const bindings = view.bindingsFrom(exchange.vhost, exchange.name);
    yield* hasOrderedBindings(exchange) ? [...bindings].sort(compareBindings) : bindings;
  }
}

function* formatted<Row>(rows: readonly Row[], format: (row: Row) => Json | null): Generator<Json | null> {
  for (const row of rows) yield format(row);
}

/** Returns a JSON list in pieces. It lacks the items that are null, or for which `textOf` returns null. */
export function* listPieces<Item>(
  items: Iterable<Item | null>,
  textOf: (item: Item) => string | null,
): Generator<string> {
  let piece = '[';
  let separator = '';
  let count = 0;
  for (const item of items) {
    const text = item === null ? null : textOf(item);
    if (text !== null) {
      piece += separator + text;
      separator = ',';
    }
    if (++count % ROWS_PER_PIECE === 0) {
      yield piece;
      piece = '';
    }
  }
  yield `${piece}]`;
}

/** Returns the object without its field `vhost`, or null if it belongs to another virtual host. */
function onlyIn(wanted: string, json: Json | null): Json | null {
  const { vhost, ...rest } = json ?? {};
  return vhost === wanted ? rest : null;
}

function vhostWithLimits(row: VhostDefinition): PlainObject {
  return { ...vhostJson(row), limits: Object.entries(namedVhostLimits(row)).map(([name, value]) => ({ name, value })) };
}

/** Formats durable objects and returns null for the others. Queues and exchanges must come before the bindings. */
class DurableTopology {
  /** The objects whose bindings are written. */
  private readonly names = { queue: new Set<string>(), exchange: new Set<string>() };
  private readonly isForBackup: boolean;
  private readonly left: LeftObjects;

  constructor(isForBackup: boolean, left: LeftObjects) {
    this.isForBackup = isForBackup;
    this.left = left;
  }

  queueJson(row: QueueDefinition): Json | null {
    if (!isExported(row)) return null;
    const { name, vhost, type } = row;
    const key = groupKey(vhost, name);
    if (!this.left.queues.has(key)) this.names.queue.add(key);
    return {
      name,
      vhost,
      durable: true,
      auto_delete: row.isAutoDelete,
      type,
      ...argumentMembers(row.arguments, this.isForBackup),
    };
  }

  exchangeJson(row: ExchangeDefinition): Json | null {
    const { name, vhost, type } = row;
    const key = groupKey(vhost, name);
    if (!row.isDurable || name === '' || this.left.exchanges.has(key)) return null;
    this.names.exchange.add(key);
    // A plugin or setting that has created its exchange may be off during the restore.
    const isOptional = name.startsWith('amq.rabbitmq.') && !PREDECLARED_EXCHANGES.some((known) => known.name === name);
    if (name.startsWith('amq.') && !(isOptional && this.isForBackup)) return null;
    return {
      name,
      vhost,
      type,
      durable: true,
      auto_delete: row.isAutoDelete,
      internal: row.isInternal,
      ...argumentMembers(row.arguments, this.isForBackup),
    };
  }

  bindingJson(row: BindingDefinition): Json | null {
    const { source, vhost, destination, destinationKind } = row;
    if (!this.names.exchange.has(groupKey(vhost, source))) return null;
    if (!this.names[destinationKind].has(groupKey(vhost, destination))) return null;
    return {
      source,
      vhost,
      destination,
      destination_type: destinationKind,
      routing_key: row.routingKey,
      ...argumentMembers(row.arguments, true), // an unbind compares the types
      // RabbitMQ ignores these two. The operator and an import are no users.
      ...(row.user !== '' && row.user !== SYSTEM_USER && { user: row.user }),
      ...(row.isExternal === true && { external_user: true }),
    };
  }
}
