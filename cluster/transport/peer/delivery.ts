/**
 * Detects a connection on which data is lost while the other connection of the
 * link works: a firewall dropped it, or large packets are dropped (wrong MTU).
 *
 * Two checks:
 * - Before a link is used, each node sends a probe larger than a packet on both
 *   connections. The link is proved when both nodes have received both probes.
 * - While the link is up, the receiver reports how many bulk messages have
 *   arrived. The sender counts its checks without progress while messages are
 *   outstanding; on an idle connection it sends a probe now and then. On a slow
 *   network, one message takes many checks. The receiver then repeats its count
 *   for as long as bytes arrive, so every report means progress.
 *
 * This class counts checks instead of measuring time, so that a pause of this process is not mistaken for loss.
 */
import { PeerChannel } from '../../peer-network.ts';

/** Checks without bulk traffic after which a probe is sent. */
const PROBE_CHECKS = 5;
const TRANSIT_CHECKS_MAX = 100;

export class Delivery {
  /** True when both nodes have received both probes. */
  isProved = false;
  private readonly heard: [control: boolean, bulk: boolean] = [false, false];
  private isConfirmed = false;
  /** Number of bulk messages received from the other node. */
  private receivedMessages = 0;
  /** Whether bytes have arrived on the bulk connection since the last report. */
  private isReportDue = false;
  /** Number of bulk messages that the other node has reported as received. */
  private deliveredMessages = 0;
  private idleChecks = 0;
  /** Checks since the last progress while messages were outstanding. */
  stalledChecks = 0;
  /** For each recent check whose messages have not all arrived: the number of messages that were sent before it. */
  private readonly sentAtChecks: number[] = [];

  /** The number of checks that the oldest outstanding message has seen, up to `TRANSIT_CHECKS_MAX`. */
  get transitChecks(): number {
    return this.sentAtChecks.length;
  }

  /**
   * Records a received probe. Returns true if both probes have now arrived; the caller must then tell the other node.
   */
  onProbe(channel: PeerChannel): boolean {
    const wasComplete = this.heard[0] && this.heard[1];
    this.heard[channel] = true;
    return !wasComplete && this.heard[0] && this.heard[1];
  }

  /** Called when the other node has received both probes of this one. */
  onProved(): void {
    this.isConfirmed = true;
  }

  /** Returns whether the link has just become proved. */
  prove(): boolean {
    if (this.isProved || !this.isConfirmed || !this.heard[PeerChannel.control] || !this.heard[PeerChannel.bulk]) {
      return false;
    }
    this.isProved = true;
    return true;
  }

  onBulkMessage(): void {
    this.receivedMessages++;
    this.isReportDue = true;
  }

  /** Records bytes of a message that is still incomplete. */
  onBulkBytes(): void {
    this.isReportDue = true;
  }

  /**
   * Records how many bulk messages the other node has received.
   * @throws RangeError if the number is lower than before
   */
  onReceived(messages: number): void {
    if (messages < this.deliveredMessages) {
      throw new RangeError(
        `the count of received messages is ${messages}, expected at least ${this.deliveredMessages}`,
      );
    }
    this.stalledChecks = 0;
    this.deliveredMessages = messages;
    while (this.sentAtChecks.length > 0 && this.sentAtChecks[0]! <= messages) this.sentAtChecks.shift();
  }

  /** Returns the count to report to the other node, or null if nothing has arrived. */
  takeReport(): number | null {
    if (!this.isReportDue) return null;
    this.isReportDue = false;
    return this.receivedMessages;
  }

  /** Returns whether to send the probe that the next check would send. Call it when the other node wakes up anyway. */
  takeEarlyProbe(sentMessages: number): boolean {
    if (this.idleChecks < PROBE_CHECKS - 1 || sentMessages > this.deliveredMessages) return false;
    this.idleChecks = 0;
    return true;
  }

  /**
   * Updates the counts of checks. Call it once per check of the link.
   *
   * @param sentMessages number of messages sent on the bulk connection
   * @param isHeard whether the control connection works
   * @param passedChecks the number of checks that this one stands for
   * @returns whether to send a probe on the bulk connection
   */
  check(sentMessages: number, isHeard: boolean, passedChecks = 1): boolean {
    if (sentMessages > this.deliveredMessages) {
      if (isHeard) this.stalledChecks += passedChecks;
      if (this.sentAtChecks.push(sentMessages) > TRANSIT_CHECKS_MAX) this.sentAtChecks.shift();
      this.idleChecks = 0;
      return false;
    }
    this.stalledChecks = 0;
    this.idleChecks += passedChecks;
    if (this.idleChecks < PROBE_CHECKS) return false;
    this.idleChecks = 0;
    return true;
  }
}
