/**
 * Decides what happens to a message that its queue cannot take at present. The line asks for each message that it gets,
 * and asks again when its state changes or its publisher closes.
 *
 * Source: docs/internals/publishing.md; replication rules silent-node and stalled-queue.
 */
import type { Message } from '../../../proto/entry/message.ts';
import { isClient, isMover, type SenderKind } from '../base/sender-kind.ts';
import { hasMovableWork } from '../calls/movable-work.ts';
import type { QueueDestination } from '../exchange/binding.ts';
import { type Obstacle, WINDOW_BYTES_MAX } from '../proxy/publish-gate.ts';
import type { WaitingShare } from '../proxy/waiting-memory.ts';

/**
 * - open: nothing waits
 * - awaiting-turn: many queues get messages together, and take turns (wide-fanout.ts)
 * - awaiting-leader: the queue moves or opens, or its leader has no link
 * - awaiting-room: the queue answers, but it is full or has a backlog
 * - slow: the queue has not answered for a moment, but nothing has failed
 * - stalled: the queue does not answer, and one of its nodes is silent or the wait is very long
 * - down: all nodes that could lead the queue have ended
 * - blocked: a node of the queue has an alarm, or its disk has no room for the message
 */
export type LineState = 'open' | 'awaiting-turn' | Obstacle | 'blocked';

/**
 * - wait: the message stays in the line
 * - pause: the same, and the publisher must pause
 * - detach: the same, but the publisher is done with it, so it counts towards none of that publisher's limits
 * - nack: the message leaves the line, and the publisher is told
 * - drop: the same for lack of memory. The node logs this, because many of these publishers get no results
 */
export type Verdict = 'wait' | 'pause' | 'detach' | 'nack' | 'drop';

export interface Sender {
  readonly kind: SenderKind;
  readonly isClosed: boolean;
  /** See `PublishSink`. */
  readonly isSentAway: boolean;
}

interface Line {
  readonly sender: Sender;
  readonly destination: QueueDestination;
  readonly share: WaitingShare;
  /** True if the vhost had no room when the line began to wait. */
  readonly isSurplus: boolean;
}

/** @param isNew false if the message already waits */
export function decide(state: LineState, line: Line, message: Message, isNew = false): Verdict {
  const { kind, isClosed, isSentAway } = line.sender;
  const { share } = line;
  const { memory } = share;
  if (state === 'awaiting-turn') return 'wait';
  if (isSentAway) return 'nack';
  if (kind === 'best-effort' && state !== 'down') return hasSpareRoom(share) ? 'wait' : 'drop';
  // A pause limits nothing if clients connect again.
  const isLasting = state === 'stalled' || state === 'down' || state === 'blocked';
  if (isLasting && isClosed && line.isSurplus && memory.isFull) return 'drop';
  // A pause would also stop the messages for other queues, and their sender cannot store them.
  if (isLasting && kind === 'forwarder') return isNew && share.bytes >= memory.freeBytes(1) ? 'drop' : 'wait';
  if (state === 'blocked' && kind !== 'dead-letters') return 'wait'; // `onBlocked` has stopped the publisher
  // A paused client may still be there, so its message is refused only if it learns of that. Others are probed.
  const isTold = isClient(kind) && kind !== 'link' && kind !== 'unconfirmed';
  if (isLasting && isTold && line.isSurplus && memory.isOverrun) return 'drop';
  if (state === 'down' && !waitsForReturn(line.sender, message)) {
    if ((kind !== 'unconfirmed' && kind !== 'incurious') || !mayArriveLate(line.destination)) return 'nack';
    return memory.isHalfFull ? 'drop' : 'detach'; // the queue may be down for days, and others need room too
  }
  // These two waits are usually short, so a pause is better than a growing backlog.
  const isShort = state === 'awaiting-leader' || (state === 'awaiting-room' && share.isAhead);
  return share.isUsedUp || (isShort && share.bytes > WINDOW_BYTES_MAX) ? 'pause' : 'wait';
}

/** Messages with QoS 0 share only half of the room. A short wait needs no share while there is any room. */
function hasSpareRoom({ bytes, memory }: WaitingShare): boolean {
  return bytes < memory.freeBytes(0.5) || (bytes < WINDOW_BYTES_MAX && !memory.isFull);
}

function waitsForReturn({ kind, isClosed }: Sender, message: Message): boolean {
  if (kind === 'dead-letters') return true;
  return !isClosed && (isMover(kind) || (kind === 'unrefusable' && message.isPersistent));
}

/**
 * A client without confirms cannot tell that a durable queue is down, because its declaration succeeds. So its messages
 * wait for the queue.
 */
function mayArriveLate({ queue: { definition } }: QueueDestination): boolean {
  return definition.isDurable && definition.owner === null && !hasMovableWork(definition);
}

/** Returns whether a detached message has outlived its time to live. One that would be a dead letter must reach its queue. */
export function hasExpired({ queue: { settings } }: QueueDestination, message: Message, waitedMs: number): boolean {
  if (settings.deadLetterExchange !== null) return false;
  return (
    waitedMs > Math.min(settings.messageTtlMs ?? Infinity, message.expirationMs < 0 ? Infinity : message.expirationMs)
  );
}
