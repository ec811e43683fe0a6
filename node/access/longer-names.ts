/**
 * Separates users whose names contain each other. With the rule `^{username}\.`, the key `ann.lee.x` fits both `ann` and
 * `ann.lee`. It belongs to the longer name, if both users have it only through `{username}` in their topic permissions for
 * that exchange.
 *
 * The permissions in the view decide. The sets of names only find candidates, so they may have names that are outdated.
 * No client id is known here, so `{client_id}` stands for any text.
 */
import { rowKey, type TopicPermissionDefinition } from '../../cluster/metadata/definitions.ts';
import type { MetadataView } from '../../cluster/metadata-client.ts';
import { expandVariables, hasWildcardLevel, literal } from './topic-variables.ts';

const USERNAME = '{username}';
const NOTHING = '[^\\s\\S]';
/** A longer name is part of no key. */
const KEY_LENGTH_MAX = 255;

export interface KeyQuestion {
  readonly user: string;
  readonly vhost: string;
  readonly exchange: string;
  readonly kind: 'write' | 'read';
  readonly routingKey: string;
  /** The topic from which the key was derived. It tells `ann/lee` from `ann.lee`. */
  readonly topic: string | null;
}

export interface PatternRunner {
  matches(pattern: string, routingKey: string): boolean;
  /** Counts work besides that of patterns. */
  spend(steps: number): void;
}

export class LongerNames {
  /** The users whose names are whole words of longer names. Only their wildcards can reach into those. */
  readonly shorterNames = new Set<string>();
  private readonly view: MetadataView;
  /** The users with `{username}` in any topic permission, and the lengths of their names. */
  private readonly names = new Set<string>();
  private readonly lengths = new Set<number>();
  /** The runs of whole words in those names. */
  private readonly parts = new Set<string>();
  private changesLeft: number;

  constructor(view: MetadataView) {
    this.view = view;
    for (const row of view.rows('topicPermissions')) this.add(row);
    this.changesLeft = this.names.size;
  }

  /**
   * Follows a change, so that adding a fleet user by user does not read all permissions each time.
   * @param row null for a deletion
   * @returns false if the object should be replaced, because it may have too many outdated names
   */
  follow(row: TopicPermissionDefinition | null): boolean {
    if (row !== null) this.add(row);
    return --this.changesLeft > 0;
  }

  private add(row: TopicPermissionDefinition): void {
    if (!separates(row)) return;
    this.names.add(row.user);
    this.lengths.add(row.user.length);
    if (this.parts.has(row.user)) this.shorterNames.add(row.user);
    for (const part of partsOf(row.user)) {
      this.parts.add(part);
      if (this.names.has(part)) this.shorterNames.add(part);
    }
  }

  /** Returns the user to whom the key belongs, if the rule of the asking user allows it only as a part of that name. */
  ownerOf(question: KeyQuestion, runner: PatternRunner): string | null {
    const { user, vhost, exchange, kind, routingKey, topic } = question;
    const rowOf = (name: string) => this.view.get('topicPermissions', rowKey(name, vhost, exchange));
    const pattern = rowOf(user)?.[kind];
    if (pattern?.includes(USERNAME) !== true) return null;
    const allows = (username: string, rule: string, variable = USERNAME): boolean => {
      const text = rule.replaceAll('{client_id}', '.+').replaceAll(USERNAME, () => variable);
      return runner.matches(expandVariables(text, { username, vhost, clientId: null }), routingKey);
    };
    const owners = this.namesAround(user, routingKey, runner).filter((name) => {
      const row = rowOf(name);
      if (row === null || topic?.includes(name) === false) return false;
      return [row.write, row.read].some((rule) => allows(name, rule) && !allows(name, rule, NOTHING));
    });
    if (owners.length === 0 || !allows(user, pattern)) return null;
    const outsideOwners = owners.map((name) => notWithin(name, user)).join('') + USERNAME;
    return allows(user, pattern, outsideOwners) ? null : owners[0]!;
  }

  /** Returns the longer names in the key that contain the name of the user, the longest first. */
  private namesAround(user: string, routingKey: string, runner: PatternRunner): string[] {
    const found = new Set<string>();
    for (const length of this.lengths) {
      for (let start = 0; length > user.length && start + length <= routingKey.length; start++) {
        const at = routingKey.indexOf(user, start);
        if (at === -1) break;
        if (at + user.length > start + length) continue;
        const name = routingKey.slice(start, start + length);
        runner.spend(length);
        if (this.names.has(name)) found.add(name);
      }
    }
    return [...found].sort((a, b) => b.length - a.length);
  }
}

/** Returns the other users of the exchange whose names are whole words of this one, if both rules use `{username}`. */
export function shorterNamesOf(view: MetadataView, row: TopicPermissionDefinition): string[] {
  return (separates(row) ? partsOf(row.user) : []).filter((name) => {
    const other = view.get('topicPermissions', rowKey(name, row.vhost, row.exchange));
    return other !== null && separates(other);
  });
}

/** Returns the runs of whole words in a name, except the name itself. */
function partsOf(name: string): string[] {
  if (!name.includes('.') || name.length > KEY_LENGTH_MAX) return [];
  const words = name.split('.');
  const runs = words.flatMap((_, start) =>
    words.slice(start).map((_, more) => words.slice(start, start + more + 1).join('.')),
  );
  return [...new Set(runs)].filter((run) => run !== name);
}

/** A name such as `ann.#` must not take the wildcards of `ann`. */
function separates({ user, write, read }: TopicPermissionDefinition): boolean {
  return (write.includes(USERNAME) || read.includes(USERNAME)) && !hasWildcardLevel(user);
}

/** Returns assertions that fail where `user` begins as a part of `name`. */
function notWithin(name: string, user: string): string {
  let assertions = '';
  for (let at = name.indexOf(user); at !== -1; at = name.indexOf(user, at + 1)) {
    const before = at === 0 ? '' : `(?<=${literal(name.slice(0, at))})`;
    assertions += `(?!${before}${literal(name.slice(at))})`;
  }
  return assertions;
}
