/** The pages of a set of ranges on disk restore that set. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { VALUE_HEADER_BYTES } from '../../../storage/database/checksum.ts';
import { VarintWriter } from '../../../storage/database/varint.ts';
import { RangePages } from '../../../storage/messages/range-pages.ts';

const cases = [
  ['every second position', 1, 2, 1],
  ['distances of one byte and of two', 127, 255, 128],
  ['ranges that are longer than a page', 0, 20_000, 16_385],
  ['positions beyond 32 bits', 2 ** 40, 2 ** 34, 2 ** 33],
] as const;

for (const [what, start, step, length] of cases) {
  test(`pages keep ${what}`, () => {
    const ranges = Array.from({ length: 5000 }, (_, i) => [start + i * step, start + i * step + length - 1] as const);
    const [written, read, writer] = [new RangePages(), new RangePages(), new VarintWriter()];
    for (const [first, last] of ranges) written.add(first, last);
    for (const page of written.changedPages) {
      assert.equal(written.writePage(writer, page), true);
      const value = Buffer.alloc(VALUE_HEADER_BYTES + writer.length);
      writer.copyTo(value, VALUE_HEADER_BYTES);
      read.readPage(value, page);
    }
    assert.deepEqual(read.toRanges(), ranges.flat());
    assert.equal(written.writePage(writer, Math.max(...written.changedPages) + 1), false);
  });
}
