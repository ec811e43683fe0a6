/**
 * Finds out whether a node still listens after its link has ended. A closed link does not show that the process has
 * ended, because firewalls and proxies also reset connections. They may even refuse new ones for a moment. While the link
 * stays down, the check is repeated, because a silent process may end later.
 *
 * In: the events of direct links. Out: the hint that a port is closed, and the evidence that it stays closed. The checks
 * are TCP connections without data. A refusal counts only at an address that accepted a connection when the link began,
 * since a node may be reachable in one direction only.
 *
 * Source: docs/internals/replication.md, "Failover after a crash".
 */
import { connect } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';
import type { PeerIdentity, PeerListener } from '../peer-network.ts';

const CONNECT_TIMEOUT_MS = 500;
/** Number of later checks. After a minute, a silent node counts as ended in any case. */
const LATER_CHECKS_MAX = 60;

export interface PortTimings {
  /** How long a port must stay closed. */
  readonly closedMs: number;
  /** Interval of the checks during that time. */
  readonly againMs: number;
  /** Interval of the checks while the port is not closed. */
  readonly laterMs: number;
  /**
   * How long a connection must last if the other end has closed the link. A proxy in front of an ended process accepts
   * connections and closes them. So does the kernel while it cleans up after that process.
   */
  readonly holdMs: number;
}

const usualTimings = { againMs: 25, laterMs: 1000, holdMs: 200 };

interface Port {
  /** `check` replaces a name by the IP address that has accepted, so that later checks need no DNS. */
  host: string;
  readonly port: number;
}

type Answer = 'accepted' | 'refused' | 'unknown';

export interface PortWatchHost {
  /** Returns the address at which a linked node listens, or null. */
  addressOf(nodeId: string): Port | null;
  onPortClosed(nodeId: string): void;
  /** Called after `onPortClosed`, if no connection was accepted for `closedMs`. */
  onPortStaysClosed(nodeId: string): void;
}

export class PortWatch implements PeerListener {
  private readonly host: PortWatchHost;
  private readonly timings: PortTimings;
  /** By node id: the port of the latest link, and its check at the beginning of that link. */
  private readonly watches = new Map<string, { readonly port: Port; readonly first: Promise<Answer> }>();

  constructor(host: PortWatchHost, timings: Partial<PortTimings> & Pick<PortTimings, 'closedMs'>) {
    this.host = host;
    this.timings = { ...usualTimings, ...timings };
  }

  /** Ends all checks. */
  stop(): void {
    this.watches.clear();
  }

  /** Resolves when the port was checked. */
  async onLinkUp({ nodeId }: Pick<PeerIdentity, 'nodeId'>): Promise<void> {
    const address = this.host.addressOf(nodeId);
    this.watches.delete(nodeId);
    if (address === null) return;
    const port = { ...address };
    const first = check(port, 0);
    this.watches.set(nodeId, { port, first });
    await first;
  }

  /** Resolves when the checks have ended. */
  async onLinkDown(nodeId: string, _link: number, isRefused: boolean): Promise<void> {
    const watch = this.watches.get(nodeId);
    if (watch === undefined || (await watch.first) !== 'accepted') return;
    const isWatched = (): boolean => this.watches.get(nodeId) === watch; // false after a new link
    const ask = (): Promise<Answer> => check(watch.port, isRefused ? this.timings.holdMs : 0);
    for (let count = isRefused ? 0 : 1; count <= LATER_CHECKS_MAX; count++) {
      if (count > 0) await sleep(this.timings.laterMs, undefined, { ref: false });
      if (!isWatched()) return;
      if ((await ask()) !== 'refused' || !isWatched()) continue;
      this.host.onPortClosed(nodeId);
      if (!(await this.staysClosed(ask, isWatched))) continue;
      this.host.onPortStaysClosed(nodeId);
      break;
    }
    if (isWatched()) this.watches.delete(nodeId);
  }

  /** A check without an answer does not open the port: the address of a container disappears soon after its process. */
  private async staysClosed(ask: () => Promise<Answer>, isWatched: () => boolean): Promise<boolean> {
    const untilMs = performance.now() + this.timings.closedMs;
    // The last check begins after that time, also if this process was paused.
    for (let isLast = false; !isLast;) {
      await sleep(this.timings.againMs, undefined, { ref: false });
      isLast = performance.now() >= untilMs;
      if (!isWatched() || (await ask()) === 'accepted') return false;
    }
    return isWatched();
  }
}

/** @param holdMs a connection that the other end closes within this time counts as refused */
function check(target: Port, holdMs: number): Promise<Answer> {
  return new Promise((resolve) => {
    const socket = connect({ host: target.host, port: target.port, timeout: CONNECT_TIMEOUT_MS });
    const end = (answer: Answer): void => {
      socket.destroy();
      resolve(answer);
    };
    socket.on('connect', () => {
      target.host = socket.remoteAddress ?? target.host;
      if (holdMs === 0) end('accepted');
      else socket.setTimeout(holdMs);
    });
    socket.on('end', () => end('refused'));
    socket.on('error', ({ code }: NodeJS.ErrnoException) =>
      end(code === 'ECONNREFUSED' || (code === 'ECONNRESET' && holdMs > 0) ? 'refused' : 'unknown'),
    );
    // Judge later, so that an answer that arrived during a pause of this process is read first.
    socket.on('timeout', () => setImmediate(() => end(socket.connecting ? 'unknown' : 'accepted')));
  });
}
