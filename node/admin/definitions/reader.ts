/**
 * Converts RabbitMQ's definitions.json into metadata commands. They are ordered so that each object comes after the
 * objects that it needs: virtual hosts before queues, queues before bindings.
 *
 * Checks the types of all fields. Does not know the metadata.
 */
import type { Command } from '../../../cluster/metadata/commands.ts';
import type { QueueDefinition } from '../../../cluster/metadata/definitions.ts';
import { INTERNAL_QUEUE_PREFIX, isInternalQueue } from '../../../cluster/metadata/internal-queue.ts';
import type { FieldTable } from '../../../proto/amqp091/field-table.ts';
import { DEFAULT_HASHING_ALGORITHM, type PasswordHash } from '../../access/password-hash.ts';
import { CLUSTER_NAME, OPERATOR_POLICY, VHOST_LIMITS } from '../parameters/stored-parameters.ts';
import { fieldTable } from '../plain-table.ts';
import { type DefinitionsDocument, isObject, type Json, parseDocument, UnreadableDocument } from './document.ts';
import { runAtOnce, type Steps } from './steps.ts';

export interface DefinitionItem {
  readonly command: Command;
  /** `queues[3] 'orders' in vhost '/'`. */
  readonly place: string;
}

export interface ReadDefinitions {
  readonly items: readonly DefinitionItem[];
  readonly mistakes: readonly string[];
}

/** Reading stops after this number of mistakes. */
export const MISTAKES_MAX = 1000;

/** The node that imports. New transient queues belong to it. */
export interface ImportingNode {
  readonly nodeId: string;
  readonly incarnation: number;
  /** Called for users with a plain password in the file. */
  hashPassword(user: string, password: string): PasswordHash;
}

/** @param target the virtual host that gets all objects; users, permissions and other global sections are then ignored */
export function* readDefinitions(
  text: string,
  node: ImportingNode,
  target: string | null = null,
): Steps<ReadDefinitions> {
  try {
    const reader = new DefinitionsReader(yield* parseDocument(text), node, target);
    yield* reader.readAll();
    return reader;
  } catch (error) {
    if (error instanceof UnreadableDocument) return { items: [], mistakes: [error.message] };
    throw error;
  }
}

/** Returns the names of the users in a file. Returns none for an unreadable file, which the import reports. */
export function usersIn(text: string): readonly string[] {
  try {
    const users = [...runAtOnce(parseDocument(text)).items('users')].filter(isObject);
    return users.flatMap(({ name }) => (typeof name === 'string' ? [name] : []));
  } catch (error) {
    if (error instanceof UnreadableDocument) return [];
    throw error;
  }
}

class DefinitionsReader implements ReadDefinitions {
  readonly items: DefinitionItem[] = [];
  readonly mistakes: string[] = [];
  private readonly document: DefinitionsDocument;
  private readonly node: ImportingNode;
  private readonly target: string | null;
  private readonly vhostsInFile = new Set<unknown>();
  /** Values of the `vhost-limits` parameters. Some exports have the limits of a virtual host only there. */
  private readonly limitsByVhost = new Map<unknown, unknown>();
  private place = '';
  private hasMistake = false;

  constructor(document: DefinitionsDocument, node: ImportingNode, target: string | null) {
    this.document = document;
    this.node = node;
    this.target = target;
  }

  *readAll(): Steps<void> {
    if (this.target === null) {
      yield* this.collectLimits();
      yield* this.each('vhosts', 'name', (json) => this.vhost(json));
      yield* this.each('users', 'name', (json) => this.user(json));
      yield* this.each('permissions', 'user', (json) => this.permission(json));
      yield* this.each('topic_permissions', 'user', (json) => this.topicPermission(json));
      yield* this.each('global_parameters', 'name', (json) => this.globalParameter(json));
    }
    yield* this.each('parameters', 'name', (json) => this.parameter(json, this.vhostOf(json)));
    yield* this.each('policies', 'name', (json) => this.policyOf(json, false));
    yield* this.each('exchanges', 'name', (json) => this.exchange(json));
    yield* this.each('queues', 'name', (json) => this.queue(json));
    yield* this.each('bindings', 'source', (json) => this.binding(json));
  }

  private *collectLimits(): Steps<void> {
    for (const json of this.document.items('parameters')) {
      if (isObject(json) && json['component'] === VHOST_LIMITS)
        this.limitsByVhost.set(this.givenVhost(json), json['value']);
      yield;
    }
  }

  private *each(section: string, label: string, read: (json: Json) => Command | null): Steps<void> {
    const list = this.document.root[section] ?? [];
    if (!Array.isArray(list)) this.mistakes.push(`${section}: expected a list, found ${typeof list}`);
    let index = 0;
    for (const json of this.document.items(section)) {
      if (this.mistakes.length >= MISTAKES_MAX) return;
      yield;
      this.place = `${section}[${index++}]`;
      this.hasMistake = false;
      if (!isObject(json)) {
        this.mistake('expected an object');
        continue;
      }
      this.place += placeText(json[label], this.givenVhost(json));
      const command = read(json);
      if (command !== null && !this.hasMistake) this.items.push({ command, place: this.place });
    }
  }

  private vhost(json: Json): Command {
    this.vhostsInFile.add(json['name']);
    const metadata = isObject(json['metadata']) ? json['metadata'] : {};
    const type = json['default_queue_type'] ?? metadata['default_queue_type'];
    const isKnownType = type === 'classic' || type === 'quorum';
    if (!isKnownType && type !== undefined && type !== null && type !== 'undefined') {
      this.mistake(`default_queue_type ${found(type)}: expected classic or quorum`);
    }
    return {
      type: 'put-vhost',
      mode: 'put',
      vhost: {
        name: this.text(json, 'name'),
        description: this.text({ ...metadata, ...json }, 'description', ''),
        tags: this.tags(json['tags'] ?? metadata['tags']),
        defaultQueueType: isKnownType ? type : null,
        isTracing: this.flag(json, 'tracing', false),
        ...this.vhostLimits(json['limits'], this.limitsByVhost.get(json['name'])),
      },
    };
  }

  private vhostLimits(...sources: readonly unknown[]): { readonly maxConnections: number; readonly maxQueues: number } {
    const byName = Object.fromEntries(sources.flatMap((source) => Object.entries(namedValues(source))));
    return {
      maxConnections: this.limit(byName, 'max-connections'),
      maxQueues: this.limit(byName, 'max-queues'),
    };
  }

  private user(json: Json): Command {
    const limits = isObject(json['limits']) ? json['limits'] : {};
    const name = this.text(json, 'name');
    return {
      type: 'put-user',
      mode: 'put',
      user: {
        name,
        ...this.passwordHash(json, name),
        tags: this.tags(json['tags']),
        maxConnections: this.limit(limits, 'max-connections'),
        maxChannels: this.limit(limits, 'max-channels'),
      },
    };
  }

  /** A hash, as in exports, or the password itself; a user without either cannot log in with a password. */
  private passwordHash(json: Json, user: string): PasswordHash {
    const passwordHash = this.text(json, 'password_hash', '');
    const password = this.text(json, 'password', '');
    if (passwordHash === '' && password !== '') return this.node.hashPassword(user, password);
    const hashingAlgorithm = this.text(json, 'hashing_algorithm', DEFAULT_HASHING_ALGORITHM);
    return { passwordHash, hashingAlgorithm };
  }

  private permission(json: Json): Command {
    return {
      type: 'put-permission',
      permission: {
        user: this.text(json, 'user'),
        vhost: this.vhostOf(json),
        configure: this.text(json, 'configure'),
        write: this.text(json, 'write'),
        read: this.text(json, 'read'),
      },
    };
  }

  private topicPermission(json: Json): Command {
    return {
      type: 'put-topic-permission',
      permission: {
        user: this.text(json, 'user'),
        vhost: this.vhostOf(json),
        exchange: this.text(json, 'exchange'),
        write: this.text(json, 'write'),
        read: this.text(json, 'read'),
      },
    };
  }

  private parameter(json: Json, vhost: string): Command | null {
    const component = this.text(json, 'component');
    const value = json['value'] ?? null;
    if (component === VHOST_LIMITS) return this.limitParameter(vhost, value);
    if (component === OPERATOR_POLICY) return this.operatorPolicy(json, vhost, namedValues(value));
    return { type: 'put-parameter', parameter: { component, vhost, name: this.text(json, 'name'), value } };
  }

  private globalParameter(json: Json): Command {
    const name = this.text(json, 'name');
    const value = json['value'] ?? null;
    if (name === CLUSTER_NAME && typeof value === 'string') return { type: 'set-cluster-name', name: value };
    return { type: 'put-parameter', parameter: { component: '', vhost: '', name, value } };
  }

  /** The command for a virtual host in the same file already contains its limits. */
  private limitParameter(name: string, value: unknown): Command | null {
    return this.vhostsInFile.has(name) ? null : { type: 'change-vhost', name, changes: this.vhostLimits(value) };
  }

  private operatorPolicy(json: Json, vhost: string, value: Json): Command {
    return this.policyOf({ ...value, name: json['name'], vhost }, true);
  }

  private policyOf(json: Json, isOperator: boolean): Command {
    const { definition } = json;
    if (!isObject(definition) && !isOperator) this.mistake('definition: expected an object');
    return {
      type: 'put-policy',
      isOperator,
      policy: {
        vhost: this.vhostOf(json),
        name: this.text(json, 'name'),
        pattern: this.text(json, 'pattern'),
        applyTo: this.text(json, 'apply-to', 'all'),
        definition: namedValues(definition),
        priority: this.number(json, 'priority', 0),
      },
    };
  }

  private exchange(json: Json): Command | null {
    const name = this.text(json, 'name');
    if (name === '' || name.startsWith('amq.')) return null; // predeclared in every vhost
    return {
      type: 'declare-exchange',
      exchange: {
        vhost: this.vhostOf(json),
        name,
        type: this.text(json, 'type'),
        isDurable: this.flag(json, 'durable', true),
        isAutoDelete: this.flag(json, 'auto_delete', false),
        isInternal: this.flag(json, 'internal', false),
        arguments: this.arguments(json),
        user: 'rmq-internal',
      },
    };
  }

  private queue(json: Json): Command {
    const args = this.arguments(json);
    const isDurable = this.flag(json, 'durable', true);
    const { nodeId, incarnation } = this.node;
    const queue: QueueDefinition = {
      id: 0,
      vhost: this.vhostOf(json),
      name: this.text(json, 'name'),
      type: this.queueType(json, args),
      isDurable,
      isExclusive: false,
      isAutoDelete: this.flag(json, 'auto_delete', false),
      arguments: args,
      user: 'rmq-internal',
      owner: isDurable ? null : { nodeId, incarnation, connectionId: null },
      leader: '',
      epoch: 0,
      replication: null,
    };
    if (queue.name === '') this.mistake('name: expected a text that is not empty');
    if (isInternalQueue(queue)) this.mistake(`name: the prefix '${INTERNAL_QUEUE_PREFIX}' is reserved`);
    return { type: 'declare-queue', queue, nodeId };
  }

  private queueType(json: Json, args: FieldTable): 'classic' | 'quorum' {
    const argument = args.find(([name]) => name === 'x-queue-type')?.[1];
    const type = json['type'] ?? (argument?.t === 'S' ? argument.v : 'classic');
    if (type === 'classic' || type === 'quorum') return type;
    this.mistake(`type ${found(type)}: expected classic or quorum`);
    return 'classic';
  }

  private binding(json: Json): Command {
    const kind = this.text(json, 'destination_type', 'queue');
    if (kind !== 'queue' && kind !== 'exchange') {
      this.mistake(`destination_type '${kind}': expected queue or exchange`);
    }
    return {
      type: 'declare-binding',
      binding: {
        vhost: this.vhostOf(json),
        source: this.text(json, 'source'),
        destinationKind: kind === 'exchange' ? 'exchange' : 'queue',
        destination: this.text(json, 'destination'),
        routingKey: this.text(json, 'routing_key', ''),
        arguments: this.arguments(json),
        user: 'rmq-internal',
      },
    };
  }

  private vhostOf(json: Json): string {
    return this.text({ vhost: this.givenVhost(json) }, 'vhost');
  }

  /** A file may name the virtual host once, instead of in each item. */
  private givenVhost(json: Json): unknown {
    return this.target ?? json['vhost'] ?? this.document.root['vhost'];
  }

  private text(json: Json, name: string, fallback: string | null = null): string {
    const value = json[name];
    if (typeof value === 'string') {
      if (/\p{Surrogate}/u.test(value)) this.mistake(`${name}: expected valid Unicode, found a lone surrogate`);
      return value;
    }
    if ((value === undefined || value === null) && fallback !== null) return fallback;
    this.mistake(`${name}: expected a text, found ${found(value)}`);
    return '';
  }

  private flag(json: Json, name: string, fallback: boolean): boolean {
    const value = json[name];
    if (value === undefined || value === null) return fallback;
    if (typeof value !== 'boolean') this.mistake(`${name}: expected true or false, found ${found(value)}`);
    return value === true;
  }

  private number(json: Json, name: string, fallback: number): number {
    const value = json[name];
    if (value === undefined || value === null) return fallback;
    if (typeof value === 'number' && Number.isSafeInteger(value)) return value;
    this.mistake(`${name}: expected an integer, found ${found(value)}`);
    return fallback;
  }

  private limit(limits: Json, name: string): number {
    const value = this.number(limits, name, -1);
    if (value < -1) this.mistake(`limit ${name}: expected -1 (none) or more, found ${value}`);
    return value;
  }

  /** A comma-separated text in old exports, a list in new ones. */
  private tags(value: unknown): readonly string[] {
    if (value === undefined || value === null || value === '') return [];
    if (typeof value === 'string') return value.split(/[, ]+/).filter((tag) => tag !== '');
    if (Array.isArray(value) && value.every((tag) => typeof tag === 'string')) return value;
    this.mistake('tags: expected a list of texts');
    return [];
  }

  private arguments(json: Json): FieldTable {
    const value = json['arguments'];
    if (value === undefined || value === null || (Array.isArray(value) && value.length === 0)) return [];
    if (isObject(value)) return fieldTable(value);
    this.mistake('arguments: expected an object');
    return [];
  }

  private mistake(text: string): void {
    this.hasMistake = true;
    this.mistakes.push(`${this.place}: ${text}`);
  }
}

/** Reads an object. RabbitMQ sometimes writes one as a list of {name, value} or of [name, value]. */
function namedValues(value: unknown): Json {
  if (!Array.isArray(value)) return isObject(value) ? value : {};
  return Object.fromEntries(
    value.flatMap((item: unknown) => {
      const [name, field]: readonly unknown[] = isObject(item) ? [item['name'], item['value']] : asPair(item);
      return typeof name === 'string' ? [[name, field] as const] : [];
    }),
  );
}

function asPair(item: unknown): readonly unknown[] {
  return Array.isArray(item) && item.length === 2 ? item : [];
}

/** Identifies an item in a message: ` 'orders' in vhost '/'`. */
function placeText(label: unknown, vhost: unknown): string {
  const name = typeof label === 'string' ? label : '';
  return ` '${shortened(name)}'${typeof vhost === 'string' ? ` in vhost '${shortened(vhost)}'` : ''}`;
}

/** Describes a value for a message, without the contents of lists and objects. */
function found(value: unknown): string {
  if (typeof value === 'object' && value !== null) return Array.isArray(value) ? 'a list' : 'an object';
  return shortened(JSON.stringify(value) ?? 'nothing');
}

const SHOWN_CHARS_MAX = 300;

function shortened(text: string): string {
  return text.length > SHOWN_CHARS_MAX ? `${text.slice(0, SHOWN_CHARS_MAX)}...` : text;
}
