/**
 * The pieces of large bodies that have lately crossed a link of this node. All links share the cache, so the node holds
 * each piece once. A piece is found by its bytes: a hash of samples selects one candidate, which is compared in full.
 * It is evicted if it is among the least recently used ones of a full cache, or was not used for `KEPT_MS`.
 */
import { type Cache, CacheBudget } from '../../../proto/base/collections/cache-budget.ts';

export const KEPT_MS = 3000;
/** Eviction begins and ends at these shares of the budget. The rest is for evicted pieces that links still hold. */
const FULL_SHARE = 7 / 8;
const KEPT_SHARE = 3 / 4;
/** A piece in a larger buffer is copied out of it. */
const BUFFER_BYTES_MAX = 1024 * 1024;
/** The hash reads all of the first bytes, where formats have their ids, and then one word in each stride. */
const DENSE_BYTES = 256;
const STRIDE_BYTES = 2039;

export interface Piece {
  readonly hash: number;
  readonly length: number;
  /** Ends with the piece, and never changes. */
  memory: Buffer;
  usedAtMs: number;
  /** The ids that this node may send for the piece. */
  readonly names: { readonly link: { forget(id: number): void }; readonly id: number }[];
}

export class PieceCache implements Cache {
  /** The size of the buffers that the pieces keep in memory. */
  bytes = 0;
  budget = new CacheBudget();
  /** The least recently used piece is first. */
  private readonly byHash = new Map<number, Piece>();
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
    return { hash, length, memory, usedAtMs: 0, names: [] };
  }

  /** Adds or refreshes a piece. A full cache evicts many at once, so that their `forget` frames share a write. */
  use(piece: Piece, memory = piece.memory): void {
    const known = this.byHash.get(piece.hash);
    if (known !== undefined) this.remove(known, known !== piece);
    piece.memory = memory;
    piece.usedAtMs = this.nowMs;
    this.byHash.set(piece.hash, piece);
    this.bytes += memory.buffer.byteLength;
    if (this.bytes <= FULL_SHARE * this.budget.bytesMax) return;
    for (const old of this.byHash.values()) if (this.bytes > KEPT_SHARE * this.budget.bytesMax) this.remove(old);
  }

  /** Call it regularly. */
  expire(nowMs: number): void {
    this.nowMs = nowMs;
    for (const piece of this.byHash.values()) if (nowMs - piece.usedAtMs >= KEPT_MS) this.remove(piece);
  }

  clear(): boolean {
    for (const piece of this.byHash.values()) this.remove(piece);
    return true;
  }

  private remove(piece: Piece, isEvicted = true): void {
    this.byHash.delete(piece.hash);
    this.bytes -= piece.memory.buffer.byteLength;
    if (isEvicted) for (const { link, id } of piece.names.splice(0)) link.forget(id);
  }
}

/** The queues of a fanout mostly have views of the same memory. */
function isEqual(a: Buffer, b: Buffer): boolean {
  return (a.buffer === b.buffer && a.byteOffset === b.byteOffset && a.length === b.length) || a.equals(b);
}
