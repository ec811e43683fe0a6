/**
 * Sends direct replies to the clients of one other node. A reply is kept until that node has it, and sent again on the
 * next link (rule kept-delivery). Beyond the share of their vhost, their publishers pause. They also pause while that
 * node asks for it, because a client reads too slowly.
 */
import { RingQueue } from '../../../proto/base/collections/ring-queue.ts';
import type { Message } from '../../../proto/entry/message.ts';
import { REPLY_QUEUE_ID, ReplyOutcome } from '../../../proto/peer/queue-frames.ts';
import type { AlarmBoard } from '../alarms/alarm-board.ts';
import { Claim } from '../base/claim.ts';
import { Share } from '../base/shares.ts';
import type { Carrier } from '../calls/carrier.ts';
import { type Pausable, type PausedSenders, resumeAll, type SendReply } from '../front-end/reply-to.ts';
import type { RemoteLeader } from '../proxy/remote-leader.ts';
import { SMALL_HOLDER_BYTES } from '../proxy/waiting-memory.ts';

interface RepliesContext {
  readonly alarms: AlarmBoard;
}

/** The share of the broker's own messages, such as dead letters, which cannot be paused. */
const OWN = new Share(null, 0);
const UNPAUSABLE: Pausable = { pauseAmong() {} };

/** The unanswered replies of one vhost. */
class Backlog extends Claim {
  readonly paused: PausedSenders = new Set();

  get isFull(): boolean {
    return this.bytes > SMALL_HOLDER_BYTES && this.isBeyondShare;
  }
}

export class RepliesOut {
  private readonly node: Pick<RemoteLeader, 'carrier' | 'hasEnded'>;
  private readonly context: () => RepliesContext | null;
  /** The replies that the node has not answered, their backlogs and their publishers. The last one has the number `sequence`. */
  private readonly kept = new RingQueue<Message>();
  private readonly keptIn = new RingQueue<Backlog>();
  private readonly senders = new RingQueue<Pausable>();
  /** The publishers that wait for a slow client, by the number of the reply that has paused them. */
  private readonly slowed = new Map<number, PausedSenders>();
  private readonly backlogs = new WeakMap<Share, Backlog>();
  private sequence = 0;

  constructor(node: RepliesOut['node'], context: RepliesOut['context']) {
    this.node = node;
    this.context = context;
  }

  /** The function that sends a reply, or null if no reply can reach the node. */
  get sender(): SendReply | null {
    return this.node.carrier !== null || !this.node.hasEnded ? this.send : null;
  }

  private readonly send: SendReply = (message, sender) => {
    const { carrier } = this.node;
    const backlog = this.backlogs.getOrInsertComputed(sender?.vhostShare ?? OWN, newBacklog);
    // A pause limits nothing if clients connect again.
    if (backlog.isFull && this.context()?.alarms.isMemoryCritical) return;
    backlog.add(message.memoryBytes);
    if (backlog.isFull) sender?.pauseAmong(backlog.paused);
    this.keptIn.push(backlog);
    this.senders.push(sender ?? UNPAUSABLE);
    this.sequence++;
    this.kept.push(message);
    if (carrier === null) message.own();
    else write(carrier, this.sequence, message);
  };

  /** Handles the same answer to `count` replies. */
  onAnswer(outcome: number, first: number, count: number): void {
    const last = first + count - 1;
    if (outcome === ReplyOutcome.pause) for (let number = first; number <= last; number++) this.pause(number);
    this.onArrived(last);
    if (outcome === ReplyOutcome.resume) for (let number = first; number <= last; number++) this.resume(number);
  }

  /** A `resume` may be lost with its link. The next reply to a slow client pauses its publisher again. */
  onLinkDown(): void {
    for (const number of [...this.slowed.keys()]) this.resume(number);
  }

  private pause(number: number): void {
    const index = this.kept.length - 1 - (this.sequence - number);
    if (index < 0 || index >= this.kept.length) return;
    this.senders.at(index).pauseAmong(this.slowed.getOrInsert(number, new Set()));
  }

  private resume(number: number): void {
    const paused = this.slowed.get(number);
    this.slowed.delete(number);
    if (paused !== undefined) resumeAll(paused);
  }

  /** Forgets the replies up to this number. */
  private onArrived(through: number): void {
    while (this.kept.length > this.sequence - through) {
      const backlog = this.keptIn.shift()!;
      this.senders.shift();
      backlog.add(-this.kept.shift()!.memoryBytes);
      if (backlog.paused.size > 0 && !backlog.isFull) resumeAll(backlog.paused);
    }
  }

  repeat(carrier: Carrier): void {
    const { kept } = this;
    for (let i = 0; i < kept.length; i++) write(carrier, this.sequence - kept.length + 1 + i, kept.at(i));
  }

  /** Called when the node has ended. */
  clear(): void {
    this.onLinkDown();
    this.onArrived(this.sequence);
  }
}

const newBacklog = (vhost: Share): Backlog => new Backlog(vhost);

function write(carrier: Carrier, sequence: number, message: Message): void {
  carrier.pathOf(REPLY_QUEUE_ID, message.bodyBytes).requests.onPublish(REPLY_QUEUE_ID, sequence, false, message, false);
}
