/**
 * Tests that the checksum of a value is the CRC of zlib at every size, because stored data depends on it.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { crc32 } from 'node:zlib';
import { SeededRandom } from '../../../proto/base/seeded-random.ts';
import { isSealed, sealValue, VALUE_HEADER_BYTES } from '../../../storage/database/checksum.ts';

test('the checksum of short and long values is the CRC of zlib over key and value', () => {
  const random = new SeededRandom(1);
  const someBytes = (length: number): Buffer => Buffer.from(Array.from({ length }, () => random.below(256)));
  for (let bytes = VALUE_HEADER_BYTES; bytes < 200; bytes++) {
    const [key, value] = [someBytes(1 + random.below(30)), someBytes(bytes)];
    sealValue(key, value);
    assert.equal(value.readUInt32LE(1), crc32(value.subarray(VALUE_HEADER_BYTES), crc32(key, value[0]!)));
    assert.ok(isSealed(key, value));
    value[random.below(bytes)]! ^= 1;
    assert.ok(!isSealed(key, value));
  }
});
