/**
 * Records the publishes, confirms and deliveries of the clients of a simulated cluster. There is
 * one entry (`Copy`) for each publish, including retries, because a retry is a new message for the cluster.
 *
 * Checks at each delivery:
 *
 * - The content is what was published.
 * - A second delivery is marked `redelivered`.
 * - If a client holds or has settled a message, no other client gets it while the first client stays connected.
 *   Exceptions: the leader failed before the message was confirmed, or a partition outlasted the grace period.
 * - No message has expired before its TTL.
 * - The consumer has credit, if it uses credit (`CreditAccount`).
 *
 * Checks at the end, with the contents of the queues: no confirmed message is missing, and the messages of each
 * publisher are in order.
 */
import assert from 'node:assert/strict';
import type { Message } from '../../../proto/entry/message.ts';
import { PART_BODY_BYTES } from '../../../proto/entry/part-entry.ts';
import type { HeldMessage } from '../../../proto/peer/queue-frames.ts';
import type { SimConnection } from './sim-connection.ts';

export interface QueuePlan {
  /** Absent: the default one. Names differ across all vhosts. */
  readonly vhost?: string;
  readonly name: string;
  readonly type: 'classic' | 'quorum' | 'stream';
  /** The policy of the queue. Null: one replica. */
  policy: Readonly<Record<string, unknown>> | null;
  readonly arguments: readonly (readonly [name: string, value: number | string | true])[];
  /** Whether the queue may drop messages without dead-lettering them. */
  readonly isLossy: boolean;
  /** The operator prefers availability: a replica that lacks messages may lead. */
  mayLose?: boolean;
  /** The queue is not durable. `SimTransient` says when it may lose messages; the end of a process is no excuse. */
  isTransient?: boolean;
  readonly isExclusive?: boolean;
  readonly isAutoDelete?: boolean;
  /** The queue for dead letters. */
  readonly deadLetters: string | null;
  /** Messages that were published before this time may have been purged. */
  purgedUntilMs: number;
}

export type Fate = 'sent' | 'confirmed' | 'refused' | 'unknown';

export class Copy {
  readonly id: number;
  /** The connection and channel that published the message. `sequence` is its number on that channel. */
  readonly publisher: string;
  readonly sequence: number;
  readonly plan: QueuePlan;
  /** Id of the queue, as known to the publisher's node. */
  readonly queueId: number;
  readonly isPersistent: boolean;
  readonly priority: number;
  readonly bodyBytes: number;
  readonly atMs: number;
  fate: Fate = 'sent';
  confirmedAtMs = Number.POSITIVE_INFINITY;
  /** By queue: the number of deliveries. */
  readonly deliveries = new Map<string, number>();
  /**
   * For queues whose first recorded delivery was marked as redelivered: the position below which the actual first
   * delivery may still arrive. A paused link can delay any delivery. Otherwise, only the original of a message that was
   * stored twice can be overtaken, on its way to a client of another node.
   */
  readonly lateBelow = new Map<string, number>();
  /** How the message was settled, by any client that received it. */
  settled: 'no' | 'accepted' | 'by its delivery' | 'rejected' = 'no';
  settledAtMs = Number.POSITIVE_INFINITY;
  /** The unsettled deliveries of the message. A partition can cause several, and settling any of them is valid. */
  readonly holds = new Set<string>();
  /** The newest entry of `holds`. An earlier delivery may be settled after a later one. */
  lastHold = '';
  /** Whether a client has accepted the message. A delivery that was in transit may still arrive much later. */
  wasAccepted = false;
  /** The client that holds the message or has settled it. */
  holder: SimConnection | null = null;
  /** The holder id on the node of that client. */
  holderId = 0;
  heldSinceMs = 0;
  /** The epoch that stored the entry which was delivered last. */
  heldEpoch = -1;
  /** The position of the message at its first delivery from its own queue. -1 until then. */
  position = -1;
  /** The epoch of that position. A later epoch may reuse positions that a failed leader had assigned. */
  epoch = -1;
  /** The number of processes that had ended before the publish. Used for messages that a crash may lose. */
  deathsBefore = 0;

  constructor(
    id: number,
    publisher: string,
    sequence: number,
    plan: QueuePlan,
    queueId: number,
    isPersistent: boolean,
    priority: number,
    bodyBytes: number,
    atMs: number,
  ) {
    this.id = id;
    this.publisher = publisher;
    this.sequence = sequence;
    this.plan = plan;
    this.queueId = queueId;
    this.isPersistent = isPersistent;
    this.priority = priority;
    this.bodyBytes = bodyBytes;
    this.atMs = atMs;
  }

  confirm(nowMs: number): void {
    this.fate = 'confirmed';
    this.confirmedAtMs = nowMs;
  }

  toString(): string {
    const { id, publisher, sequence, plan, fate, settled, position, atMs, isPersistent, bodyBytes } = this;
    const kind = `${isPersistent ? 'persistent' : 'transient'}, ${bodyBytes} bytes`;
    return `message ${id} (${publisher} #${sequence}, ${kind}) to ${plan.name} at ${atMs.toFixed(1)} ms, ${fate}, settled: ${settled}, position ${position}`;
  }
}

/** Surrounds the id of a message, so that the id can be found in the bytes of a log entry. */
export const ID_MARK = '~copy~';

/** Largest error of the common message time on a node. */
const TIME_ERROR_MS = 5;

/** Approximate time during which a fault has effects. */
const FAULT_MS = 500;

/** Longest time to notice that a leader has died and to commit its settles. */
const UNSETTLED_MS = 2500;

export class Ledger {
  readonly copies: Copy[] = [];
  /** No links are cut: clients that keep their connection see no message twice. */
  isCalm = false;
  /** There are no faults. */
  isPeaceful = false;
  /**
   * Leaders are replaced while they run. So a publish that is in transit may be delivered by its former leader after the
   * next one has begun, and even after that one has delivered the repetition (rules confirm-after-commit and
   * repeat-in-order).
   */
  hasLateLeaders = false;
  /** Returns by how much the message times of two leaders may differ, in addition to `TIME_ERROR_MS`. */
  leaderSkewMs = (): number => 0;
  /** By queue: the last time that no node could lead it. Its clients are then cancelled and lose their deliveries. */
  readonly awayAtMs = new Map<string, number>();
  /** By queue: the times at which it got its leaders. */
  readonly ledAtMs = new Map<string, number[]>();
  /** The times at which faults began, in order. */
  readonly faultsAtMs: number[] = [];
  /** With `SIM_COPY=id`: the message whose history is printed. */
  private readonly watched = Number(process.env['SIM_COPY'] ?? -1);
  private readonly tally: (what: string) => void;
  private readonly nowMs: () => number;

  constructor(tally: (what: string) => void, nowMs: () => number) {
    this.tally = tally;
    this.nowMs = nowMs;
  }

  add(make: (id: number) => Copy): Copy {
    const copy = make(this.copies.length);
    this.copies.push(copy);
    return copy;
  }

  /** Prints an event of the watched message. */
  note(copy: Copy, text: string): void {
    if (copy.id === this.watched) console.log(`${this.nowMs().toFixed(1)} message ${copy.id}: ${text}`);
  }

  copyOf(messageId: string | null): Copy {
    const id = messageId === null ? Number.NaN : Number(messageId.split(ID_MARK)[1]);
    const copy = this.copies[id];
    assert.ok(copy !== undefined, `a message was delivered that was never published: ${messageId}`);
    return copy;
  }

  /** @param queueName the queue that has delivered it */
  onDelivery(
    copy: Copy,
    message: Message,
    queueName: string,
    place: HeldMessage,
    isRedelivered: boolean,
    connection: SimConnection,
    holderId: number,
  ): void {
    const { epoch, position } = place;
    const must = (isTrue: boolean, text: string): void => {
      if (!isTrue) assert.fail(`${copy}, from ${queueName} at ${connection.name}: ${text}`);
    };
    if (copy.id === this.watched)
      this.note(
        copy,
        `delivered from ${queueName} at ${position}, redelivered ${isRedelivered}, to ${connection.name}, holder ${holderId}`,
      );
    must(message.bodyBytes === copy.bodyBytes, `its body has ${message.bodyBytes} bytes`);
    must(message.body().equals(bodyOf(copy.id, copy.bodyBytes)), 'its body has changed');
    const isAtHome = queueName === copy.plan.name;
    must(isAtHome || queueName === copy.plan.deadLetters, 'it was not published to that queue');
    must(isAtHome || !this.isEarly(copy, message), 'it expired before its TTL');
    const before = copy.deliveries.get(queueName) ?? 0;
    copy.deliveries.set(queueName, before + 1);
    if (before > 0) this.tally('delivered again');
    if (before === 0 && isRedelivered)
      copy.lateBelow.set(queueName, this.isCalm && !this.hasLateLeaders ? position : Number.POSITIVE_INFINITY);
    if (before > 0 && !isRedelivered) {
      must(position < (copy.lateBelow.get(queueName) ?? 0), 'it was delivered again, and is not marked as redelivered');
      copy.lateBelow.delete(queueName);
    }
    const { holder } = copy;
    if (holder?.isOpen === true) {
      this.tally(copy.settled === 'no' ? 'delivered while held' : 'delivered after its settle');
      const wasAway = (this.awayAtMs.get(queueName) ?? -1) >= copy.heldSinceMs;
      // A dead letter stays in its source queue until the target has it. A new leader may therefore send it again.
      const { deadLetters } = copy.plan;
      const isDying =
        copy.settled === 'rejected' || (deadLetters !== null && copy.deliveries.has(deadLetters)) || !isAtHome;
      // A full queue does not log the messages that it refuses. It may therefore accept a repetition, which is marked
      // as redelivered.
      const mayRefuse = copy.plan.arguments.some(([name]) => name === 'x-overflow');
      const wasInTransit = this.hasLateLeaders && copy.plan.type === 'classic' && epoch !== copy.heldEpoch;
      const isExcused =
        wasInTransit ||
        wasAway ||
        isDying ||
        mayRefuse ||
        copy.plan.mayLose === true ||
        this.wasUnsure(copy, queueName);
      must(!this.isCalm || isExcused, `${holder.name} holds it or has settled it, and is still connected`);
    }
    // The position of a message can change in two cases. A quorum queue moves a requeued message to its end, even if
    // the delivery never reached a client. A full queue that has refused a message may accept it later.
    const mayMove = copy.plan.type === 'quorum' || copy.plan.arguments.some(([name]) => name === 'x-overflow');
    const isFirst = !isRedelivered || !mayMove;
    // If a queue has accepted the message twice, the second copy may reach its client first. Keep the lower position.
    const isNearer = copy.position < 0 || (epoch === copy.epoch && position < copy.position);
    if (isAtHome && isFirst && isNearer) {
      copy.position = position;
      copy.epoch = epoch;
    }
    copy.lastHold = holdOf(connection, holderId, place);
    copy.holds.add(copy.lastHold);
    copy.holder = connection;
    copy.holderId = holderId;
    copy.heldSinceMs = this.nowMs();
    copy.heldEpoch = epoch;
    copy.settled = 'no';
  }

  /** Returns whether the dead letter `message` has expired before its TTL. */
  private isEarly(copy: Copy, message: Message): boolean {
    const [, ttlMs = 0] = copy.plan.arguments.find(([name]) => name === 'x-message-ttl') ?? [];
    if (!message.properties().includes('expired')) return false;
    this.tally('expired');
    return this.nowMs() - copy.atMs < Number(ttlMs) - TIME_ERROR_MS - this.leaderSkewMs();
  }

  /**
   * Returns whether a repeated delivery is allowed. There are two cases:
   * - The message was delivered before its publisher got a confirm, and then its leader ended (rule
   *   confirm-after-commit).
   * - The message was delivered without acknowledgement, and its leader ended before the settle was committed. No
   *   client can repeat that settle.
   */
  private wasUnsure(copy: Copy, queueName: string): boolean {
    const endedAtMs = this.ledAtMs.get(queueName)?.find((atMs) => atMs >= copy.heldSinceMs);
    if (endedAtMs === undefined) return false;
    const isUnsure = copy.plan.type === 'classic' && copy.confirmedAtMs > endedAtMs;
    if (isUnsure) this.tally('handed out, lost with its leader and published again');
    return isUnsure || (copy.settled === 'by its delivery' && endedAtMs - copy.heldSinceMs < UNSETTLED_MS);
  }

  /** Called when a channel was closed. */
  onReleased(connection: SimConnection, holderId: number): void {
    for (const copy of this.copies) {
      for (const hold of copy.holds) if (hold.startsWith(holderOf(connection, holderId))) copy.holds.delete(hold);
      if (copy.holder === connection && copy.holderId === holderId && copy.settled === 'no') copy.holder = null;
    }
  }

  /**
   * @param ready the remaining messages by name of the queue
   * @param idOf returns the current id of a queue
   */
  checkEnd(
    ready: ReadonlyMap<string, ReadonlySet<Copy>>,
    idOf: (name: string) => number,
    isExcused: (copy: Copy) => boolean,
  ): void {
    for (const copy of this.copies) {
      if (
        copy.fate !== 'confirmed' ||
        copy.plan.isLossy ||
        copy.plan.mayLose === true ||
        copy.queueId !== idOf(copy.plan.name)
      )
        continue;
      const { name, deadLetters, purgedUntilMs } = copy.plan;
      this.tally('confirmed and checked');
      if (this.faultsAtMs.some((atMs) => atMs > copy.atMs - FAULT_MS && atMs < copy.settledAtMs)) {
        this.tally('of it through a fault');
      }
      if (copy.wasAccepted || copy.atMs <= purgedUntilMs) continue;
      if (copy.settled === 'rejected' && deadLetters === null) continue;
      const isThere =
        ready.get(name)?.has(copy) === true || (deadLetters !== null && ready.get(deadLetters)?.has(copy) === true);
      if (isThere) continue;
      if (copy.plan.isTransient === true && deadLetters === null) assert.fail(`lost in memory: ${copy}`);
      if (isExcused(copy)) {
        this.tally('lost with the last process that had it');
        continue;
      }
      assert.fail(`lost: ${copy}`);
    }
    this.checkOrder();
  }

  /**
   * Checks that the messages of each publisher are in order in each queue. Positions of another epoch may
   * have been used again.
   */
  private checkOrder(): void {
    const last = new Map<string, Copy>();
    for (const copy of this.copies) {
      if (copy.position < 0) continue;
      const key = `${copy.publisher} ${copy.queueId} ${copy.epoch}`;
      const before = last.get(key);
      last.set(key, copy);
      if (before === undefined) continue;
      const isAfter = copy.epoch === before.epoch ? copy.position > before.position : copy.epoch > before.epoch;
      if (!isAfter) assert.fail(`out of order: ${before}; ${copy}`);
    }
  }
}

/** The credit of one consumer as its client counts it (rule link-credit). */
export class CreditAccount {
  /** The unanswered drain or echo. */
  question: { readonly isDrain: boolean; readonly isEcho: boolean } | null = null;
  private credit = 0;
  private wasLowered = false;
  private readonly world: { tally(what: string): void; check(assertAll: () => void): void };

  constructor(world: CreditAccount['world']) {
    this.world = world;
  }

  onGrant(credit: number, isDrain: boolean, asksForEcho: boolean): void {
    const isEcho = asksForEcho || this.question?.isEcho === true;
    this.wasLowered ||= credit < this.credit;
    this.credit = credit;
    this.question = isDrain || isEcho ? { isDrain, isEcho } : null;
  }

  /** Called when a delivery reaches the client's node. */
  onArrival(): void {
    if (this.credit > 0) return;
    this.must(this.wasLowered, 'a leader has exceeded a credit that was never lowered');
    this.world.tally('delivery beyond a lowered credit');
  }

  onDelivery(): void {
    this.must(this.credit-- > 0, 'a client got more than its credit');
  }

  onAnswer(available: number, drained: number): void {
    this.must(this.question !== null, 'an answer without a drain or echo');
    this.must(drained === (this.question?.isDrain ? this.credit : 0), `${drained} of ${this.credit} credits drained`);
    this.must(drained === 0 || available === 0, `credit was drained although ${available} messages were ready`);
    if (drained > 0) this.world.tally('credit drained');
    this.credit -= drained;
    this.question = null;
  }

  private must(isTrue: boolean, text: string): void {
    this.world.check(() => assert.ok(isTrue, text));
  }
}

function holderOf({ name }: SimConnection, holderId: number): string {
  return `${name} ${holderId}: `;
}

export function holdOf(connection: SimConnection, holderId: number, { epoch, position }: HeldMessage): string {
  return `${holderOf(connection, holderId)}${epoch} ${position}`;
}

/** After its first piece, a long body equals a third of the others, so that links and disks share these pieces. */
export function bodyOf(id: number, bytes: number): Buffer {
  return Buffer.alloc(bytes, `${id} `).fill(`${id % 3} of 3 `, Math.min(bytes, PART_BODY_BYTES));
}
