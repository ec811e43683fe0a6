/**
 * Finds out whether a node still listens after its link was closed. A closed link alone does not show that the process
 * has ended, because firewalls and proxies also reset connections. While the link stays down, the check is repeated,
 * because a silent process may end later.
 *
 * In: the events of direct links. Out: `onPortClosed`. The checks are TCP connections without data. A refusal counts
 * only at an address that accepted a connection when the link began, since a node may be reachable in one direction only.
 *
 * Source: docs/internals/replication.md, "Failover after a crash".
 */
import { connect } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';
import type { PeerIdentity, PeerListener } from '../peer-network.ts';

/** Number of checks after a link was closed. The kernel may close the port of a process after its connections. */
const CHECKS_MAX = 4;
const CHECK_AGAIN_MS = 5;
const CONNECT_TIMEOUT_MS = 500;
/** Interval and number of the later checks. After a minute, a silent node counts as ended in any case. */
const LATER_CHECK_MS = 1000;
const LATER_CHECKS_MAX = 60;

interface Port {
  readonly host: string;
  readonly port: number;
}

type Answer = { readonly type: 'accepted'; readonly port: Port } | { readonly type: 'refused' | 'unknown' };

export interface PortWatchHost {
  /** Returns the address at which a linked node listens, or null. */
  addressOf(nodeId: string): Port | null;
  onPortClosed(nodeId: string): void;
}

export class PortWatch implements PeerListener {
  private readonly host: PortWatchHost;
  /** By node id: the check at the beginning of the latest link. */
  private readonly firstChecks = new Map<string, Promise<Answer>>();
  private readonly laterCheckMs: number;

  constructor(host: PortWatchHost, laterCheckMs = LATER_CHECK_MS) {
    this.host = host;
    this.laterCheckMs = laterCheckMs;
  }

  /** Ends all checks. */
  stop(): void {
    this.firstChecks.clear();
  }

  /** Resolves when the port was checked. */
  async onLinkUp({ nodeId }: Pick<PeerIdentity, 'nodeId'>): Promise<void> {
    const port = this.host.addressOf(nodeId);
    if (port === null) this.firstChecks.delete(nodeId);
    else this.firstChecks.set(nodeId, check(port));
    await this.firstChecks.get(nodeId);
  }

  /** Resolves when the checks have ended. */
  async onLinkDown(nodeId: string, _link: number, isRefused: boolean): Promise<void> {
    const firstCheck = this.firstChecks.get(nodeId);
    const first = await firstCheck;
    if (first?.type !== 'accepted') return;
    const isWatched = (): boolean => this.firstChecks.get(nodeId) === firstCheck; // false after a new link
    let isClosed = isRefused && (await isRefusing(first.port));
    for (let count = 0; count < LATER_CHECKS_MAX && !isClosed && isWatched(); count++) {
      await sleep(this.laterCheckMs, undefined, { ref: false });
      isClosed = isWatched() && (await check(first.port)).type === 'refused';
    }
    if (!isWatched()) return;
    this.firstChecks.delete(nodeId);
    if (isClosed) this.host.onPortClosed(nodeId);
  }
}

async function isRefusing(port: Port): Promise<boolean> {
  for (let count = 0; count < CHECKS_MAX; count++) {
    if (count > 0) await sleep(CHECK_AGAIN_MS);
    if ((await check(port)).type === 'refused') return true;
  }
  return false;
}

/** An accepted port is returned with its IP address, so that later checks need no DNS. */
function check({ host, port }: Port): Promise<Answer> {
  return new Promise((resolve) => {
    const socket = connect({ host, port, timeout: CONNECT_TIMEOUT_MS });
    const end = (answer: Answer): void => {
      socket.destroy();
      resolve(answer);
    };
    socket.on('connect', () => end({ type: 'accepted', port: { host: socket.remoteAddress ?? host, port } }));
    socket.on('error', ({ code }: NodeJS.ErrnoException) =>
      end({ type: code === 'ECONNREFUSED' ? 'refused' : 'unknown' }),
    );
    socket.on('timeout', () => end({ type: 'unknown' }));
  });
}
