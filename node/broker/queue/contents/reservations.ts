/**
 * Gives the room of a full queue to the dead letters that wait for it, source by source. These letters count towards the
 * length limit, so no client gets ahead of them. A reservation lapses unless its source renews it.
 *
 * In a circle of full queues, no room ever comes. So a queue that holds dead letters itself also takes them from a source
 * that is at least as far over its own limit. Every circle has a fullest queue, whose next letter can therefore move.
 *
 * Source: docs/internals/waits.md.
 */
import type { Message } from '../../../../proto/entry/message.ts';
import type { DeadlineItem } from '../../base/deadlines.ts';
import type { ContentsOwner } from '../contents-owner.ts';
import type { QueueContext } from '../context.ts';
import { NEVER_ROOM, type Queue, type QueueReplySink, type RoomRequest } from '../queue.ts';
import type { LengthLimits } from './length-limits.ts';

/** A reservation lapses after one or two of these intervals. */
export const LAPSE_MS = 1500;

interface Reservation {
  count: number;
  bodyBytes: number;
  excess: number;
  /** The letters that the source was told to send, and that have not arrived. */
  invited: number;
  /** Null once the request has its answer. */
  answer: ((count: number) => void) | null;
  isOld: boolean;
}

/** See `Eviction`. */
interface Fill {
  readonly limits: LengthLimits;
  readonly isRefusing: boolean;
  readonly countsLetters: boolean;
  readonly usedCount: number;
  readonly usedBytes: number;
  readonly excess: number;
}

export class Reservations implements DeadlineItem {
  deadlineIndex = -1;
  deadlineAtMs = 0;
  /** The sums of all waiting letters. Each one is taken to have the size of the first of its source. */
  count = 0;
  bytes = 0;
  private readonly fill: Fill;
  private readonly queue: ContentsOwner;
  private readonly context: QueueContext;
  /** By the id of the source, in the order of their turns. */
  private readonly all = new Map<number, Reservation>();

  constructor(fill: Fill, queue: ContentsOwner, context: QueueContext) {
    this.fill = fill;
    this.queue = queue;
    this.context = context;
  }

  add({ sourceId, count, bodyBytes, excess }: RoomRequest, sink: QueueReplySink, token: number): void {
    const answer = (count: number): void => sink.onQueueReply(this.queue, token, { type: 'room', count });
    const isTooLarge = this.fill.isRefusing && this.fill.limits.room(0, 0, bodyBytes) < 1;
    const former = this.all.get(sourceId);
    if (former?.answer === null || count <= 0 || isTooLarge) this.all.delete(sourceId); // a renewal keeps its place
    if (former !== undefined) this.end(former);
    if (count <= 0 || isTooLarge) {
      answer(isTooLarge ? NEVER_ROOM : 0);
      return;
    }
    const added: Reservation = { count: 0, bodyBytes, excess, invited: 0, answer, isOld: false };
    this.all.set(sourceId, added);
    this.tally(added, count);
    this.watch();
  }

  /** Returns true if a dead letter was invited, and still has room. It then uses that room. */
  use({ sourceId, bodyBytes }: Message): boolean {
    const reservation = this.all.get(sourceId);
    if (reservation === undefined || reservation.invited === 0) return false;
    const { limits, usedCount, usedBytes } = this.fill;
    if (limits.isOver(usedCount + 1, usedBytes + bodyBytes) && this.roomInCircle(reservation, 0) < 1) {
      // A smaller letter must not overtake this one, with or without an invitation.
      this.bytes += reservation.count * (bodyBytes - reservation.bodyBytes);
      reservation.bodyBytes = bodyBytes;
      reservation.invited = 0;
      return false;
    }
    reservation.invited--;
    reservation.excess--;
    this.tally(reservation, -1);
    return true;
  }

  /** Invites as many letters as there is room for. Call it at the end of a turn. */
  serve(): void {
    const { limits, isRefusing, countsLetters, usedCount, usedBytes } = this.fill;
    let count = 0;
    let bytes = 0;
    let isTurnTaken = false;
    for (const reservation of this.all.values()) {
      const { answer, bodyBytes } = reservation;
      if (answer !== null) {
        const free = isTurnTaken ? 0 : limits.room(usedCount + count, usedBytes + bytes, bodyBytes);
        const room = isRefusing ? Math.max(free, this.roomInCircle(reservation, count)) : reservation.count;
        if (room >= 1) {
          reservation.answer = null;
          reservation.invited = Math.min(room, reservation.count);
          answer(reservation.invited);
        } else if (countsLetters) isTurnTaken = true;
        else return;
      }
      count += reservation.invited;
      bytes += reservation.invited * bodyBytes;
    }
  }

  /** Each letter lowers the excess of its source, and raises that of this queue. @param invited the letters before them */
  private roomInCircle({ excess }: Reservation, invited: number): number {
    return this.fill.countsLetters ? Math.floor((excess - this.fill.excess - invited) / 2) + 1 : 0;
  }

  advance(): void {
    for (const [sourceId, reservation] of this.all) {
      if (reservation.isOld && this.all.delete(sourceId)) this.end(reservation);
      reservation.isOld = true;
    }
    if (this.all.size > 0) this.watch();
  }

  private end(reservation: Reservation): void {
    this.tally(reservation, -reservation.count);
    reservation.answer?.(0);
    this.queue.wake();
  }

  private tally(reservation: Reservation, count: number): void {
    reservation.count += count;
    this.count += count;
    this.bytes += count * reservation.bodyBytes;
  }

  private watch(): void {
    const { deadlines, clock } = this.context;
    if (this.deadlineIndex === -1) deadlines.set(this, clock.monotonicMs() + LAPSE_MS);
    this.queue.wake();
  }
}

/** A queue that cannot reserve room invites all letters. */
export function reserveIn(queue: Queue, request: RoomRequest, sink: QueueReplySink, token: number): void {
  if (queue.reserve === undefined) sink.onQueueReply(queue, token, { type: 'room', count: request.count });
  else queue.reserve(request, sink, token);
}
