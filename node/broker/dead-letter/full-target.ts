/**
 * A target that has refused a dead letter. Its source asks it for room, and sends only the letters that it invites
 * (queue/contents/reservations.ts).
 *
 *   due -> asked -> invited -> due
 *                      +-----> resting, if it refuses an invited letter
 *
 * Every second, each state becomes `due`, because the request may be lost. A target that has rested gets only one letter.
 * So does one that has had no room for an estimated size: it takes that letter, or its refusal shows the true size.
 */
import { reserveIn } from '../queue/contents/reservations.ts';
import { NEVER_ROOM, type Queue, type QueueReply, type QueueReplySink, type RoomRequest } from '../queue/queue.ts';

export class FullTarget implements QueueReplySink {
  state: 'due' | 'asked' | 'invited' | 'resting' = 'due';
  /** The number of letters that may be sent. */
  room = 0;
  /** True if the next letter would not even fit into the empty queue. */
  isTooSmall = false;
  private roomMax = Number.POSITIVE_INFINITY;
  /** The size for which room is asked: that of the refused letter, and then of the largest one that was taken last. */
  private bodyBytes: number;
  private isEstimate = false;
  /** The largest letter that was taken since the last request or refusal. */
  private takenBytes: number | null = null;
  private lastToken = 0;
  private readonly onInvited: () => void;

  /** @param bodyBytes the size of the refused letter */
  constructor(bodyBytes: number, onInvited: () => void) {
    this.bodyBytes = bodyBytes;
    this.onInvited = onInvited;
  }

  /** @param pendingCount the letters that it has not answered */
  isDue(pendingCount: number): boolean {
    return this.state === 'due' || (this.state === 'invited' && this.room === 0 && pendingCount === 0);
  }

  onSecond(): void {
    if (this.state === 'asked' && this.isEstimate) [this.bodyBytes, this.roomMax] = [0, 1];
    this.state = 'due';
  }

  /** @param queue null if it cannot be asked yet. It then gets letters on trial */
  ask(queue: Queue | null, request: Pick<RoomRequest, 'sourceId' | 'count' | 'excess'>): void {
    this.state = 'asked';
    this.room = 0;
    this.isEstimate ||= this.takenBytes !== null;
    this.bodyBytes = this.takenBytes ?? this.bodyBytes;
    this.takenBytes = null;
    if (queue === null) this.invite(request.count);
    else reserveIn(queue, { topic: 'room', ...request, bodyBytes: this.bodyBytes }, this, ++this.lastToken);
  }

  onQueueReply(_queue: Queue, token: number, reply: QueueReply): void {
    if (token !== this.lastToken || reply.type !== 'room') return;
    this.isTooSmall = reply.count === NEVER_ROOM && !this.isEstimate;
    this.invite(reply.count);
  }

  private invite(count: number): void {
    if (count <= 0) return;
    this.state = 'invited';
    this.room = Math.min(count, this.roomMax);
    this.roomMax = Number.POSITIVE_INFINITY;
    this.onInvited();
  }

  onTaken(bodyBytes: number): void {
    this.takenBytes = Math.max(this.takenBytes ?? 0, bodyBytes);
  }

  onRefused(bodyBytes: number): void {
    if (this.state !== 'invited') return;
    this.room = 0;
    // A larger letter needs more room. Otherwise, the cause is no length limit, and asking again at once would not help.
    this.state = Math.max(this.takenBytes ?? 0, bodyBytes) > this.bodyBytes ? 'due' : 'resting';
    if (this.state === 'resting') this.roomMax = 1;
    this.bodyBytes = bodyBytes;
    this.isEstimate = false;
    this.takenBytes = null;
  }
}
