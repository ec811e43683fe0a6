/**
 * Checks passwords with a simple bind to an LDAP server, and decides tags and permissions with the configured queries.
 *
 * Source: the documented behaviour of RabbitMQ's rabbit_auth_backend_ldap.
 */

import { hash } from 'node:crypto';
import { errorText } from '../../../proto/base/error-text.ts';
import type { AuthResult } from '../../access/access.ts';
import { AskedRights, type PermissionServer } from '../../access/asked-rights.ts';
import type { Backend, BackendContext, Login } from '../../access/backends/backend.ts';
import { type ErlangTerm, parseErlangTerm } from '../../config/classic/erlang-terms.ts';
import { Secret } from '../../config/secret.ts';
import { checkSupported, secureOptions } from '../../network/tls/secure-options.ts';
import { BindRefused } from './connection.ts';
import { LdapPool } from './pool.ts';
import { compileQuery, compileTagQueries, type Query, type QueryContext, Unreadable } from './queries.ts';
import { type LdapCredentials, type LdapSettings, ldapSettings } from './settings.ts';
import { fill, fillDn, userVariables, type Variables } from './templates.ts';

interface LdapUser {
  readonly dn: string;
  /** The identity that runs the queries for this user. */
  readonly searcher: LdapCredentials;
}

/** A refusal that concerns the user. A refused bind of the node's own account does not. */
class Denied extends Error {}

/** @throws Error for missing or invalid settings */
export async function createLdap(node: BackendContext): Promise<Backend> {
  const config = node.config.read(ldapSettings);
  const context = { ...node, config };
  if (config.ldapServers.length === 0) throw new Error('auth_backends has ldap: expected auth_ldap.servers.1');
  if (config.ldapDnLookupAttribute !== '' && config.ldapDnLookupBase === '') {
    throw new Error('auth_ldap.dn_lookup_attribute is set: expected auth_ldap.dn_lookup_base');
  }
  checkSupported(config.ldapTls);
  const pool = new LdapPool(context, {
    port: config.ldapPort,
    encryption: config.ldapUseTls ? 'tls' : config.ldapUseStartTls ? 'starttls' : 'none',
    tls: await secureOptions(config.ldapTls),
    timeoutMs: config.ldapTimeoutMs,
    idleTimeoutMs: config.ldapIdleTimeoutMs,
  });
  return new LdapBackend(context, pool);
}

class LdapBackend implements Backend {
  private readonly context: BackendContext<LdapSettings>;
  private readonly pool: LdapPool;
  private readonly queries: Readonly<Record<'vhost' | 'resource' | 'topic', Query>>;
  private readonly tagQueries: ReturnType<typeof compileTagQueries>;

  constructor(context: BackendContext<LdapSettings>, pool: LdapPool) {
    const { config } = context;
    this.context = context;
    this.pool = pool;
    this.queries = {
      vhost: compileSetting('vhost_access', config.ldapVhostQuery, compileQuery),
      resource: compileSetting('resource_access', config.ldapResourceQuery, compileQuery),
      topic: compileSetting('topic_access', config.ldapTopicQuery, compileQuery),
    };
    this.tagQueries = compileSetting('tags', config.ldapTagQueries, compileTagQueries);
  }

  authenticate(login: Login): Promise<AuthResult> {
    // A refusal, or a fault of the server: either way, the login is refused.
    return this.login(login).catch((error: unknown) => ({
      type: 'refused',
      reason: `user '${login.user}': ${errorText(error)}`,
      isUnanswered: !(error instanceof Denied || error instanceof Unreadable),
    }));
  }

  authorise(login: Login): Promise<AuthResult> {
    // Without `other_bind`, the queries run as the user, which needs the password.
    return this.authenticate(this.context.config.ldapOtherBind === 'as_user' ? login : { ...login, password: null });
  }

  private async login({ user, password, vhost, clientId }: Login): Promise<AuthResult> {
    // Servers treat these credentials as an anonymous bind, which succeeds (RFC 4513, section 5.1.2).
    if (user === '' || password === '' || password?.startsWith('\0')) throw new Denied('empty name or password');
    const { config, answers } = this.context;
    const names = userVariables(user);
    const { dn, searcher } = await (password === null
      ? this.findUser(names)
      : this.bindUser(names, new Secret(password)));
    const question: QueryContext = {
      directory: this.pool.as(searcher),
      variables: {
        ...names,
        user_dn: dn,
        ...(vhost === undefined ? {} : { vhost }),
        ...(clientId === undefined ? {} : { client_id: clientId }),
      },
      groupBase: config.ldapGroupLookupBase || config.ldapDnLookupBase,
      onUnknown: (reason) => this.context.onNote(`LDAP: a query for user '${user}' has no result: ${reason}`),
    };
    const tags: string[] = [];
    for (const [tag, query] of this.tagQueries) if (await query(question, true)) tags.push(tag);
    // Answers are cached per password, so that failed searches with an old password do not affect newer logins.
    const who = ['ldap', user, dn, clientId ?? '', hash('sha256', searcher.password.expose(), 'base64')];
    return { type: 'accepted', user, tags, rights: new AskedRights(answers, who, this.permissionsOf(question)) };
  }

  private async bindUser(names: Variables, password: Secret): Promise<LdapUser> {
    const { ldapDnLookupAttribute, ldapDnLookupBind, ldapOtherBind, ldapUserBindPattern, ldapUserDnPattern } =
      this.context.config;
    const isLookupFirst = ldapDnLookupAttribute !== '' && ldapDnLookupBind !== 'as_user';
    const foundDn = isLookupFirst ? await this.dnOf(names, ldapDnLookupBind, true) : null;
    const own = { dn: foundDn ?? fillDn(ldapUserBindPattern || ldapUserDnPattern, names), password };
    await this.pool
      .use(own, () => Promise.resolve())
      .catch((error: unknown) => {
        throw error instanceof BindRefused ? new Denied(error.message) : error;
      });
    return {
      dn: foundDn ?? (await this.dnOf(names, own, true)),
      searcher: ldapOtherBind === 'as_user' ? own : ldapOtherBind,
    };
  }

  /** Finds the entry of a user whose name was proven by a certificate or by another backend. */
  private async findUser(names: Variables): Promise<LdapUser> {
    const { ldapDnLookupBind, ldapOtherBind: searcher } = this.context.config;
    if (searcher === 'as_user') throw new Denied('a login without a password needs auth_ldap.other_bind');
    const dn = await this.dnOf(names, ldapDnLookupBind === 'as_user' ? searcher : ldapDnLookupBind, false);
    return { dn, searcher };
  }

  /**
   * Returns the DN that the search finds. If it finds none, returns the DN from the pattern, as RabbitMQ does.
   * @param hasPassword true if a bind proves that the user exists
   */
  private async dnOf(names: Variables, searcher: LdapCredentials, hasPassword: boolean): Promise<string> {
    const { ldapDnLookupAttribute: attribute, ldapDnLookupBase: base, ldapUserDnPattern } = this.context.config;
    const patternDn = fillDn(ldapUserDnPattern, names);
    if (attribute === '') return patternDn;
    const value = fill(ldapUserDnPattern, names);
    const directory = this.pool.as(searcher);
    let found = await directory.find(base, 'sub', { attribute, value });
    // With the default pattern, the client could name any DN, also one outside of the base.
    if (found.length === 0 && value !== names['username']) {
      found = hasPassword ? [patternDn] : await directory.find(patternDn, 'base', null);
    }
    if (found.length !== 1)
      throw new Denied(`${found.length} entries below '${base}' have this ${attribute}, expected 1`);
    return found[0]!;
  }

  private permissionsOf(question: QueryContext): PermissionServer {
    const { queries, context } = this;
    const ask = (query: Query, more: Variables): Promise<boolean | null> =>
      query({ ...question, variables: { ...question.variables, ...more } }, true).catch((error: unknown) => {
        // A fault of the server, or an invalid pattern.
        context.onNote(`LDAP: a query for user '${question.variables['username']}' failed: ${errorText(error)}`);
        return null;
      });
    return {
      mayEnterVhost: (vhost) => ask(queries.vhost, { vhost }),
      isAllowed: (vhost, permission, resource, name) => ask(queries.resource, { vhost, permission, resource, name }),
      isTopicAllowed: ({ vhost, kind, exchange, routingKey, clientId }) =>
        ask(queries.topic, {
          vhost,
          permission: kind,
          resource: 'topic',
          name: exchange,
          routing_key: routingKey,
          'variable_map.username': question.variables['username'] ?? '',
          'variable_map.vhost': vhost,
          ...(clientId === null ? {} : { 'variable_map.client_id': clientId }),
        }),
    };
  }
}

function compileSetting<T>(name: string, text: string, compile: (term: ErlangTerm | undefined) => T): T {
  try {
    return compile(parseErlangTerm(text.endsWith('.') ? text : `${text}.`) ?? undefined);
  } catch (error) {
    // A refusal of the setting.
    throw new Error(`auth_ldap.queries.${name}: ${errorText(error)}`, { cause: error });
  }
}
