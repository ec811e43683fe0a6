/**
 * Compresses records and body parts on their way into LevelDB, and restores them when they are read.
 *
 *   value   [PACKED u8][Snappy of the whole value, with its version and checksum]
 *
 * Each value is compressed on its own, so a flipped byte damages only that value, and its checksum shows the damage.
 * LevelDB's compression of blocks does not have this property.
 *
 * Source: docs/internals/storage.md.
 */

import { Prefix } from './message-keys.ts';
import { SnappyPacker, unpackSnappy } from './snappy.ts';

/** Stands in place of the version of a value. */
const PACKED = 0xc6;
/** Smaller values have too few repetitions. */
const VALUE_BYTES_MIN = 512;
/** Larger values are stored as they are. Records and parts are smaller, unless a message has huge headers. */
const VALUE_BYTES_MAX = 2 * 1024 * 1024;
/** A value is compressed only if at most this share remains. */
const SHARE_MAX = 7 / 8;
/** After a vain attempt, this many values of the same queue are stored without one. */
const SKIPPED_COUNT = 15;
/** The offset of the lowest byte of the queue's id in a key. */
const QUEUE_BYTE = 6;

export class ValuePacker {
  private readonly snappy = new SnappyPacker();
  private readonly target = Buffer.allocUnsafeSlow(VALUE_BYTES_MAX).fill(PACKED, 0, 1);
  /** By `QUEUE_BYTE`: the values that are still to be skipped. */
  private readonly skips = new Uint8Array(256);

  /** Returns the bytes to store, which are valid until the next call. */
  pack(key: Buffer, value: Buffer): Buffer {
    if (value.length < VALUE_BYTES_MIN || value.length > VALUE_BYTES_MAX || !hasMessages(key)) return value;
    const queue = key[QUEUE_BYTE] ?? 0;
    if (this.skips[queue]! > 0) {
      this.skips[queue]!--;
      return value;
    }
    const bytes = this.snappy.pack(value, this.target.subarray(1, Math.floor(value.length * SHARE_MAX)));
    if (bytes < 0) this.skips[queue] = SKIPPED_COUNT;
    return bytes < 0 ? value : this.target.subarray(0, 1 + bytes);
  }
}

/** Returns the value as it was written. If it is damaged, the result has a wrong checksum. */
export function unpackValue(key: Buffer, stored: Buffer): Buffer {
  if (stored[0] !== PACKED || !hasMessages(key)) return stored;
  try {
    return unpackSnappy(stored.subarray(1));
  } catch (error) {
    if (error instanceof RangeError) return stored; // a fault, which the reader of the value reports
    throw error;
  }
}

function hasMessages(key: Buffer): boolean {
  const prefix = key[0];
  const isTransient = prefix === Prefix.transientRecords || prefix === Prefix.transientParts;
  return isTransient || prefix === Prefix.records || prefix === Prefix.parts || prefix === Prefix.pieces;
}
