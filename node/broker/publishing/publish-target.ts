/**
 * The state of one publisher for one queue: unanswered publishes, and publishes that wait for a new leader, for
 * the end of an alarm, or for their turn in a wide fanout.
 *
 * To keep the order after the answer `moved`, new messages are buffered too. When the old leader has answered
 * everything, the buffered messages are published again in the order of their tokens.
 */
import { queueText } from '../../../proto/base/resource-text.ts';
import { RingQueue } from '../../../proto/base/ring-queue.ts';
import type { Message } from '../../../proto/entry/message.ts';
import type { QueueDestination } from '../exchange/binding.ts';
import type { Queue } from '../queue/queue.ts';

export interface HeldPublish {
  readonly token: number;
  readonly message: Message;
}

export class PublishTarget {
  readonly destination: QueueDestination;
  /** False while its writer has forgotten it. A route may still refer to it. */
  isListed: boolean;
  /** Number of publishes that the queue has not answered. */
  outstanding: number;
  /** True from the first `moved` until all buffered messages were given to the new leader. */
  isMoved: boolean;
  /** True while the buffered publishes of a client wait for a queue that has no leader. */
  isAway: boolean;
  /** Number of consecutive attempts that ended with `moved`. */
  attempts: number;
  /** False while the queue applies back-pressure. */
  isFlowOpen: boolean;
  /** True from the time at which the queue stops answering until it has caught up. */
  isStalled: boolean;
  /** Why publishes are buffered during the alarm of another node; otherwise null. */
  alarm: string | null;
  /** The publishes that were buffered because of `alarm`. */
  heldCount: number;
  heldBytes: number;
  /** The work of the publishes that were buffered for `WideFanout`. 0 if there are none. */
  waitingBytes: number;
  /** See wide-fanout.ts. 0 unless the queue was found waiting for a node. */
  withheldUntilMs: number;
  /** The buffered publishes, sorted by token. */
  readonly buffered: RingQueue<HeldPublish>;

  constructor(destination: QueueDestination) {
    this.destination = destination;
    this.isListed = false;
    this.outstanding = 0;
    this.isMoved = false;
    this.isAway = false;
    this.attempts = 0;
    this.isFlowOpen = true;
    this.isStalled = false;
    this.alarm = null;
    this.heldCount = 0;
    this.heldBytes = 0;
    this.waitingBytes = 0;
    this.withheldUntilMs = 0;
    this.buffered = new RingQueue<HeldPublish>();
  }

  /** True if a new target could replace this one. */
  get isIdle(): boolean {
    const isWaiting = this.pendingCount > 0 || this.waitingBytes > 0 || this.isMoved || this.alarm !== null;
    return !isWaiting && this.isFlowOpen && !this.isStalled;
  }

  get pendingCount(): number {
    return this.outstanding + this.buffered.length;
  }

  /** True if the queue takes no messages at present, rather than taking them slowly. */
  get isStuck(): boolean {
    return this.isStalled || this.isMoved || this.heldCount > 0;
  }

  /** Names the queue and its node, for operators. */
  describe(): string {
    const { queue } = this.destination;
    return this.alarm === null ? queueWithNode(queue) : `${queueText(queue.definition)} (${this.alarm})`;
  }

  /** Buffers a publish for the new leader. Searches from the end, where most tokens belong. */
  buffer(token: number, message: Message): void {
    message.own();
    let index = this.buffered.length;
    while (index > 0 && this.buffered.at(index - 1).token > token) index--;
    if (index === this.buffered.length) this.buffered.push({ token, message });
    else this.buffered.insert(index, { token, message });
  }
}

export function queueWithNode({ definition, leaderName, isUnreachable }: Queue): string {
  const text = queueText(definition);
  if (leaderName === undefined) return text;
  if (leaderName === null) return `${text}, which has no leader`;
  return `${text} on node '${leaderName}'${isUnreachable === true ? ', which cannot be reached' : ''}`;
}
