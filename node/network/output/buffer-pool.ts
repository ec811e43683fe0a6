/**
 * Reusable buffers for socket output and for the parts of large bodies, shared by all connections of a node.
 *
 * Output buffers have three sizes. Small ones serve thousands of idle connections that each send a heartbeat in the
 * same turn. Medium ones serve the hundreds of receivers of a fan-out. Large ones serve busy connections. Buffers for
 * body parts are needed in bursts, so unused ones are freed after a delay. The others are freed when the node empties its
 * caches.
 */

import { poison } from '../../../proto/base/bytes/poison.ts';
import type { Cache } from '../../../proto/base/collections/cache-budget.ts';
import { TAIL_PART_BYTES } from '../../../proto/entry/message.ts';
import type { TimerHandle, Timers } from '../../base/timers.ts';
import { Claim } from '../../broker/base/claim.ts';
import { Share } from '../../broker/base/shares.ts';

export const SMALL_BUFFER_BYTES = 4 * 1024;
export const MEDIUM_BUFFER_BYTES = 32 * 1024;
export const LARGE_BUFFER_BYTES = 128 * 1024;
export const PART_BUFFER_BYTES = TAIL_PART_BYTES;

/** The sizes, and the maximum number of free buffers of each: 4, 8, 8 and 128 MiB. */
const SIZES = [SMALL_BUFFER_BYTES, MEDIUM_BUFFER_BYTES, LARGE_BUFFER_BYTES, PART_BUFFER_BYTES];
const KEPT_MAX = [1024, 256, 64, 512];
/** Part buffers that stay unused for this time are freed. */
export const PARTS_KEPT_MS = 1000;

export class BufferPool implements Cache {
  /** The unsent output of all sockets (outbox.ts), and what paused ones could keep of their large reads (reading.ts). */
  readonly output: Claim;
  readonly largeReads: Share;
  private readonly timers: Timers;
  /** By size. */
  private readonly free = SIZES.map((): Buffer[] => []);
  private readonly parts = this.free.at(-1)!;
  /** The lowest length of `parts` since the timer was set, which is the number of buffers that stayed unused. */
  private partsUnwanted = 0;
  private timer: TimerHandle | null = null;

  constructor(timers: Timers, transit = new Share(null, 2 ** 30)) {
    this.output = new Claim(transit);
    this.largeReads = new Share(transit);
    this.timers = timers;
  }

  /** Returns an uninitialised buffer of at least `bytes` bytes. Sizes above PART_BUFFER_BYTES are not pooled. */
  take(bytes: number): Buffer {
    if (bytes > PART_BUFFER_BYTES) return Buffer.allocUnsafeSlow(bytes);
    let kind = 0;
    while (bytes > SIZES[kind]!) kind++;
    const buffer = this.free[kind]!.pop() ?? Buffer.allocUnsafeSlow(SIZES[kind]!);
    this.partsUnwanted = Math.min(this.partsUnwanted, this.parts.length);
    return buffer;
  }

  /** Returns `buffer` to the pool. The caller must not use it again. */
  give(buffer: Buffer): void {
    poison(buffer);
    const kind = SIZES.indexOf(buffer.length);
    if (kind >= 0 && this.free[kind]!.length < KEPT_MAX[kind]!) this.free[kind]!.push(buffer);
    if (buffer.length === PART_BUFFER_BYTES && this.timer === null) this.watchParts();
  }

  clear(): boolean {
    for (const free of this.free) free.length = 0;
    this.partsUnwanted = 0;
    return true;
  }

  private watchParts(): void {
    this.partsUnwanted = this.parts.length;
    this.timer = this.timers.after(PARTS_KEPT_MS, () => {
      this.timer = null;
      this.parts.length -= this.partsUnwanted;
      if (this.parts.length > 0) this.watchParts();
    });
  }
}
