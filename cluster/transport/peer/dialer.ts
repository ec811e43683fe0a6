/**
 * Keeps trying to link with the node at one address. It waits longer after each failure, with random
 * variation, and pauses while there is a link.
 *
 * Both nodes of a pair dial, so it is enough if one of them knows the address of the other. When they know
 * each other's ids, the node with the smaller id dials first.
 */
import type { PeerAddress } from './address.ts';
import type { PeerDial } from './dial.ts';

const FIRST_RETRY_MS = 100;
const RETRY_MS_MAX = 2000;
/** Delay after a refused link. It is long, because an operator probably has to act first. */
const REFUSED_RETRY_MS = 5000;
/** Delay after failed probes. It is short, because the attempt has already waited for their time-out. */
const LOSSY_RETRY_MS = 300;
/** Additional delay of the node with the larger id before it dials a known node. */
const POLITE_MS = 150;

export interface DialerHost {
  readonly ownNodeId: string;
  /** Returns a random number x with 0 <= x < 1. */
  random(): number;
  isLinked(nodeId: string): boolean;
  dial(dialer: PeerDialer): PeerDial;
}

export class PeerDialer {
  readonly address: PeerAddress;
  /** Id of the node that has answered at this address. Null: none yet. */
  nodeId: string | null = null;
  /** Failed attempts since the start or the last link. */
  failures = 0;
  private readonly host: DialerHost;
  private dial: PeerDial | null = null;
  private timer: NodeJS.Timeout | null = null;
  private isStopped = false;

  constructor(address: PeerAddress, host: DialerHost) {
    this.address = address;
    this.host = host;
  }

  /** True while an attempt is open, and none has failed since the start or the last link. */
  get isAwaitingAnswer(): boolean {
    return this.dial !== null && this.failures === 0;
  }

  start(): void {
    this.attempt();
  }

  stop(): void {
    this.isStopped = true;
    this.rest();
  }

  /** Called when the attempt has produced a candidate. `onFailed` or `onUnlinked` report its end. */
  onCandidate(nodeId: string): void {
    this.nodeId = nodeId;
    this.dial = null;
  }

  /**
   * Schedules the next attempt after a failed one.
   * @param isRefusal true if a node refused the link, false if no node answered
   */
  onFailed(isRefusal: boolean): void {
    this.dial = null;
    const waitMs = Math.min(RETRY_MS_MAX, FIRST_RETRY_MS * 2 ** Math.min(this.failures, 10));
    this.failures++;
    this.tryAfter((isRefusal ? REFUSED_RETRY_MS : waitMs) * (0.5 + this.host.random()));
  }

  /** Called when the node answers, but the new connections lose data. */
  onLossy(): void {
    this.dial = null;
    this.tryAfter(LOSSY_RETRY_MS * (0.5 + this.host.random()));
  }

  /** Called for each new link, whichever node has dialed. */
  onLinked(nodeId: string): void {
    if (nodeId !== this.nodeId) return;
    this.failures = 0;
    this.rest();
  }

  onUnlinked(nodeId: string): void {
    if (nodeId !== this.nodeId || this.dial !== null) return;
    this.tryAfter((this.host.ownNodeId < nodeId ? 0 : POLITE_MS) + 20 * this.host.random());
  }

  private tryAfter(waitMs: number): void {
    if (this.timer !== null) clearTimeout(this.timer);
    this.timer = this.isStopped ? null : setTimeout(() => this.attempt(), waitMs);
  }

  private attempt(): void {
    this.timer = null;
    if (this.isStopped || this.dial !== null) return;
    if (this.nodeId !== null && this.host.isLinked(this.nodeId)) return;
    this.dial = this.host.dial(this);
  }

  private rest(): void {
    if (this.timer !== null) clearTimeout(this.timer);
    this.timer = null;
    this.dial?.abandon();
    this.dial = null;
  }
}
