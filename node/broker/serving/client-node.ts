/** What the parts of LeaderSidePeer know about the node whose clients they serve, and about their own broker. */
import type { Message } from '../../../proto/entry/message.ts';
import type { Deadlines } from '../base/deadlines.ts';
import type { Loans } from '../base/loans.ts';
import type { Share } from '../base/shares.ts';
import type { Carrier } from '../calls/carrier.ts';
import type { Pausable } from '../front-end/reply-to.ts';
import type { Leadership } from '../leadership/leadership.ts';
import type { Leaderships } from '../leadership/leaderships.ts';
import type { LiveQueue } from '../queue/live-queue.ts';
import type { HolderId, QueueReply } from '../queue/queue.ts';

export interface LeaderSidePeerContext {
  /** Returns the queue with this id as this node's own clients use it, or null if there is none. */
  findQueue(queueId: number): LiveQueue | null;
  /** The replicated queues that this node leads. */
  readonly leaderships: Leaderships;
  /** Returns the publisher id that all clients of one node process share in replicated logs (rule publisher-id). */
  publisherIdOf(nodeId: string, incarnation: number): number;
  nextHolderId(): HolderId;
  /** Delivers a direct reply to a client of this node. */
  onReply(message: Message, sender: Pausable): void;
  readonly deadlines: Deadlines;
  readonly output: Loans;
  readonly transit: Share;
  monotonicMs(): number;
  /** See `Clock`. */
  pausedMsSince?(monotonicMs: number): number;
}

export interface ClientNode {
  readonly nodeId: string;
  readonly incarnation: number;
  /** Null while there is no link. */
  readonly carrier: Carrier | null;
  /** Returns null until the broker serves. */
  context(): LeaderSidePeerContext | null;
  find(queueId: number): LiveQueue | 'gone' | 'moved';
  /** Returns the replicated queue if this node leads it, and the other node knows its epoch. */
  leading(queueId: number): Leadership | null;
  /** Returns true if the queue is still opening. `again` is then called later, unless the link has changed. */
  mustWait(queueId: number, again: () => void): boolean;
  reply(queueId: number, request: number, reply: QueueReply): void;
}
