/**
 * The real memory of pieces, for one end of a simulated link. Frames keep their full size for the timing of the network.
 * A `forget` waits for the next bulk frame in its direction, so ids cross it far more often than on a real link.
 */
import assert from 'node:assert/strict';
import { LinkPieces } from '../../../cluster/transport/peer/link-pieces.ts';
import { PieceCache } from '../../../cluster/transport/peer/piece-cache.ts';
import { CACHE_BYTES_MAX, CacheBudget } from '../../../proto/base/collections/cache-budget.ts';
import { FRAME_KIND_FIRST } from '../../../proto/peer/frame-kinds.ts';
import { joinFrame, type OutgoingFrame, SplitFrame } from '../../../proto/peer/split-frame.ts';

const CACHE_SIZES = [CACHE_BYTES_MAX, 1_000_000, 4_000_000, 300_000];
/** What a real link would send for a frame, and the `forget` frames around it. */
const framesOf = new WeakMap<Buffer, Buffer[]>();

/** @param choice any number. Most caches are so small that a few bodies fill them */
export function simulatedCache(choice: number): PieceCache {
  const [cache, budget] = [new PieceCache(), new CacheBudget()];
  budget.setLimit(CACHE_SIZES[choice % CACHE_SIZES.length]!);
  cache.follow(budget);
  return cache;
}

export class SimPieces extends LinkPieces {
  private readonly queued: Buffer[];

  constructor(cache: PieceCache, version: number, queued: Buffer[] = []) {
    super(cache, (frame) => queued.push(Buffer.from(joinFrame(frame))), version);
    this.queued = queued;
  }

  /** Returns the bytes that an id has replaced. @param joined the copy of `frame` that the network carries */
  onSent(frame: OutgoingFrame<Uint8Array>, joined: Buffer): number {
    const hasPiece = frame instanceof SplitFrame && frame.pieceBytes > 0;
    if (hasPiece) this.send(frame);
    if (this.queued.length === 0) return 0;
    const frames = this.queued.splice(0);
    framesOf.set(joined, frames);
    return hasPiece && frames.every(({ length }) => length < frame.length) ? frame.pieceBytes : 0;
  }

  /** Returns the two parts in which a frame arrives, or null if it arrives whole. */
  onArrived(joined: Buffer): [head: Buffer, rest: Buffer] | null {
    const own = framesOf.get(joined)?.filter((frame) => frame[0]! < FRAME_KIND_FIRST);
    const parts = own?.map((frame) => this.read(frame)).find((read) => read !== null) ?? null;
    assert.ok(parts === null || Buffer.concat(parts).equals(joined), 'an id has stood for other bytes');
    return parts;
  }
}
