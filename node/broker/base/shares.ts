/**
 * The account of the memory that cannot be read again from disk. A shortage stops only its large holders.
 *
 *   node > vhost > queue or connection > part, such as a consumer or a group
 *
 * The same rule applies at each level. Any holder may grow while an eighth of its owner's room is free. After that, it
 * may grow only while it holds less than remains free. So a lone holder gets seven eighths, and each further one half
 * of the rest. The account only answers: each holder decides what it stops, and what it may keep in any case.
 *
 * Very many small holders could still take everything. So half of that eighth is kept from a holder that has not shown
 * that it can use more. Refused holders wait in one line, and learn of freed room in its order.
 *
 * Source: Choudhury and Hahne, dynamic queue length thresholds.
 */
import { invariant, isChecking } from '../../../proto/base/invariant.ts';
import { type Flushable, type TurnQueue, TurnStage } from '../../../proto/base/time/turn-queue.ts';

export const RESERVE_SHARE = 1 / 8;

export class Share {
  bytes = 0;
  private readonly owner: Share | null;
  private readonly bytesMax: number;

  /** @param bytesMax applies to a share without an owner */
  constructor(owner: Share | null, bytesMax = Number.MAX_SAFE_INTEGER) {
    this.owner = owner;
    this.bytesMax = bytesMax;
  }

  /** How much this share may still grow. Negative if it holds more than it may. */
  get roomBytes(): number {
    return this.owner === null ? this.bytesMax - this.bytes : this.owner.roomOf(this.bytes);
  }

  /** Returns how much a part of this share may still grow. @param isProven false if it may be unable to use more */
  roomOf(partBytes: number, isProven = true): number {
    const roomBytes = this.owner === null ? this.bytesMax - this.bytes : this.owner.roomOf(this.bytes, isProven);
    const reserveBytes = Math.max(0, this.bytes + roomBytes) * RESERVE_SHARE;
    const keptBytes = isProven ? 0 : reserveBytes / 2;
    return Math.max(roomBytes - reserveBytes, (roomBytes - keptBytes - partBytes) / 2);
  }

  /** @param bytes negative to release memory */
  add(bytes: number): void {
    this.bytes += bytes;
    if (isChecking) invariant(this.bytes >= 0, 'a holder releases only what it has taken');
    this.owner?.add(bytes);
  }
}

export interface RoomWaiter {
  /** Called once in each turn in which any holder has freed memory. It may still have no room. */
  onFreed(): void;
}

export class NodeShares extends Share implements Flushable {
  /** After the queues, so that a consumer first gets back the room that it has freed itself. */
  readonly turnStage = TurnStage.stores;
  readonly workText = 'the line for shared memory';
  isDirty = false;
  /** The part of `bytes` that queues hold, for operators. */
  queueBytes = 0;
  private readonly vhosts = new Map<string, Share>();
  private readonly line = new Set<RoomWaiter>();
  /** Null while the line is empty. */
  private turn: TurnQueue | null = null;

  constructor(bytesMax: number) {
    super(null, bytesMax);
  }

  override add(bytes: number): void {
    super.add(bytes);
    if (bytes < 0) this.turn?.markDirty(this);
  }

  /** Adds a waiter to the end of the line, unless it has a place. */
  wait(waiter: RoomWaiter, turn: TurnQueue): void {
    this.line.add(waiter);
    this.turn = turn;
  }

  leave(waiter: RoomWaiter): void {
    if (this.line.delete(waiter) && this.line.size === 0) this.turn = null;
  }

  flush(): void {
    for (const waiter of this.line) waiter.onFreed();
  }

  /** Returns the owner of a vhost's queues and connections. */
  ofVhost(name: string): Share {
    return this.vhosts.getOrInsertComputed(name, () => new Share(this));
  }

  /** Call it when a vhost is deleted. Its holders can still release their memory. */
  forgetVhost(name: string): void {
    this.vhosts.delete(name);
  }
}
