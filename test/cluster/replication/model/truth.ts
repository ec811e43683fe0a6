/**
 * The facts that no single node knows: which messages were confirmed, which settles were committed, and which
 * message has which position. Throws if an invariant is violated.
 */
import { EpochHistory } from '../../../../cluster/replication/epoch-history.ts';
import type { Replica } from '../../../../cluster/replication/replica.ts';
import type { SimReplicaState } from '../../../support/storage/sim-replica-store.ts';

export class Violation extends Error {}

interface Place {
  readonly epoch: number;
  readonly position: number;
}

export class Truth {
  /** Whether each message is persistent, by message id. The id is also its sequence number. */
  readonly isPersistent = new Map<number, boolean>();
  readonly confirmed = new Set<number>();
  readonly settled = new Set<number>();
  /** `epoch:position` -> id. */
  private readonly places = new Map<string, number>();
  /** By epoch: the contents of the leader's log when the epoch began. */
  private readonly logs = new Map<number, (epoch: number, position: number) => boolean>();
  /** epoch -> `node:incarnation`. */
  private readonly leaders = new Map<number, string>();
  /**
   * Messages whose settle may have been lost in a promotion. A client that settles such a message again finds that it
   * still exists.
   */
  private readonly doubtful = new Set<number>();
  /** The place of each settle in a log, by message id. */
  private readonly said = new Map<number, Place>();
  /** Confirmed messages that a leader lacks because it has not compared its log. Another member has them. */
  readonly suspended = new Set<number>();
  crashes = 0;
  /** Promotions of replicas that were not in sync. */
  promotions = 0;
  /** A counter that increases whenever a recorded fact changes. */
  facts = 0;

  onAppended(epoch: number, position: number, id: number): void {
    const place = `${epoch}:${position}`;
    const known = this.places.get(place);
    if (known !== undefined) throw new Violation(`place ${place} given to ${known} and to ${id}`);
    this.places.set(place, id);
  }

  onLeader(epoch: number, nodeId: string, incarnation: number, replica: Replica): void {
    const { last } = replica;
    const history = new EpochHistory([...replica.history.all]);
    this.logs.set(epoch, (of, position) => position <= last && history.epochAt(position) === of);
    const leader = `${nodeId}:${incarnation}`;
    const known = this.leaders.get(epoch);
    if (known !== undefined && known !== leader) throw new Violation(`epoch ${epoch} led by ${known} and ${leader}`);
    this.leaders.set(epoch, leader);
  }

  /**
   * Returns whether a leader after epoch `by` began without the message at this position. If so, the message was never
   * committed.
   */
  wasLost({ epoch, position }: Place, by: number): boolean {
    for (const [leaderEpoch, has] of this.logs) if (leaderEpoch > by && !has(epoch, position)) return true;
    return false;
  }

  onConfirmed(id: number): void {
    if (!this.doubtful.has(id)) this.confirmed.add(id);
    this.facts++;
  }

  onSettleTaken(meant: number, found: number): void {
    if (meant !== found) throw new Violation(`an ack of message ${meant} settles ${found}`);
  }

  /** Returns whether a leader has appended a settle of this message. */
  isSettling(id: number): boolean {
    return this.said.has(id);
  }

  onSettleSaid(at: Place, id: number): void {
    this.said.set(id, at);
  }

  /**
   * Called when a leader without followers has crashed. The data on its disk counts as committed, although the commit
   * was not reported.
   */
  onLeftAlone({ watermark, history }: SimReplicaState): void {
    const epochs = new EpochHistory(history);
    for (const [id, { epoch, position }] of this.said) {
      if (position <= watermark && epochs.epochAt(position) === epoch) this.onSettleCommitted(id);
    }
  }

  onSettleCommitted(id: number): void {
    this.settled.add(id);
    this.facts++;
  }

  /** Accepts the data loss that a promotion causes. From now on, the log of the promoted replica is the reference. */
  forget(onDisk: ReadonlyMap<number, number>, live: ReadonlyMap<number, number>): void {
    this.facts++;
    this.promotions++;
    // A message that is on disk but not live has a settle that is not on disk yet.
    for (const id of [...this.confirmed]) if (!onDisk.has(id) || !live.has(id)) this.confirmed.delete(id);
    for (const id of [...this.settled]) {
      if (!live.has(id) && !onDisk.has(id)) continue;
      this.settled.delete(id);
      if (!live.has(id)) this.doubtful.add(id);
    }
  }

  /** Records that the new leader may lack confirmed messages. Members whose logs were not compared still have them. */
  suspend(onDisk: ReadonlyMap<number, number>, live: ReadonlyMap<number, number>): void {
    const before = [...this.confirmed].filter((id) => this.isKept(id));
    this.forget(onDisk, live);
    for (const id of before) if (!this.confirmed.has(id)) this.suspended.add(id);
  }

  /** Counts suspended messages as confirmed again if the new leader has them. */
  resume(live: ReadonlyMap<number, number>): void {
    for (const id of [...this.suspended]) {
      if (!live.has(id)) continue;
      this.suspended.delete(id);
      this.confirmed.add(id);
    }
  }

  isKept(id: number): boolean {
    return this.confirmed.has(id) && !this.settled.has(id) && this.isPersistent.get(id) === true;
  }
}
