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
    const compile = (pattern: string): Wildcard => new Wildcard(pattern, claims);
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

  /** @param routingKey null if the question is not about a topic */
  allows(vhost: string, kind: PermissionKind, name: string, routingKey: string | null): boolean {
    return this.permissions.some(
      (permission) =>
        permission.kind === kind &&
        permission.vhost.matches(vhost, vhost) &&
        permission.name.matches(name, vhost) &&
        (routingKey === null || permission.routingKey?.matches(routingKey, vhost) === true),
    );
  }
}

/** A pattern with `*`. Matching never backtracks. */
export class Wildcard {
  /** The texts between the stars, each split at `{vhost}`. */
  private readonly parts: readonly (readonly string[])[];

  constructor(pattern: string, claims: Claims) {
    const expand = (text: string): string =>
      text.replace(/\{([^{}]+)\}|[^{]+/g, (written, name: string | undefined) => {
        const value = name === undefined ? null : claims[decodePercent(name)];
        return typeof value === 'string' ? value : decodePercent(written);
      });
    this.parts = pattern.split('*').map((part) => part.split('{vhost}').map(expand));
  }

  matches(subject: string, vhost: string): boolean {
    const last = this.parts.length - 1;
    let at = 0;
    for (let index = 0; index <= last; index++) {
      const part = this.parts[index]!.join(vhost);
      const found = index === last ? subject.length - part.length : subject.indexOf(part, at);
      if (found < at || (index === 0 && found !== 0) || !subject.startsWith(part, found)) return false;
      at = found + part.length;
    }
    return true;
  }
}
