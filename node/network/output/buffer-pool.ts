/**
 * Reusable buffers for socket output, shared by all connections of a node.
 *
 * They have three sizes. Small ones serve thousands of idle connections that each send a heartbeat in the
 * same turn. Medium ones serve the hundreds of receivers of a fan-out. Large ones serve busy connections. Free
 * buffers are dropped when the node empties its caches.
 */

import { poison } from '../../../proto/base/bytes/poison.ts';
import type { Cache } from '../../../proto/base/collections/cache-budget.ts';
import { Claim } from '../../broker/base/claim.ts';
import { Share } from '../../broker/base/shares.ts';

export const SMALL_BUFFER_BYTES = 4 * 1024;
export const MEDIUM_BUFFER_BYTES = 32 * 1024;
export const LARGE_BUFFER_BYTES = 128 * 1024;

/** The sizes, and the maximum number of free buffers of each: 4, 8 and 8 MiB. */
const SIZES = [SMALL_BUFFER_BYTES, MEDIUM_BUFFER_BYTES, LARGE_BUFFER_BYTES];
const KEPT_MAX = [1024, 256, 64];

export class BufferPool implements Cache {
  /** The unsent output of all sockets (outbox.ts), and what paused ones could keep of their large reads (reading.ts). */
  readonly output: Claim;
  readonly largeReads: Share;
  /** By size. */
  private readonly free = SIZES.map((): Buffer[] => []);

  constructor(transit = new Share(null, 2 ** 30)) {
    this.output = new Claim(transit);
    this.largeReads = new Share(transit);
  }

  /** Returns an uninitialised buffer of at least `bytes` bytes. Sizes above LARGE_BUFFER_BYTES are not pooled. */
  take(bytes: number): Buffer {
    if (bytes > LARGE_BUFFER_BYTES) return Buffer.allocUnsafeSlow(bytes);
    let kind = 0;
    while (bytes > SIZES[kind]!) kind++;
    return this.free[kind]!.pop() ?? Buffer.allocUnsafeSlow(SIZES[kind]!);
  }

  /** Returns `buffer` to the pool. The caller must not use it again. */
  give(buffer: Buffer): void {
    poison(buffer);
    const kind = SIZES.indexOf(buffer.length);
    if (kind >= 0 && this.free[kind]!.length < KEPT_MAX[kind]!) this.free[kind]!.push(buffer);
  }

  clear(): boolean {
    for (const free of this.free) free.length = 0;
    return true;
  }
}
