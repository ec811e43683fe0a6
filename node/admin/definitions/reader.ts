/**
 * Converts RabbitMQ's definitions.json into metadata commands. They are ordered so that each object comes after the
 * objects that it needs: virtual hosts before queues, queues before bindings.
 *
 * Checks the types of all fields. Does not know the metadata.
 */
import { PREDECLARED_EXCHANGES } from '../../../cluster/metadata/apply-vhost.ts';
import type { Command } from '../../../cluster/metadata/commands.ts';
import type { OwnGroup, QueueDefinition, UserDefinition } from '../../../cluster/metadata/definitions.ts';
import { GROUP_FIELDS, GROUP_LIMITS, groupProblem } from '../../../cluster/metadata/group-settings.ts';
import { INTERNAL_QUEUE_PREFIX, isInternalQueue } from '../../../cluster/metadata/internal-queue.ts';
import { findField } from '../../../proto/amqp091/field-table.ts';
import { isObject } from '../../../proto/base/text/json.ts';
import { runAtOnce, type Steps } from '../../base/slices.ts';
import { secretMistake } from '../../config/secret-checks.ts';
import { CLUSTER_NAME, HASH_PARAMETER, OPERATOR_POLICY, VHOST_LIMITS } from '../parameters/stored-parameters.ts';
import { type DefinitionsDocument, documentOfLists, type Json, parseDocument, UnreadableDocument } from './document.ts';
import { FieldReader, found, impliedHashing, namedValues, parameterValue, placeText, shortened } from './fields.ts';
import { LINK_QUEUE_NAMES, readLinkQueueName } from './link-queue-names.ts';

const PROTECTION = 'protected_from_deletion';

export interface DefinitionsFile {
  /** The name within a folder. Null for a single file. */
  readonly name: string | null;
  readonly text: string;
}

/** The text of one file, or several files that are imported together. */
export type DefinitionsInput = string | readonly DefinitionsFile[];

export interface DefinitionItem {
  readonly command: Command;
  /** Identifies the item in messages, for example `queues[3] 'orders' in vhost '/'`. */
  readonly place: string;
  /** For example `line 3, column 14`. The name of the file comes first, if the file has one. */
  readonly position: string;
  /** False for a queue that gets the default type of its virtual host. */
  readonly hasType: boolean;
  /** A step that only makes room for other items. A preview does not list it. */
  readonly isAuxiliary?: true;
}

export interface ReadDefinitions {
  readonly items: readonly DefinitionItem[];
  /** The plain passwords in the file. Their users in `items` have an empty hash so far. */
  readonly passwords: ReadonlyMap<UserDefinition, string>;
  readonly mistakes: readonly string[];
  /** One line for each queue type that Warren does not have. These queues are not in `items`. */
  readonly unsupported: readonly string[];
  /** All names in the file, including those of invalid items. */
  readonly names: Readonly<Record<'vhosts' | 'users', ReadonlySet<unknown>>>;
}

/** A document and the prefix for messages about it. */
type NamedDocument = DefinitionsDocument & { readonly prefix: string };

/** Reading stops after this number of mistakes. */
export const MISTAKES_MAX = 1000;

/** The node that imports. New transient queues belong to it. */
export interface ImportingNode {
  readonly nodeId: string;
  readonly incarnation: number;
}

/** @param target the virtual host that gets all objects; users, permissions and other global sections are then ignored */
export function* readDefinitions(
  input: DefinitionsInput,
  node: ImportingNode,
  target: string | null = null,
): Steps<ReadDefinitions> {
  const { documents, mistakes } = yield* parseAll(input);
  const reader = new DefinitionsReader(documents, node, target);
  if (mistakes.length > 0) reader.mistakes.push(...mistakes);
  else yield* reader.readAll();
  return reader;
}

/** Reads the lists of a backup. It continues after any number of mistakes. */
export function* readSaved(
  lists: Readonly<Record<string, readonly Json[]>>,
  node: ImportingNode,
): Steps<ReadDefinitions> {
  const reader = new DefinitionsReader([{ ...documentOfLists(lists), prefix: '' }], node, null, true);
  yield* reader.readAll();
  return reader;
}

/** Returns the names of the users. @throws UnreadableDocument */
export function usersIn(input: DefinitionsInput): readonly string[] {
  const { documents, mistakes } = runAtOnce(parseAll(input));
  if (mistakes.length > 0) throw new UnreadableDocument(mistakes.join('\n'));
  const users = documents.flatMap((document) => [...document.items('users')]).filter(isObject);
  return users.flatMap(({ name }) => (typeof name === 'string' ? [name] : []));
}

export function filesOf(input: DefinitionsInput): readonly DefinitionsFile[] {
  return typeof input === 'string' ? [{ name: null, text: input }] : input;
}

export function mistakeAt({ position, place }: Pick<DefinitionItem, 'position' | 'place'>, text: string): string {
  return `${position === '' ? '' : `${position}: `}${place}: ${text}`;
}

function* parseAll(input: DefinitionsInput): Steps<{ documents: NamedDocument[]; mistakes: string[] }> {
  const documents: NamedDocument[] = [];
  const mistakes: string[] = [];
  for (const { name, text } of filesOf(input)) {
    const prefix = name === null ? '' : `${name}, `;
    try {
      documents.push({ ...(yield* parseDocument(text)), prefix });
    } catch (error) {
      if (!(error instanceof UnreadableDocument)) throw error;
      mistakes.push(prefix + error.message);
    }
  }
  return { documents, mistakes };
}

class DefinitionsReader implements ReadDefinitions {
  readonly items: DefinitionItem[] = [];
  readonly passwords = new Map<UserDefinition, string>();
  readonly mistakes: string[] = [];
  readonly unsupported: string[] = [];
  readonly names = { vhosts: new Set<unknown>(), users: new Set<unknown>() };
  private readonly documents: readonly NamedDocument[];
  private readonly node: ImportingNode;
  private readonly target: string | null;
  private readonly isBackup: boolean;
  private readonly fields = new FieldReader((text) => this.mistake(text));
  /** Values of the `vhost-limits` parameters. Some exports have the limits of a virtual host only there. */
  private readonly limitsByVhost = new Map<unknown, unknown>();
  /** The virtual hosts that the items name themselves. */
  private readonly ownVhosts = new Set<string>();
  private lacksVhost = false;
  /** The root of the document that is being read. `current` describes the item that is being read. */
  private root: Json = {};
  private current = { place: '', position: '', hasType: true };

  constructor(documents: readonly NamedDocument[], node: ImportingNode, target: string | null, isBackup = false) {
    this.isBackup = isBackup;
    this.documents = documents;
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
    yield* this.each(LINK_QUEUE_NAMES, 'link', (json) =>
      readLinkQueueName(json, this.vhostOf(json), this.fields, (text) => this.mistake(text)),
    );
    yield* this.each('policies', 'name', (json) => this.policyOf(json, false));
    yield* this.each('exchanges', 'name', (json) => this.exchange(json));
    yield* this.each('queues', 'name', (json) => this.queue(json));
    yield* this.each('bindings', 'source', (json) => this.binding(json));
    yield* this.each('message_groups', 'queue', (json) => this.groups(json));
    if (this.lacksVhost && this.ownVhosts.size + this.names.vhosts.size === 0) {
      this.mistakes.splice(
        0,
        Infinity,
        'the file names no virtual host, like the export of a single one: choose a virtual host to import it into',
      );
    }
    if (this.target === null || this.ownVhosts.size < 2) return;
    const merged = `${this.ownVhosts.size} virtual hosts, which would all be merged into '${this.target}'`;
    this.mistakes.push(`the file has objects of ${merged}: import it without a virtual host`);
  }

  private *collectLimits(): Steps<void> {
    for (const document of this.documents) {
      this.root = document.root;
      for (const json of document.items('parameters')) {
        if (isObject(json) && json['component'] === VHOST_LIMITS)
          this.limitsByVhost.set(this.givenVhost(json), json['value']);
        yield;
      }
    }
  }

  private *each(section: string, label: string, read: (json: Json) => Command | null): Steps<void> {
    for (const document of this.documents) {
      const { root, prefix } = document;
      this.root = root;
      const list = root[section] ?? [];
      if (!Array.isArray(list)) this.mistakes.push(`${prefix}${section}: expected a list, found ${typeof list}`);
      const positions = document.positions(section);
      let index = 0;
      for (const json of document.items(section)) {
        if (this.mistakes.length >= MISTAKES_MAX && !this.isBackup) return;
        yield;
        this.current = { place: `${section}[${index++}]`, position: prefix + positions.next().value, hasType: true };
        if (isObject(json)) this.readItem(json, label, read);
        else this.mistake('expected an object');
      }
    }
  }

  private readItem(json: Json, label: string, read: (json: Json) => Command | null): void {
    this.current.place += placeText(json[label], this.givenVhost(json));
    if (typeof json['vhost'] === 'string') this.ownVhosts.add(json['vhost']);
    const mistakeCount = this.mistakes.length;
    const command = read(json);
    if (command !== null && this.mistakes.length === mistakeCount) this.items.push({ command, ...this.current });
  }

  private mistake(text: string): void {
    this.mistakes.push(mistakeAt(this.current, text));
  }

  private vhost(json: Json): Command {
    this.names.vhosts.add(json['name']);
    const metadata = isObject(json['metadata']) ? json['metadata'] : {};
    const type = json['default_queue_type'] ?? metadata['default_queue_type'];
    const hasType = type !== undefined && type !== null && type !== 'undefined';
    const merged = { ...json, ...metadata };
    return {
      type: 'put-vhost',
      mode: 'put',
      vhost: {
        name: this.fields.text(json, 'name'),
        description: this.fields.text({ ...metadata, ...json }, 'description', ''),
        tags: this.fields.tags(json['tags'] ?? metadata['tags']),
        defaultQueueType: hasType ? this.queueType(type, 'default queue type') : null,
        isTracing: this.fields.flag(json, 'tracing', false),
        ...(PROTECTION in merged && { isProtected: this.fields.flag(merged, PROTECTION, false) }),
        ...this.vhostLimits(json['limits'], this.limitsByVhost.get(json['name'])),
      },
    };
  }

  private vhostLimits(...sources: readonly unknown[]): { readonly maxConnections: number; readonly maxQueues: number } {
    const byName = Object.fromEntries(sources.flatMap((source) => Object.entries(namedValues(source))));
    return {
      maxConnections: this.fields.limit(byName, 'max-connections'),
      maxQueues: this.fields.limit(byName, 'max-queues'),
    };
  }

  private user(json: Json): Command {
    const limits = isObject(json['limits']) ? json['limits'] : {};
    const name = this.fields.text(json, 'name');
    this.names.users.add(name);
    const user = {
      name,
      passwordHash: this.fields.text(json, 'password_hash', ''),
      hashingAlgorithm: this.fields.text(json, 'hashing_algorithm', impliedHashing(this.root)),
      tags: this.fields.tags(json['tags']),
      maxConnections: this.fields.limit(limits, 'max-connections'),
      maxChannels: this.fields.limit(limits, 'max-channels'),
    };
    // A user with neither a hash nor a password cannot log in with a password.
    const password = this.fields.text(json, 'password', '');
    if (user.passwordHash === '' && password !== '') {
      const mistake = secretMistake(password);
      if (mistake !== null) this.mistake(`password: ${mistake}; if it is the real password, give its password_hash`);
      this.passwords.set(user, password);
    }
    return { type: 'put-user', mode: 'put', user };
  }

  private permission(json: Json): Command {
    return {
      type: 'put-permission',
      permission: {
        user: this.fields.text(json, 'user'),
        vhost: this.vhostOf(json),
        configure: this.fields.text(json, 'configure'),
        write: this.fields.text(json, 'write'),
        read: this.fields.text(json, 'read'),
      },
    };
  }

  private topicPermission(json: Json): Command {
    return {
      type: 'put-topic-permission',
      permission: {
        user: this.fields.text(json, 'user'),
        vhost: this.vhostOf(json),
        exchange: this.fields.text(json, 'exchange'),
        write: this.fields.text(json, 'write'),
        read: this.fields.text(json, 'read'),
      },
    };
  }

  private parameter(json: Json, vhost: string): Command | null {
    const component = this.fields.text(json, 'component');
    const value = parameterValue(json, this.root);
    if (component === VHOST_LIMITS) return this.limitParameter(vhost, value);
    if (component === OPERATOR_POLICY) return this.operatorPolicy(json, vhost, namedValues(value));
    return { type: 'put-parameter', parameter: { component, vhost, name: this.fields.text(json, 'name'), value } };
  }

  private globalParameter(json: Json): Command | null {
    const name = this.fields.text(json, 'name');
    const value = parameterValue(json, this.root);
    if (name === HASH_PARAMETER) return null; // this hash belongs to the exporting cluster
    if (name === CLUSTER_NAME && typeof value === 'string') return { type: 'set-cluster-name', name: value };
    return { type: 'put-parameter', parameter: { component: '', vhost: '', name, value } };
  }

  /** The command for a virtual host in the same file already contains its limits. */
  private limitParameter(name: string, value: unknown): Command | null {
    return this.names.vhosts.has(name) ? null : { type: 'change-vhost', name, changes: this.vhostLimits(value) };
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
        name: this.fields.text(json, 'name'),
        pattern: this.fields.text(json, 'pattern'),
        applyTo: this.fields.text(json, 'apply-to', 'all'),
        definition: namedValues(definition),
        priority: this.fields.number(json, 'priority', 0),
      },
    };
  }

  private exchange(json: Json): Command | null {
    const name = this.fields.text(json, 'name');
    // The broker declares these exchanges itself.
    if (PREDECLARED_EXCHANGES.some((known) => known.name === name)) return null;
    if (name.startsWith('amq.rabbitmq.') && !this.isBackup) return null;
    return {
      type: 'declare-exchange',
      exchange: {
        vhost: this.vhostOf(json),
        name,
        type: this.fields.text(json, 'type'),
        isDurable: this.fields.flag(json, 'durable', true),
        isAutoDelete: this.fields.flag(json, 'auto_delete', false),
        isInternal: this.fields.flag(json, 'internal', false),
        arguments: this.fields.arguments(json, !this.isBackup),
        user: 'rmq-internal',
      },
    };
  }

  private queue(json: Json): Command | null {
    const args = this.fields.arguments(json, !this.isBackup);
    const argument = findField(args, 'x-queue-type');
    const givenType = argument?.t === 'S' ? argument.v : (json['type'] ?? null);
    this.current.hasType = argument !== null || givenType !== null;
    const type = this.queueType(givenType ?? 'classic', 'queue type');
    if (type === null) return null;
    const isDurable = this.fields.flag(json, 'durable', true);
    const { nodeId, incarnation } = this.node;
    const queue: QueueDefinition = {
      id: 0,
      vhost: this.vhostOf(json),
      name: this.fields.text(json, 'name'),
      type,
      isDurable,
      isExclusive: false,
      isAutoDelete: this.fields.flag(json, 'auto_delete', false),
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

  private groups(json: Json): Command {
    const groups = json['groups'] as readonly OwnGroup[]; // a mistake discards the command
    if (!Array.isArray(groups) || !groups.every(isObject)) this.mistake('groups: expected a list of objects');
    else
      for (const { key, ...values } of groups) {
        const problem = groupProblem(key, values, GROUP_FIELDS);
        if (problem !== null) this.mistake(`group ${JSON.stringify(key)}: ${problem}`);
      }
    const name = this.fields.text(json, 'queue');
    return { type: 'change-groups', vhost: this.vhostOf(json), name, groups, fields: GROUP_LIMITS }; // a pause stays
  }

  private queueType(type: unknown, what: string): QueueDefinition['type'] | null {
    if (type === 'classic' || type === 'quorum' || type === 'stream') return type;
    const isName = typeof type === 'string';
    const text = `unsupported ${what} ${isName ? `'${shortened(type)}'` : found(type)}: expected classic, quorum or stream`;
    (isName ? this.unsupported : this.mistakes).push(mistakeAt(this.current, text));
    return null;
  }

  private binding(json: Json): Command | null {
    if (json['source'] === '') return null; // the default exchange reaches every queue without a binding
    const kind = this.fields.text(json, 'destination_type', 'queue');
    if (kind !== 'queue' && kind !== 'exchange') {
      this.mistake(`destination_type '${kind}': expected queue or exchange`);
    }
    return {
      type: 'declare-binding',
      binding: {
        vhost: this.vhostOf(json),
        source: this.fields.text(json, 'source'),
        destinationKind: kind === 'exchange' ? 'exchange' : 'queue',
        destination: this.fields.text(json, 'destination'),
        routingKey: this.fields.text(json, 'routing_key', ''),
        arguments: this.fields.arguments(json, !this.isBackup),
        user: this.fields.text(json, 'user', 'rmq-internal'),
        ...(this.fields.flag(json, 'external_user', false) && { isExternal: true }),
      },
    };
  }

  private vhostOf(json: Json): string {
    this.lacksVhost ||= this.givenVhost(json) === undefined;
    return this.fields.text({ vhost: this.givenVhost(json) }, 'vhost');
  }

  /** Returns the virtual host of an item. A file may name the virtual host once, instead of in each item. */
  private givenVhost(json: Json): unknown {
    return this.target ?? json['vhost'] ?? this.root['vhost'];
  }
}
