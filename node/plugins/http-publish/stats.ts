/** The counters of HTTP publishing on this node, and the answer to `GET /stats` with the names of statelessd. */

import { hostname } from 'node:os';
import { rowKey } from '../../../cluster/metadata/definitions.ts';
import { dropOldest } from '../../access/drop-oldest.ts';
import { memoryUsage } from '../../base/memory-usage.ts';

/**
 * Maximum number of accounts, because tokens can have any number of user names. At the limit, the account with the
 * oldest login is dropped.
 */
const ACCOUNTS_MAX = 10_000;
const MONITORING_TAGS = ['administrator', 'monitoring'];

/** The connections of one user to one vhost. */
export interface Account {
  readonly vhost: string;
  readonly user: string;
  connectionCount: number;
  publishCount: number;
  /** Publishes that wait for their confirm, also those whose connection has ended. */
  pendingCount: number;
  pendingBytes: number;
}

export class Stats {
  /** Connections that have logged in. */
  connectionCount = 0;
  private readonly accounts = new Map<string, Account>();
  private readonly methods = new Map<string, number>();
  private readonly statuses = new Map<number, number>();

  /** @param method one of those that the HTTP parser knows */
  countAnswer(method: string, status: number): void {
    this.methods.set(method, (this.methods.get(method) ?? 0) + 1);
    this.statuses.set(status, (this.statuses.get(status) ?? 0) + 1);
  }

  accountOf(vhost: string, user: string): Account {
    const key = rowKey(vhost, user);
    const fresh = { vhost, user, connectionCount: 0, publishCount: 0, pendingCount: 0, pendingBytes: 0 };
    const account = this.accounts.get(key) ?? fresh;
    this.accounts.delete(key);
    dropOldest(this.accounts.set(key, account), ACCOUNTS_MAX);
    return account;
  }

  /** Returns the answer to `GET /stats`. Only a viewer with a monitoring tag sees the accounts of other users. */
  report(viewer: { readonly user: string; readonly tags: readonly string[] }, port: number, wallMs: number): object {
    const seesAll = viewer.tags.some((tag) => MONITORING_TAGS.includes(tag));
    const accounts = [...this.accounts.values()].filter(({ user }) => seesAll || user === viewer.user);
    const cpu = process.cpuUsage();
    return {
      host: hostname(),
      port,
      timestamp: Math.floor(wallMs / 1000),
      cpu_time: (cpu.user + cpu.system) / 1e6,
      memory_usage: memoryUsage().rss,
      requests: Object.fromEntries([
        ...[...this.methods].map(([method, count]) => [`method.${method}`, count]),
        ...[...this.statuses].map(([status, count]) => [`response.${status}`, count]),
      ]),
      connections: Object.fromEntries(
        accounts.map(({ vhost, user, connectionCount, publishCount, pendingCount }) => [
          `${vhost}:${user}`,
          { connected: connectionCount > 0, publishes: publishCount, queue_size: pendingCount },
        ]),
      ),
    };
  }
}
