/** Copies ranges of bytes on the hot paths of the protocol writers. */

/** Up to this length, a loop copies faster than Buffer.copy. */
const SHORT_COPY_BYTES = 32;
/** Memory that is reused may have twice the needed size, plus this many bytes. */
const SPARE_BYTES_MAX = 512;

/** Copies a range, and returns the offset after the copy. */
export function copyBytes(into: Buffer, at: number, from: Buffer, start: number, end: number): number {
  const count = end - start;
  if (count > SHORT_COPY_BYTES) from.copy(into, at, start, end);
  else for (let i = 0; i < count; i++) into[at + i] = from[start + i]!;
  return at + count;
}

/**
 * Returns a copy that shares its memory with no other buffer, for bytes that are kept for long. A small result of
 * `Buffer.from`, `concat` or `allocUnsafe` would keep a block of Node's pool, which has 64 KiB.
 */
export function ownBytes(from: Buffer, start = 0, end = from.length): Buffer {
  const own = Buffer.alloc(end - start);
  copyBytes(own, 0, from, start, end);
  return own;
}

/**
 * The same for bytes that change often: overwrites the memory of `old` if it has a similar size.
 * @param old an empty buffer, or an earlier result that is not used any more
 */
export function renewOwnBytes(old: Buffer, from: Buffer, start = 0, end = from.length): Buffer {
  const count = end - start;
  const spare = old.buffer.byteLength - count;
  const isReused = old.length > 0 && spare >= 0 && spare <= count + SPARE_BYTES_MAX;
  const memory = isReused ? old.buffer : Buffer.allocUnsafeSlow(count + (count >> 2)).buffer;
  const own = isReused && old.length === count ? old : Buffer.from(memory, 0, count);
  copyBytes(own, 0, from, start, end);
  return own;
}
