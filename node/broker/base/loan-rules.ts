/**
 * Decides which large content gets its loan next (loans.ts). Pure.
 *
 * A loan ends when a client has read its message, and a worker reads nothing during a job. A node cannot see whether a
 * worker is busy, so each limit leaves room for the clients that the previous one does not stop:
 *
 *   of the vhost's room    1/2   one queue
 *                          3/4   the messages that are sent ahead, to consumers that may be busy
 *                          7/8   all loans
 *
 * Freed room goes to the oldest request that these limits admit. A request that waits for the loans of its own queue
 * keeps no other queue waiting, and none keeps another one waiting while half of the vhost's room is free.
 */
import { RESERVE_SHARE } from './shares.ts';

/** Each vhost and queue may always have this many loans, so that neither one stuck client nor another vhost stops it. */
const LOANS_MIN = 2;
const QUEUE_SHARE = 1 / 2;
/** Below this part of the vhost's room, there is no shortage for which a message would have to wait. */
const AMPLE_SHARE = 1 / 2;
const AHEAD_SHARE = 3 / 4;
const VHOST_SHARE = 1 - RESERVE_SHARE;

/** The loans of a vhost, or of one of its queues. */
export class Debt {
  /** Without the foreign loans, which would starve the queues of this node. */
  count = 0;
  aheadCount = 0;
  bytes = 0;
  aheadBytes = 0;
}

export interface Terms {
  /** The loans of its queue. All pieces of a vhost count as one queue. */
  readonly debt: Debt;
  /** A client that is `holding` its latest delivery is probably busy. Whether one with `auto-ack` is busy never shows. */
  readonly client: 'idle' | 'holding' | 'auto-ack';
}

/** Returns whether the client may have other work first. */
export function isAhead({ client }: Terms): boolean {
  return client !== 'idle';
}

/** The limit that stops a request. Those with `ahead` stop no idle client. */
export type LoanLimit = 'vhost' | 'queue' | 'vhost-ahead' | 'queue-ahead';

/** One pass over the line of a vhost. */
export class Round {
  private readonly vhost: Debt;
  private readonly roomBytes: number;
  /** True behind a request that waits for `vhost-ahead`. Smaller messages would otherwise take its room for ever. */
  private isAheadTaken = false;

  /** @param roomBytes includes the loans of the vhost */
  constructor(vhost: Debt, roomBytes: number) {
    this.vhost = vhost;
    this.roomBytes = roomBytes;
  }

  /** Returns null if the request gets its loan. Call it for the requests in their order. */
  limitOf(terms: Terms, bytes: number): LoanLimit | null {
    const { vhost } = this;
    // Foreign loans ask for no room, and may have taken the part that busy workers had to leave.
    const isOnlyIdle = !isAhead(terms) && vhost.count === vhost.aheadCount;
    if (this.isFull(vhost, VHOST_SHARE) && !isOnlyIdle) return 'vhost';
    if (this.isFull(terms.debt, QUEUE_SHARE)) return 'queue';
    if (!isAhead(terms) || this.isAmple(terms, bytes)) return null;
    if (!this.fitsInQueue(terms.debt, bytes)) return 'queue-ahead';
    if (this.fitsInLine(bytes) || this.fitsBeside(bytes)) return null;
    this.isAheadTaken = true;
    return 'vhost-ahead';
  }

  /** Returns how an admitted message counts. One that has passed the line takes none of the room that the line waits for. */
  countedAs(terms: Terms, bytes: number): Terms {
    return !isAhead(terms) || this.fitsInLine(bytes) ? terms : { debt: terms.debt, client: 'idle' };
  }

  /**
   * A client that is `holding` becomes idle when it has done its work, so its message can wait until it fits. One with
   * `auto-ack` never does, and would wait for the job of another worker.
   */
  private isAmple({ client }: Terms, bytes: number): boolean {
    if (client === 'auto-ack') return !this.isFull(this.vhost, AMPLE_SHARE);
    return this.vhost.bytes + bytes < AMPLE_SHARE * this.roomBytes;
  }

  private isFull({ count, bytes }: Debt, share: number): boolean {
    return count >= LOANS_MIN && bytes >= share * this.roomBytes;
  }

  /** A queue that has loans gets no further one ahead that would be in the way of idle clients. */
  private fitsInQueue(queue: Debt, bytes: number): boolean {
    if (queue.count === 0) return true;
    const { vhost, roomBytes } = this;
    return queue.bytes + bytes < QUEUE_SHARE * roomBytes && vhost.bytes + bytes < AHEAD_SHARE * roomBytes;
  }

  /** The loans of idle clients do not count here, or a steady flow of them would starve the other clients. */
  private fitsInLine(bytes: number): boolean {
    const { aheadBytes } = this.vhost;
    return !this.isAheadTaken && (aheadBytes === 0 || aheadBytes + bytes < AHEAD_SHARE * this.roomBytes);
  }

  /** A message may use the eighth between the two limits of the vhost, if as much of it remains free. */
  private fitsBeside(bytes: number): boolean {
    const otherBytes = this.vhost.bytes - this.vhost.aheadBytes;
    return otherBytes + 2 * bytes < (VHOST_SHARE - AHEAD_SHARE) * this.roomBytes;
  }
}
