/**
 * The pieces of large bodies that have lately crossed a link of this node. All links share the cache, so the node holds
 * each piece once. A piece is found by its bytes: a hash of samples selects one candidate, which is compared in full.
 * It is evicted if it is among the least recently used ones of a full cache, or was not used for `KEPT_MS`.
 *
 * The cache begins small, so that most pieces die in V8's young generation. It grows whenever a piece comes back that it
 * has evicted for lack of room, and shrinks slowly.
 */
import { bulk } from '../../../proto/base/bytes/bulk-buffer.ts';
import { type Cache, CacheBudget } from '../../../proto/base/collections/cache-budget.ts';

export const KEPT_MS = 3000;
export const WANTED_BYTES_MIN = 8 * 1024 * 1024;
/** The wanted size is halved in this time. */
export const HALVING_MS = 20_000;
/** The number of evicted pieces whose hashes are remembered. Full parts of this number are larger than any budget. */
const EVICTED_SLOTS = 1024;
/** Eviction begins and ends at these shares of the size. The rest is for evicted pieces that links still hold. */
const FULL_SHARE = 7 / 8;
const KEPT_SHARE = 3 / 4;
/** A piece in a larger buffer is copied out of it. */
const BUFFER_BYTES_MAX = 1024 * 1024;
/** The hash reads all of the first bytes, where formats have their ids, and then one word in each stride. */
const DENSE_BYTES = 256;
const STRIDE_BYTES = 8191;

const NO_BYTES = Buffer.alloc(0);

export class Piece {
  readonly hash: number;
  readonly length: number;
  /** Ends with the piece. Its bytes never change. */
  memory: Buffer;
  usedAtMs = 0;
  /** The ids that this node may send for the piece. */
  readonly names: { readonly link: { forget(id: number): void }; readonly id: number }[] = [];
  /** The cache, and each id that a link still accepts. */
  private holders = 0;

  constructor(hash: number, length: number, memory: Buffer) {
    this.hash = hash;
    this.length = length;
    this.memory = memory;
  }

  hold(): void {
    this.holders++;
  }

  /** The last holder drops the memory. The former tables of a `Map` keep a deleted piece until a full collection. */
  release(): void {
    if (--this.holders === 0) this.memory = NO_BYTES;
  }
}

export class PieceCache implements Cache {
  /** The size of the buffers that the pieces keep in memory. */
  bytes = 0;
  budget = new CacheBudget();
  /** The least recently used piece is first. */
  private readonly byHash = new Map<number, Piece>();
  private readonly evictedHashes = new Int32Array(EVICTED_SLOTS);
  private wantedBytes = WANTED_BYTES_MIN;
  private nowMs = 0;

  /** Gives the cache the limit of `budget`, and empties it together with that. */
  follow(budget: CacheBudget): void {
    this.budget = budget;
    budget.keep(this, 0);
  }

  /** Returns the piece that is equal to the last `length` bytes of `memory`. A new one is not in the cache before `use`. */
  pieceOf(memory: Buffer, length: number): Piece {
    const bytes = memory.subarray(-length);
    let hash = length;
    for (let at = 0; at + 4 <= length; at += at < DENSE_BYTES ? 4 : STRIDE_BYTES) {
      hash = Math.imul(hash ^ (hash >>> 15) ^ bytes.readInt32LE(at), 0x2c1b_3c6d);
    }
    const known = this.byHash.get(hash);
    if (known !== undefined && isEqual(known.memory.subarray(-known.length), bytes)) return known;
    if (memory.buffer.byteLength > BUFFER_BYTES_MAX) memory = Buffer.from(memory);
    return new Piece(hash, length, memory);
  }

  /** Adds or refreshes a piece. A full cache evicts many at once, so that their `forget` frames share a write. */
  use(piece: Piece, memory = piece.memory): void {
    const known = this.byHash.get(piece.hash);
    piece.hold();
    if (known !== undefined) this.remove(known, known !== piece);
    else if (this.evictedHashes[slotOf(piece)] === piece.hash) this.want(this.wantedBytes + 2 * piece.length);
    piece.memory = memory;
    piece.usedAtMs = this.nowMs;
    this.byHash.set(piece.hash, piece);
    this.bytes += memory.buffer.byteLength;
    const bytesMax = Math.min(this.wantedBytes, this.budget.bytesMax);
    if (this.bytes <= FULL_SHARE * bytesMax) return;
    for (const old of this.byHash.values()) {
      if (this.bytes <= KEPT_SHARE * bytesMax) return;
      this.evictedHashes[slotOf(old)] = old.hash;
      this.remove(old);
    }
  }

  /** Call it regularly. */
  expire(nowMs: number): void {
    this.want(this.wantedBytes * 0.5 ** ((nowMs - this.nowMs) / HALVING_MS));
    this.nowMs = nowMs;
    for (const piece of this.byHash.values()) if (nowMs - piece.usedAtMs >= KEPT_MS) this.remove(piece);
  }

  clear(): boolean {
    for (const piece of this.byHash.values()) this.remove(piece);
    return true;
  }

  private want(bytes: number): void {
    this.wantedBytes = Math.max(WANTED_BYTES_MIN, Math.min(bytes, this.budget.bytesMax));
    bulk.keptBytes = this.wantedBytes;
  }

  private remove(piece: Piece, isEvicted = true): void {
    this.byHash.delete(piece.hash);
    this.bytes -= piece.memory.buffer.byteLength;
    if (isEvicted) for (const { link, id } of piece.names.splice(0)) link.forget(id);
    piece.release();
  }
}

const slotOf = ({ hash }: Piece): number => (hash >>> 16) % EVICTED_SLOTS;

/** The queues of a fanout mostly have views of the same memory. */
function isEqual(a: Buffer, b: Buffer): boolean {
  return (a.buffer === b.buffer && a.byteOffset === b.byteOffset && a.length === b.length) || a.equals(b);
}
