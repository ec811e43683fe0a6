/**
 * A limited number of connections to the LDAP servers. A bind changes the identity of a whole connection, so each
 * connection serves one caller at a time and is bound again for the next one.
 */

import { errorText } from '../../../proto/base/error-text.ts';
import type { BackendContext } from '../../access/backends/backend.ts';
import { BindRefused, type ConnectionSettings, LdapConnection } from './connection.ts';
import type { Directory } from './queries.ts';
import type { LdapCredentials, LdapSettings } from './settings.ts';

/** Maximum number of callers that wait for a connection. Further callers fail immediately. */
export const WAITING_MAX = 5000;

export class LdapPool {
  private readonly context: BackendContext<LdapSettings>;
  private readonly settings: ConnectionSettings;
  /** A server that fails moves to the end, so that later logins do not wait for it. */
  private hosts: readonly string[];
  private idle: LdapConnection[] = [];
  private readonly waiting: (() => void)[] = [];
  private busyCount = 0;

  constructor(context: BackendContext<LdapSettings>, settings: ConnectionSettings) {
    this.context = context;
    this.settings = settings;
    this.hosts = context.config.ldapServers;
    context.stopped.addEventListener('abort', () => this.closeIdle());
  }

  /** Runs `work` on a connection that is bound with these credentials. @throws BindRefused, or an Error for a fault */
  async use<T>(credentials: LdapCredentials, work: (directory: Directory) => Promise<T>): Promise<T> {
    const { clock, config, stopped } = this.context;
    if (this.waiting.length >= WAITING_MAX) throw new Error(`${WAITING_MAX} requests are already waiting`);
    const deadlineMs = clock.monotonicMs() + this.settings.timeoutMs;
    if (this.busyCount < config.ldapPoolSize) this.busyCount++;
    else await new Promise<void>((resolve) => this.waiting.push(resolve));
    try {
      if (clock.monotonicMs() > deadlineMs) throw new Error(`no free connection within ${this.settings.timeoutMs} ms`);
      const connection = (await this.bindIdle(credentials)) ?? (await this.bindNew(credentials));
      return await work(connection).finally(() => this.idle.push(connection));
    } finally {
      if (stopped.aborted) this.closeIdle();
      const next = this.waiting.shift();
      if (next === undefined) this.busyCount--;
      else next();
    }
  }

  /** Returns a directory that takes a connection for each search. Queries without a search then need no server. */
  as(credentials: LdapCredentials): Directory {
    return {
      find: (base, scope, having) => this.use(credentials, (directory) => directory.find(base, scope, having)),
      valuesOf: (dn, attribute) => this.use(credentials, (directory) => directory.valuesOf(dn, attribute)),
      lacks: (dn, attribute, value) => this.use(credentials, (directory) => directory.lacks(dn, attribute, value)),
    };
  }

  private async bindIdle(credentials: LdapCredentials): Promise<LdapConnection | null> {
    this.idle = this.idle.filter(({ isClosed }) => !isClosed);
    const connection = this.idle.pop();
    if (connection === undefined) return null;
    if ((await tryBind(connection, credentials)) === null) return connection;
    this.closeIdle(); // the idle connections lead to the same server
    return null;
  }

  private async bindNew(credentials: LdapCredentials): Promise<LdapConnection> {
    const faults: string[] = [];
    for (const host of this.hosts) {
      const connection = new LdapConnection(host, this.settings);
      const fault = await tryBind(connection, credentials);
      if (fault === null) return connection;
      faults.push(`${host}:${this.settings.port}: ${fault}`);
      this.hosts = [...this.hosts.filter((other) => other !== host), host];
    }
    throw new Error(faults.join('; '));
  }

  private closeIdle(): void {
    for (const connection of this.idle.splice(0)) connection.close();
  }
}

/** Returns null on success, else the text of the fault. Closes the connection unless it is bound. @throws BindRefused */
async function tryBind(connection: LdapConnection, credentials: LdapCredentials): Promise<string | null> {
  try {
    await connection.bind(credentials);
    return null;
  } catch (error) {
    connection.close();
    if (error instanceof BindRefused) throw error;
    return errorText(error);
  }
}
