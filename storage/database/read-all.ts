/**
 * Reads ranges of a database as promises. Whole ranges are read in slices, so that no single answer is large.
 */
import { setImmediate as nextTurn } from 'node:timers/promises';
import type { KeyRange, KeyValue, KeyValueDatabase } from './key-value.ts';

const SLICE_COUNT = 4096;
const SLICE_BYTES = 4 * 1024 * 1024;
const DECODED_BYTES_PER_TURN = 256 * 1024;

export interface Slice {
  readonly pairs: readonly KeyValue[];
  readonly isEnd: boolean;
}

/**
 * Returns all pairs of a range.
 * @throws the error of the database
 */
export async function readAll(
  kv: Pick<KeyValueDatabase, 'read'>,
  from: Buffer,
  until: Buffer,
  isKeysOnly = false,
): Promise<KeyValue[]> {
  const all: KeyValue[] = [];
  for await (const pairs of slicesOf(kv, from, until, isKeysOnly)) for (const pair of pairs) all.push(pair);
  return all;
}

/** Yields the pairs of a range in slices. The caller may write between two slices. */
export async function* slicesOf(
  kv: Pick<KeyValueDatabase, 'read'>,
  from: Buffer,
  until: Buffer,
  isKeysOnly = false,
): AsyncGenerator<readonly KeyValue[]> {
  for (;;) {
    const { pairs, isEnd } = await readSlice(kv, from, until, SLICE_BYTES, isKeysOnly);
    yield pairs;
    if (isEnd) return;
    from = keyAfter(pairs.at(-1)!.key);
  }
}

/** Decodes pairs over several turns if their values are long. */
export async function decodeEach(pairs: readonly KeyValue[], decode: (pair: KeyValue) => void): Promise<void> {
  let bytes = 0;
  for (const pair of pairs) {
    decode(pair);
    bytes += pair.value.length;
    if (bytes < DECODED_BYTES_PER_TURN) continue;
    bytes = 0;
    await nextTurn();
  }
}

export function readSlice(
  kv: Pick<KeyValueDatabase, 'read'>,
  from: Buffer,
  until: Buffer,
  bytesMax = SLICE_BYTES,
  isKeysOnly = false,
): Promise<Slice> {
  return readRange(kv, { from, until, isReverse: false, isKeysOnly, countMax: SLICE_COUNT, bytesMax });
}

export function readRange(kv: Pick<KeyValueDatabase, 'read'>, range: KeyRange): Promise<Slice> {
  return new Promise((resolve, reject) => {
    kv.read(range, (error, pairs, isEnd) => (error === null ? resolve({ pairs, isEnd }) : reject(error)));
  });
}

/** Returns the last key of a range, or null. */
export function lastKey(kv: Pick<KeyValueDatabase, 'read'>, from: Buffer, until: Buffer): Promise<Buffer | null> {
  return oneKey(kv, from, until, true);
}

export function firstKey(kv: Pick<KeyValueDatabase, 'read'>, from: Buffer, until: Buffer): Promise<Buffer | null> {
  return oneKey(kv, from, until, false);
}

async function oneKey(
  kv: Pick<KeyValueDatabase, 'read'>,
  from: Buffer,
  until: Buffer,
  isReverse: boolean,
): Promise<Buffer | null> {
  const { pairs } = await readRange(kv, { from, until, isReverse, isKeysOnly: true, countMax: 1, bytesMax: 1 });
  return pairs[0]?.key ?? null;
}

/** Returns the smallest key above `key`. */
export function keyAfter(key: Buffer): Buffer {
  const after = Buffer.alloc(key.length + 1);
  key.copy(after);
  return after;
}
