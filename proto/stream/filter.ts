/**
 * The Bloom filter of a chunk. It says which filter values its messages may have, so that readers can skip the chunk.
 * Bit 0 stands for messages without a value, and each value sets two of the other bits. The hash is part of the format.
 */

/** FNV-1a of the UTF-16 code units, with the final mixing of MurmurHash3. */
export function filterHash(value: string): number {
  let hash = 0x811c9dc5;
  for (let i = 0; i < value.length; i++) hash = Math.imul(hash ^ value.charCodeAt(i), 0x01000193);
  hash = Math.imul(hash ^ (hash >>> 16), 0x85ebca6b);
  hash = Math.imul(hash ^ (hash >>> 13), 0xc2b2ae35);
  return (hash ^ (hash >>> 16)) >>> 0;
}

export function addToFilter(filter: Buffer, value: string | null): void {
  if (value === null) {
    filter[0]! |= 1;
    return;
  }
  const hash = filterHash(value);
  for (let shift = 0; shift <= 16; shift += 16) {
    const bit = bitOf(filter, hash, shift);
    filter[bit >> 3]! |= 1 << (bit & 7);
  }
}

/** Returns false if the chunk certainly has no message that the reader wants. @param filter empty without values */
export function mayMatch(filter: Buffer, hashes: readonly number[], matchesUnfiltered: boolean): boolean {
  if (filter.length === 0) return matchesUnfiltered;
  if (matchesUnfiltered && has(filter, 0)) return true;
  return hashes.some((hash) => has(filter, bitOf(filter, hash, 0)) && has(filter, bitOf(filter, hash, 16)));
}

function bitOf(filter: Buffer, hash: number, shift: number): number {
  return 1 + (((hash >>> shift) & 0xffff) % (filter.length * 8 - 1));
}

function has(filter: Buffer, bit: number): boolean {
  return (filter[bit >> 3]! & (1 << (bit & 7))) !== 0;
}
