/**
 * Ensures that a client id has one connection in the cluster (MQTT 5, section 3.1.4), without writing to disk.
 *
 * A new connection sends a claim to all live nodes. Claims are totally ordered by a hybrid logical clock and the
 * connection id. A node disconnects its client if the claim is later, and otherwise answers with its own claim. A
 * client gets CONNACK after the nodes have seen its claim, so every subsequent claim is later, whatever the clocks say.
 */
import type { Report } from '../../../admin/peers/peer-questions.ts';
import type { SessionClient } from '../interfaces/sessions.ts';
import { type SessionsContext, waitAtMost } from './context.ts';
import type { Locks } from './locks.ts';

const SUBJECT = 'mqtt-claims';
/** Longest wait for a node that does not answer and is not yet considered dead. */
const ANSWER_WAIT_MS = 2000;
const CLAIMS_PER_BATCH_MAX = 256;
const BATCHES_IN_FLIGHT_MAX = 16;

export interface Claim {
  /** The vhost and the client id. */
  readonly key: string;
  readonly stamp: number;
  readonly connectionId: string;
}

export class Takeover {
  private readonly context: SessionsContext;
  private readonly locks: Locks;
  private readonly onClaimedElsewhere: (key: string) => void;
  private readonly holders = new Map<string, { readonly claim: Claim; readonly client: SessionClient }>();
  private readonly unsent: { readonly claim: Claim; readonly onAnswered: () => void }[] = [];
  private batchesInFlight = 0;
  private lastStamp = 0;

  /**
   * @param locks a connection holds the lock of its key until it has closed its session
   * @param onClaimedElsewhere called for each claim of another node that is not outdated
   */
  constructor(context: SessionsContext, locks: Locks, onClaimedElsewhere: (key: string) => void) {
    this.onClaimedElsewhere = onClaimedElsewhere;
    this.context = context;
    this.locks = locks;
    context.questions?.serveAbout(SUBJECT, (question) => this.answer(claimsOf(question)));
  }

  /** Gives the key to `client`, and disconnects its previous holder on this node. */
  claim(key: string, connectionId: string, client: SessionClient): Claim {
    this.lastStamp = Math.max(this.lastStamp + 1, this.context.time.nowMs() * 1000);
    const claim = { key, stamp: this.lastStamp, connectionId };
    this.evict(key);
    this.holders.set(key, { claim, client });
    return claim;
  }

  holderOf(key: string): Claim | null {
    return this.holders.get(key)?.claim ?? null;
  }

  clientOf(key: string): SessionClient | null {
    return this.holders.get(key)?.client ?? null;
  }

  release(claim: Claim): void {
    if (this.holderOf(claim.key) === claim) this.holders.delete(claim.key);
  }

  evict(key: string): void {
    const holder = this.holders.get(key);
    this.holders.delete(key);
    holder?.client.onTakenOver();
  }

  /** Resolves when the other nodes have closed their connections with this key, or the claim has lost. */
  async announce(claim: Claim): Promise<void> {
    if (this.context.metadata.view.size('nodes') === 1) return;
    if (this.unsent.length === 0) setImmediate(() => void this.sendBatches());
    await new Promise<void>((onAnswered) => this.unsent.push({ claim, onAnswered }));
  }

  /** Repeats all claims. While a node is considered dead, no claims are exchanged with it. */
  announceAll(): void {
    for (const { claim } of this.holders.values()) void this.announce(claim);
  }

  private async sendBatches(): Promise<void> {
    const { metadata, nodeId } = this.context;
    while (this.unsent.length > 0 && this.batchesInFlight < BATCHES_IN_FLIGHT_MAX) {
      const batch = this.unsent.splice(0, CLAIMS_PER_BATCH_MAX);
      if (this.unsent.length > 0) setImmediate(() => void this.sendBatches());
      const claims = batch.map(({ claim }) => claim);
      const peers = [...metadata.view.rows('nodes')].filter((node) => node.nodeId !== nodeId && node.isUp !== false);
      this.batchesInFlight++;
      await waitAtMost(ANSWER_WAIT_MS, Promise.all(peers.map((peer) => this.ask(peer.nodeId, claims))));
      this.batchesInFlight--;
      for (const { onAnswered } of batch) onAnswered();
    }
  }

  private async ask(nodeId: string, claims: readonly Claim[]): Promise<void> {
    const answer = await this.context.questions?.ask(nodeId, { about: SUBJECT, claims });
    for (const later of claimsOf(answer ?? {})) this.compare(later);
  }

  private async answer(claims: readonly Claim[]): Promise<string> {
    const later: Claim[] = [];
    const closing: Promise<void>[] = [];
    for (const claim of claims) {
      const own = this.compare(claim);
      if (own === null) closing.push(this.locks.released(claim.key));
      else later.push(own);
    }
    await Promise.all(closing);
    return JSON.stringify({ claims: later });
  }

  /** Returns this node's claim if it is later than `other`. Otherwise, disconnects its client and returns null. */
  private compare(other: Claim): Claim | null {
    this.lastStamp = Math.max(this.lastStamp, other.stamp);
    const own = this.holderOf(other.key);
    if (own !== null && isLater(own, other)) return own;
    this.evict(other.key);
    this.onClaimedElsewhere(other.key);
    return null;
  }
}

function isLater(a: Claim, b: Claim): boolean {
  return a.stamp === b.stamp ? a.connectionId > b.connectionId : a.stamp > b.stamp;
}

/** Returns the well-formed claims of a question or an answer. */
function claimsOf({ claims }: Report): Claim[] {
  const isClaim = (claim: Partial<Claim> | null): claim is Claim =>
    typeof claim?.key === 'string' && Number.isSafeInteger(claim.stamp) && typeof claim.connectionId === 'string';
  return Array.isArray(claims) ? claims.filter(isClaim) : [];
}
