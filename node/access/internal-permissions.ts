/**
 * The permissions of internal users, from the metadata. Results are cached until users, permissions or vhosts change;
 * the node subscribes this object to the metadata.
 *
 * A pattern that is invalid or takes too many steps allows nothing, and is reported to `onNote`.
 *
 * Source: RabbitMQ's access control; behaviours 9, 14, 142 to 145.
 */

import { setImmediate as nextTurn } from 'node:timers/promises';
import { type BindingDefinition, type Change, rowKey } from '../../cluster/metadata/definitions.ts';
import type { MetadataListener, MetadataView } from '../../cluster/metadata-client.ts';
import { type Cache, CacheBudget } from '../../proto/base/collections/cache-budget.ts';
import { compilePattern, type Pattern } from '../../proto/base/patterns/pattern.ts';
import { resourceText } from '../../proto/base/text/resource-text.ts';
import { ANY_KEY, type PermissionKind, type Rights, Undecided } from './access.ts';
import { levelPattern } from './level-pattern.ts';
import { type KeyQuestion, LongerNames } from './longer-names.ts';
import { asLevel, expandVariables, markedKey, valuesIn, withoutWildcards } from './topic-variables.ts';

/**
 * Maximum number of cached verdicts and compiled patterns. A full cache is emptied. The limit is needed because clients
 * choose the routing keys.
 */
const VERDICTS_MAX = 20_000;
const PATTERNS_MAX = 2_000;
/** The size of a verdict without its key, and of a compiled pattern for each character. Both may contain a client id. */
const VERDICT_BYTES = 64;
const PATTERN_BYTES_PER_CHARACTER = 500;
/** After this many steps of patterns without a break, further routing keys wait for the next turn. CC can have thousands. */
export const RUN_STEPS_MAX = 1_000_000;

/** The usual ways to write a pattern that allows every key. */
const MATCHES_ALL = /^(\^|\^?(\.[*+]|\(\.[*+]\))\$?|\.)$/;

interface TopicQuestion extends KeyQuestion {
  readonly clientId: string | null;
}

/** The rights of an internal user. They are looked up by the user's name, so they follow changes of the metadata. */
export class UserRights implements Rights {
  readonly expiresAtMs = Number.POSITIVE_INFINITY;
  private readonly permissions: InternalPermissions;
  private readonly user: string;

  constructor(permissions: InternalPermissions, user: string) {
    this.permissions = permissions;
    this.user = user;
  }

  mayEnterVhost(vhost: string): boolean {
    return this.permissions.mayEnterVhost(this.user, vhost);
  }

  isAllowed(vhost: string, kind: PermissionKind, _resource: 'exchange' | 'queue', name: string): boolean {
    return this.permissions.isAllowed(this.user, vhost, kind, name);
  }

  isTopicAllowed(
    vhost: string,
    exchange: string,
    kind: 'write' | 'read',
    routingKey: string,
    clientId: string | null,
    topic: string | null = null,
  ): boolean {
    return this.permissions.isTopicAllowed(this.user, vhost, exchange, kind, routingKey, clientId, topic);
  }

  /** Does nothing, because passwords are checked only at the login. */
  renew(): Promise<null> {
    return Promise.resolve(null);
  }
}

export class InternalPermissions implements MetadataListener, Cache {
  private readonly view: MetadataView;
  private readonly onNote: (note: string) => void;
  private readonly budget: CacheBudget;
  private readonly verdicts = new Map<string, boolean>();
  private readonly patterns = new Map<string, Pattern | null>();
  /** By the text of a topic permission, so there are no more of them than permissions. */
  private readonly levelPatterns = new Map<string, string>();
  private knownLongerNames: LongerNames | null = null;
  /** The steps since the event loop last ran its microtasks. */
  private runSteps = 0;
  private readonly endRun = (): void => {
    this.runSteps = 0;
  };

  /** @param onNote logs a pattern that could not be evaluated */
  constructor(view: MetadataView, onNote: (note: string) => void, budget = new CacheBudget()) {
    this.budget = budget;
    this.view = view;
    this.onNote = onNote;
  }

  rightsOf(user: string): Rights {
    return new UserRights(this, user);
  }

  mayEnterVhost(user: string, vhost: string): boolean {
    return this.view.get('permissions', rowKey(user, vhost)) !== null;
  }

  isAllowed(user: string, vhost: string, kind: PermissionKind, name: string): boolean {
    const key = rowKey(kind, user, vhost, name);
    const known = this.verdicts.get(key);
    if (known !== undefined) return known;
    const permission = this.view.get('permissions', rowKey(user, vhost));
    const place = `${kind} permission of user '${user}' in vhost '${vhost}'`;
    return this.keep(key, permission !== null && this.matches(permission[kind], name, place));
  }

  isTopicAllowed(
    user: string,
    vhost: string,
    exchange: string,
    kind: 'write' | 'read',
    routingKey: string,
    clientId: string | null,
    topic: string | null = null,
  ): boolean {
    return this.topicVerdict({ user, vhost, exchange, kind, routingKey, clientId, topic }, true);
  }

  allowsBinding(binding: BindingDefinition, clientId: string | null, topic: string | null): boolean {
    const { user, vhost, source: exchange, routingKey } = binding;
    return this.topicVerdict({ user, vhost, exchange, kind: 'read', routingKey, clientId, topic }, false);
  }

  /** See `TopicRights`. The router cannot wait for another turn. */
  splitsLevel(
    { user, vhost, source: exchange, routingKey, isExternal }: BindingDefinition,
    filter: string,
    topic: string,
  ): boolean {
    if (isExternal === true) return false;
    const question = { user, vhost, exchange, kind: 'read', routingKey, clientId: null, topic: null } as const;
    if (this.topicVerdict({ ...question, topic: filter }, false) || !this.topicVerdict(question, false)) return false;
    // A topic without slashes is a routing key, which many publishers write for their AMQP consumers.
    return topic.includes('/') || this.ownerOf({ ...question, routingKey: topic }) !== null;
  }

  get shorterNames(): ReadonlySet<string> {
    return this.longerNames.shorterNames;
  }

  longerOwnerOf({ user, vhost, source: exchange, isExternal }: BindingDefinition, routingKey: string): string | null {
    if (isExternal === true || !this.shorterNames.has(user)) return null;
    const key = rowKey('own', user, vhost, exchange, routingKey);
    if (this.verdicts.get(key) === true) return null;
    const owner = this.ownerOf({ user, vhost, exchange, kind: 'read', routingKey, topic: null });
    if (owner === null) this.keep(key, true);
    return owner;
  }

  /** See `RouteGuards`. A token or a login server has allowed all keys. */
  mayCarry({ user, vhost, destination: exchange, isExternal }: BindingDefinition, routingKey: string): boolean {
    const question = { user, vhost, exchange, kind: 'write', routingKey, clientId: null, topic: null } as const;
    return isExternal === true || this.topicVerdict(question, false);
  }

  /** Returns the user with a longer name who takes this key from the asking one, or null. */
  ownerOf(question: KeyQuestion): string | null {
    const { vhost, exchange } = question;
    return this.longerNames.ownerOf(question, {
      matches: (pattern, routingKey) =>
        this.matches(pattern, routingKey, `topic permissions on ${resourceText('exchange', exchange, vhost)}`),
      spend: (steps) => this.spend(steps),
    });
  }

  private get longerNames(): LongerNames {
    this.knownLongerNames ??= new LongerNames(this.view);
    return this.knownLongerNames;
  }

  private topicVerdict(question: TopicQuestion, mayWait: boolean): boolean {
    const { user, vhost, exchange, kind, routingKey, clientId, topic } = question;
    const pattern = this.view.get('topicPermissions', rowKey(user, vhost, exchange))?.[kind];
    if (pattern === undefined) return true;
    // A pattern that only excludes some keys matches `#` too.
    if (kind === 'write' && routingKey === ANY_KEY) return MATCHES_ALL.test(pattern);
    const id = clientId === null ? '' : `:${clientId}`;
    const key = rowKey('topic', kind, user, vhost, exchange, routingKey, id, topic ?? '');
    const known = this.verdicts.get(key);
    if (known !== undefined) return known;
    if (mayWait && this.runSteps >= RUN_STEPS_MAX) throw new Undecided(nextTurn());
    const given = { username: user, vhost, clientId };
    const variables = kind === 'read' ? withoutWildcards(given) : given;
    const place = `topic ${kind} permission of user '${user}' on ${resourceText('exchange', exchange, vhost)}`;
    if (!this.matches(expandVariables(pattern, variables), routingKey, place)) return this.keep(key, false);
    if (this.ownerOf(question) !== null) return this.keep(key, false);
    const values = valuesIn(pattern, variables);
    if (topic === null || values.length === 0) return this.keep(key, true);
    const byLevels = expandVariables(this.levelPatterns.getOrInsertComputed(pattern, levelPattern), variables, asLevel);
    return this.keep(key, this.matches(byLevels, markedKey({ routingKey, topic }, values), place));
  }

  /** Empties the cache if one of the tables that it depends on has changed. */
  onChanges(changes: readonly Change[]): void {
    for (const { table, after } of changes) {
      if (table === 'topicPermissions' && this.knownLongerNames?.follow(after) === false) this.knownLongerNames = null;
    }
    for (const { table } of changes) {
      if (table === 'users' || table === 'permissions' || table === 'topicPermissions' || table === 'vhosts') {
        this.verdicts.clear();
        this.levelPatterns.clear();
        return;
      }
    }
  }

  clear(): boolean {
    this.verdicts.clear();
    this.patterns.clear();
    return false;
  }

  /** The number of cached verdicts, for tests of the limit. */
  get verdictCount(): number {
    return this.verdicts.size;
  }

  private keep(key: string, verdict: boolean): boolean {
    if (this.verdicts.size >= VERDICTS_MAX) this.verdicts.clear();
    this.budget.keep(this, VERDICT_BYTES + key.length);
    this.verdicts.set(key, verdict);
    return verdict;
  }

  private matches(text: string, subject: string, place: string): boolean {
    const pattern = this.patternOf(text, place);
    if (pattern === null) return false;
    const outcome = pattern.test(subject);
    this.spend(pattern.lastStepCount);
    if (outcome === 'too-complex') {
      this.onNote(`${place}: the pattern '${text}' takes too many steps on '${subject}', which counts as refused`);
    }
    return outcome === 'match';
  }

  private spend(steps: number): void {
    if (this.runSteps === 0 && steps > 0) queueMicrotask(this.endRun);
    this.runSteps += steps;
  }

  /**
   * Returns the compiled pattern, or null if it is invalid. The empty pattern means ^$, which allows only the empty
   * name.
   */
  private patternOf(text: string, place: string): Pattern | null {
    const known = this.patterns.get(text);
    if (known !== undefined) return known;
    const compiled = compilePattern(text === '' ? '^$' : text);
    if (compiled.type === 'error') {
      this.onNote(
        `${place}: the pattern '${text}' is invalid (${compiled.message} at ${compiled.at}) and allows nothing`,
      );
    }
    const pattern = compiled.type === 'pattern' ? compiled : null;
    if (this.patterns.size >= PATTERNS_MAX) this.patterns.clear();
    this.budget.keep(this, PATTERN_BYTES_PER_CHARACTER * text.length);
    this.patterns.set(text, pattern);
    return pattern;
  }
}
