/** Fuzzes the repair of LevelDB tables, with damage in blocks, index and footer. */
import assert from 'node:assert/strict';
import { varints } from '../../../storage/database/varint.ts';
import { maskedCrc } from '../../../storage/level-files/crc32c.ts';
import { mendedTable } from '../../../storage/level-files/table-mend.ts';
import { REFUSED, type Target } from '../core/target.ts';

/** Size of an empty table: metaindex, index and footer. */
const TABLE_BYTES_MIN = 74;
const KEY_BYTES = 10;

/** Returns a block of consecutive keys, with its trailer. Every second key is a restart point. */
function block(first: number, count: number): Buffer {
  const parts: Buffer[] = [];
  const restarts: number[] = [];
  let bytes = 0;
  for (let i = 0; i < count; i++) {
    const shared = i % 2 === 0 ? 0 : 1;
    if (shared === 0) restarts.push(bytes);
    const key = Buffer.concat([Buffer.from('m'), Buffer.of(first + i), Buffer.from([1, 0, 0, 0, 0, 0, 0, 0])]);
    const entry = Buffer.concat([varints(shared, KEY_BYTES - shared, 3), key.subarray(shared), Buffer.from('abc')]);
    parts.push(entry);
    bytes += entry.length;
  }
  const tail = Buffer.alloc(4 * restarts.length + 9);
  for (const [i, at] of [...restarts, restarts.length].entries()) tail.writeUInt32LE(at, i * 4);
  const whole = Buffer.concat([...parts, tail]);
  const crcAt = whole.length - 4;
  whole.writeUInt32LE(maskedCrc(whole, 0, crcAt), crcAt);
  return whole;
}

/** Builds a valid table by letting the repair add an index to the blocks. */
function table(...blocks: readonly Buffer[]): Buffer {
  const bytes = Buffer.concat(blocks);
  const whole = mendedTable(bytes, bytes.length + TABLE_BYTES_MIN + 20 * blocks.length);
  assert.ok(whole !== null);
  return whole;
}

export const levelTables: Target = {
  name: 'level-tables',
  claim: 'one repair fixes any damage in a table, and never makes the table shorter',
  casesInTests: 30_000,
  corpus: [
    table(),
    table(block(1, 5)),
    table(block(1, 5), block(6, 1), block(7, 20)),
    Buffer.concat([block(1, 30), block(40, 3), Buffer.alloc(TABLE_BYTES_MIN)]),
  ],
  dictionary: [block(3, 2), Buffer.from('57fb808b247547db', 'hex'), Buffer.alloc(8)],
  bytesMax: 2000,
  generate: null,
  // A new index may be larger than the damaged one, but never larger than the blocks that it lists.
  growth: { factor: 2, constant: TABLE_BYTES_MIN },
  check(file) {
    if (file.length < TABLE_BYTES_MIN) return REFUSED;
    const mended = mendedTable(file, file.length);
    if (mended === null) return file.length;
    assert.ok(mended.length >= file.length);
    assert.equal(mendedTable(mended, mended.length), null);
    return mended.length;
  },
};
