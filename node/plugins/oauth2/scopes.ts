/**
 * Turns scopes, without their prefix, into tags and permissions. Pure.
 *
 *   tag:TAG
 *   configure|write|read:VHOST/NAME[/ROUTING_KEY]
 *
 * The parts are URL-encoded patterns. `*` matches any text. `{vhost}` and `{CLAIM}` stand for the vhost and for a claim of
 * the token; their values are never treated as patterns.
 *
 * Source: RabbitMQ's documentation of OAuth 2 scopes.
 */
import { unescape as decodePercent } from 'node:querystring';
import type { PermissionKind } from '../../access/access.ts';
import { asLevel, hasWildcardLevel, markedKey } from '../../access/topic-variables.ts';

export type Claims = Readonly<Record<string, unknown>>;

interface Permission {
  readonly kind: string;
  readonly vhost: Wildcard;
  readonly name: Wildcard;
  /** Null allows no routing key. */
  readonly routingKey: Wildcard | null;
}

export class Scopes {
  readonly tags: readonly string[];
  private readonly permissions: Permission[] = [];

  /** Scopes of other forms are ignored. */
  constructor(scopes: readonly string[], claims: Claims) {
    this.tags = scopes.filter((scope) => scope.startsWith('tag:')).map((scope) => scope.slice('tag:'.length));
    const compiled = new Map<string, Wildcard>();
    const compile = (pattern: string): Wildcard =>
      compiled.get(pattern) ?? compiled.set(pattern, new Wildcard(pattern, claims)).get(pattern)!;
    for (const scope of scopes) {
      const match = /^(configure|write|read):([^/]*)\/([^/]*)(?:\/([^/]*))?$/.exec(scope);
      if (match === null) continue;
      const [, kind = '', vhost = '', name = '', key] = match;
      const routingKey = key === undefined ? null : compile(key);
      this.permissions.push({ kind, vhost: compile(vhost), name: compile(name), routingKey });
    }
  }

  hasVhost(vhost: string): boolean {
    return this.permissions.some((permission) => permission.vhost.matches(vhost, vhost));
  }

  namesTopics(vhost: string, exchange: string): boolean {
    return this.permissions.some(
      ({ kind, vhost: vhosts, name, routingKey }) =>
        kind === 'read' && routingKey !== null && vhosts.matches(vhost, vhost) && name.matches(exchange, vhost),
    );
  }

  /**
   * @param routingKey null if the question is not about a topic
   * @param topic the topic with slashes from which the key is derived
   */
  allows(
    vhost: string,
    kind: PermissionKind,
    name: string,
    routingKey: string | null,
    topic: string | null = null,
  ): boolean {
    return this.permissions.some(
      (permission) =>
        permission.kind === kind &&
        permission.vhost.matches(vhost, vhost) &&
        permission.name.matches(name, vhost) &&
        (routingKey === null || permission.routingKey?.matchesKey(kind, routingKey, topic, vhost) === true),
    );
  }
}

/** A pattern with `*`. Matching never backtracks. */
export class Wildcard {
  /** The texts between the stars, as lists where they are split at `{vhost}`. */
  private readonly parts: readonly (string | readonly string[])[];
  /** No shorter text can match. A claim can make the parts very long. */
  private readonly lengthMin: number;
  private readonly pattern: string;
  /** The claims that the pattern uses, or null if it has no variables. */
  private readonly used: Map<string, string> | null = null;

  constructor(pattern: string, claims: Claims) {
    this.pattern = pattern;
    if (!/[{%]/.test(pattern)) {
      this.parts = pattern.split('*');
      this.lengthMin = 0;
      return;
    }
    const used = new Map<string, string>();
    this.used = used;
    // Unlike `replace`, the operator + does not copy a claim for each of its uses.
    const expand = (text: string): string =>
      [...text.matchAll(/\{([^{}]+)\}|[^{]+|\{/g)].reduce((expanded, [written, name]) => {
        const value = name === undefined ? null : claims[decodePercent(name)];
        if (typeof value === 'string') used.set(decodePercent(name!), value);
        return expanded + (typeof value === 'string' ? value : decodePercent(written));
      }, '');
    const parts = pattern.split('*').map((part) => part.split('{vhost}').map(expand));
    this.parts = parts.map((texts) => (texts.length === 1 ? texts[0]! : texts));
    this.lengthMin = parts.flat().reduce((sum, text) => sum + text.length, 0);
  }

  /**
   * Like `matches`. A variable never allows a wildcard in a binding key. In a topic with slashes, a dot next to a variable
   * must separate levels, and a dot within it must not.
   */
  matchesKey(kind: PermissionKind, routingKey: string, topic: string | null, vhost: string): boolean {
    if (!this.matches(routingKey, vhost)) return false;
    if (this.used === null) return true;
    const values = [...this.used.values(), ...(this.pattern.includes('{vhost}') ? [vhost] : [])];
    if (kind === 'read' && values.some(hasWildcardLevel)) return false;
    if (topic === null) return true;
    const claims = Object.fromEntries([...this.used].map(([name, value]) => [name, asLevel(value)]));
    return new Wildcard(this.pattern, claims).matches(markedKey({ routingKey, topic }, values), asLevel(vhost));
  }

  matches(subject: string, vhost: string): boolean {
    if (subject.length < this.lengthMin) return false;
    const last = this.parts.length - 1;
    let at = 0;
    for (let index = 0; index <= last; index++) {
      const texts = this.parts[index]!;
      const part = typeof texts === 'string' ? texts : texts.join(vhost);
      const found = index === last ? subject.length - part.length : subject.indexOf(part, at);
      if (found < at || (index === 0 && found !== 0) || !subject.startsWith(part, found)) return false;
      at = found + part.length;
    }
    return true;
  }
}
