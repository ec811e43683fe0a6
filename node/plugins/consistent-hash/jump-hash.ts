/**
 * Maps a hash to a bucket as RabbitMQ does: a jump consistent hash, whose random numbers come from Erlang's generator
 * `exs1024s` (xorshift1024*), seeded with the hash.
 *
 * Source: Lamping and Veach, "A Fast, Minimal Memory, Consistent Hash Algorithm"; Vigna, "An experimental exploration of
 * Marsaglia's xorshift generators, scrambled"; results recorded from RabbitMQ 3.13.7.
 */

/** The generator uses only the hash modulo this number. */
export const SEED_RANGE = 2 ** 21;
const STATE_WORDS = 16;

/** Overwritten by each call. With a typed array, V8 computes in 64-bit registers and allocates no BigInt. */
const state = new BigUint64Array(STATE_WORDS);

/** Returns a bucket from 0 to `bucketCount - 1`. @param hash any safe integer */
export function jumpHash(hash: number, bucketCount: number): number {
  seed(hash);
  let bucket = 0;
  for (let draw = 0, next = 0; next < bucketCount; draw++) {
    bucket = next;
    next = Math.trunc((bucket + 1) / random(draw));
  }
  return bucket;
}

/** Fills the state, from its end, with outputs of xorshift64*. */
function seed(hash: number): void {
  const start = (hash & (SEED_RANGE - 1)) + 1;
  const part = (factor: number): bigint => BigInt(Math.imul(start, factor) & (SEED_RANGE - 1));
  state[0] = (part(2097131) << 43n) | (part(2097133) << 22n) | (part(2097143) << 1n) | 1n;
  // Word 0 is the last to be filled, and holds the state of xorshift64* until then.
  for (let i = STATE_WORDS - 1; i >= 0; i--) {
    state[0] ^= state[0]! >> 12n;
    state[0] ^= BigInt.asUintN(64, state[0]! << 25n);
    state[0] ^= state[0]! >> 27n;
    state[i] = BigInt.asUintN(64, state[0]! * 2685821657736338717n);
  }
}

/** Returns the next output of xorshift1024* as a number from 0 to 1. @param draw the number of earlier outputs */
function random(draw: number): number {
  const previous = state[draw % STATE_WORDS]!;
  const at = (draw + 1) % STATE_WORDS;
  state[at]! ^= BigInt.asUintN(64, state[at]! << 31n);
  state[at]! ^= (state[at]! >> 11n) ^ previous ^ (previous >> 30n);
  return Number(BigInt.asUintN(64, state[at]! * 1181783497276652981n) >> 11n) / 2 ** 53;
}
