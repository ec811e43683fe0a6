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

/** Maximum number of free buffers per size: 8 MiB each of large and medium ones, 4 MiB of small ones, 128 MiB of parts. */
const LARGE_BUFFERS_KEPT = 64;
const MEDIUM_BUFFERS_KEPT = 256;
const SMALL_BUFFERS_KEPT = 1024;
export const PART_BUFFERS_KEPT = 512;
/** Part buffers that stay unused for this time are freed. */
export const PARTS_KEPT_MS = 1000;

export class BufferPool implements Cache {
  /** The unsent output of all sockets (outbox.ts), and what paused ones could keep of their large reads (reading.ts). */
  readonly output: Claim;
  readonly largeReads: Share;
  private readonly timers: Timers;
  private readonly small: Buffer[] = [];
  private readonly medium: Buffer[] = [];
  private readonly large: Buffer[] = [];
  private readonly parts: Buffer[] = [];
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
    if (bytes <= SMALL_BUFFER_BYTES) return this.small.pop() ?? Buffer.allocUnsafeSlow(SMALL_BUFFER_BYTES);
    if (bytes <= MEDIUM_BUFFER_BYTES) return this.medium.pop() ?? Buffer.allocUnsafeSlow(MEDIUM_BUFFER_BYTES);
    if (bytes <= LARGE_BUFFER_BYTES) return this.large.pop() ?? Buffer.allocUnsafeSlow(LARGE_BUFFER_BYTES);
    if (bytes <= PART_BUFFER_BYTES) return this.takePart();
    return Buffer.allocUnsafeSlow(bytes);
  }

  private takePart(): Buffer {
    const part = this.parts.pop();
    if (part === undefined) return Buffer.allocUnsafeSlow(PART_BUFFER_BYTES);
    if (this.parts.length < this.partsUnwanted) this.partsUnwanted = this.parts.length;
    return part;
  }

  /** Returns `buffer` to the pool. The caller must not use it again. */
  give(buffer: Buffer): void {
    poison(buffer);
    if (buffer.length === SMALL_BUFFER_BYTES) {
      if (this.small.length < SMALL_BUFFERS_KEPT) this.small.push(buffer);
    } else if (buffer.length === MEDIUM_BUFFER_BYTES) {
      if (this.medium.length < MEDIUM_BUFFERS_KEPT) this.medium.push(buffer);
    } else if (buffer.length === LARGE_BUFFER_BYTES) {
      if (this.large.length < LARGE_BUFFERS_KEPT) this.large.push(buffer);
    } else if (buffer.length === PART_BUFFER_BYTES) {
      if (this.parts.length < PART_BUFFERS_KEPT) this.parts.push(buffer);
      if (this.timer === null) this.watchParts();
    }
  }

  clear(): boolean {
    for (const free of [this.small, this.medium, this.large, this.parts]) free.length = 0;
    this.partsUnwanted = 0;
    return true;
  }

  private watchParts(): void {
    this.partsUnwanted = this.parts.length;
    this.timer = this.timers.after(PARTS_KEPT_MS, () => this.letGoParts());
  }

  private letGoParts(): void {
    this.timer = null;
    this.parts.length -= this.partsUnwanted;
    if (this.parts.length > 0) this.watchParts();
  }
}
