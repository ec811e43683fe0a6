/**
 * Compressed blocks are decompressed like in LevelDB, and invalid bytes are refused. Blocks of LevelDB's own
 * compressor are read in keys-out-of-order.test.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import * as fc from 'fast-check';
import { SnappyPacker, unpackSnappy } from '../../../storage/database/snappy.ts';

const PACKED: readonly { readonly what: string; readonly hex: string; readonly text: string }[] = [
  { what: 'nothing', hex: '00', text: '' },
  { what: 'a short literal', hex: '03 08 616263', text: 'abc' },
  { what: 'a literal whose length has a byte of its own', hex: `46 f045 ${'61'.repeat(70)}`, text: 'a'.repeat(70) },
  { what: 'a near copy', hex: '08 0c 61626364 01 04', text: 'abcdabcd' },
  { what: 'a copy that overlaps itself', hex: '09 04 6162 0d 02', text: 'ababababa' },
  { what: 'a far copy', hex: '06 08 616263 0a 0300', text: 'abcabc' },
  { what: 'a very far copy', hex: '06 08 616263 0b 03000000', text: 'abcabc' },
];

for (const { what, hex, text } of PACKED) {
  test(`reads ${what}`, () => {
    assert.equal(unpackSnappy(Buffer.from(hex.replaceAll(' ', ''), 'hex')).toString(), text);
  });
}

const REFUSED: readonly { readonly what: string; readonly hex: string }[] = [
  { what: 'no length', hex: '' },
  { what: 'a length that no compression reaches', hex: 'ffffff7f 00 61' },
  { what: 'a literal that is cut off', hex: '03 08 6162' },
  { what: 'a copy from before the beginning', hex: '08 0c 61626364 01 05' },
  { what: 'a copy with offset 0', hex: '08 0c 61626364 01 00' },
  { what: 'more bytes than the declared length', hex: '02 08 616263' },
  { what: 'fewer bytes than the declared length', hex: '04 08 616263' },
];

for (const { what, hex } of REFUSED) {
  test(`refuses ${what}`, () => {
    assert.throws(() => unpackSnappy(Buffer.from(hex.replaceAll(' ', ''), 'hex')), RangeError);
  });
}

test('whatever is compressed is restored, or does not fit into its target', async () => {
  const packer = new SnappyPacker();
  const piece = fc.tuple(fc.uint8Array({ minLength: 1, maxLength: 90, size: 'max' }), fc.nat(300));
  const order = fc.array(fc.nat(), { maxLength: 60, size: 'max' });
  const property = fc.property(fc.array(piece, { minLength: 1 }), order, fc.nat(3000), (pieces, picks, room) => {
    const words = pieces.map(([pattern, bytes]) => Buffer.alloc(bytes, pattern));
    const input = Buffer.concat(picks.map((pick) => words[pick % words.length]!));
    for (const target of [Buffer.alloc(2 * input.length + 32), Buffer.alloc(room)]) {
      const bytes = packer.pack(input, target);
      if (bytes < 0) assert.equal(target.length, room);
      else assert.deepEqual(unpackSnappy(target.subarray(0, bytes)), input);
    }
  });
  await fc.assert(property, { numRuns: 500 });
});

test('a repetition is restored on both sides of the largest distance of a copy', () => {
  for (const distance of [2047, 2048, 65_535, 65_536, 65_537]) {
    const input = Buffer.alloc(distance + 20);
    for (const at of [0, distance]) input.write('a repeated text', at + 1);
    const target = Buffer.alloc(input.length);
    assert.deepEqual(unpackSnappy(target.subarray(0, new SnappyPacker().pack(input, target))), input);
  }
});
