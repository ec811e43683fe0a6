/**
 * Replaces the references in the result of a read by their values from the spool.
 *
 * The checksum of a spooled value covers the key of its reference. So the reader of a record notices a wrong or missing
 * value like any other damage.
 */
import type { KeyValue } from '../database/key-value.ts';
import type { LevelDatabase } from '../database/level-database.ts';
import { unpackValue } from '../database/packed-values.ts';
import { canBeSpooled, readReference, valueKey } from './spool-rows.ts';

const NO_VALUE = Buffer.alloc(0);

export interface Resolved {
  /** They end with the pair that exceeds the limit. */
  readonly pairs: readonly KeyValue[];
  /** The places without a value. Their pairs have an empty one. */
  readonly missing: readonly number[];
}

export async function resolveReferences(
  level: Pick<LevelDatabase, 'get'>,
  stored: readonly KeyValue[],
  bytesMax: number,
): Promise<Resolved> {
  const pairs: KeyValue[] = [];
  const wanted: { readonly index: number; readonly place: number }[] = [];
  let bytes = 0;
  for (const pair of stored) {
    const reference = canBeSpooled(pair.key) ? readReference(pair.key, pair.value) : null;
    if (reference !== null) wanted.push({ index: pairs.length, place: reference.place });
    pairs.push(pair);
    bytes += pair.key.length + (reference?.originalBytes ?? pair.value.length);
    if (bytes > bytesMax) break;
  }
  const values = await level.get(wanted.map(({ index, place }) => valueKey(place, pairs[index]!.key)));
  for (const [i, { index }] of wanted.entries()) {
    const { key } = pairs[index]!;
    pairs[index] = { key, value: unpackValue(key, values[i] ?? NO_VALUE) };
  }
  return { pairs, missing: wanted.filter((_, i) => values[i] === null).map(({ place }) => place) };
}
