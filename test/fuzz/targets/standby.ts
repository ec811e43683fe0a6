/** Fuzzes the reader of the blocks between two sites. */
import assert from 'node:assert/strict';
import { BadBlock, BlockReader, encodeBlock, NO_BODY } from '../../../proto/standby/blocks.ts';
import { REFUSED, refusedOr, type Target, words } from '../core/target.ts';

const begin = encodeBlock({ head: { type: 'begin' }, body: NO_BODY });
const chunks = encodeBlock({ head: { type: 'chunks', queue: 7 }, body: Buffer.from('body') });

export const standbyBlocks: Target = {
  name: 'standby-blocks',
  claim: 'blocks are refused, or are the same wherever their bytes are cut',
  casesInTests: 2000,
  bytesMax: 200,
  generate: null,
  growth: { factor: 1, constant: 0 },
  corpus: [begin, chunks, [...chunks, ...begin]].map((parts) => Buffer.concat(parts)),
  dictionary: words('{"type":'),
  check: (input) => {
    const read = (parts: readonly Buffer[]) => {
      const reader = new BlockReader();
      return refusedOr(
        () => parts.flatMap((part) => [...reader.push(part)]),
        (error) => error instanceof BadBlock,
      );
    };
    const blocks = read([input]);
    assert.deepEqual(read(Array.from(input, (byte) => Buffer.of(byte))), blocks);
    return blocks?.length ?? REFUSED;
  },
};
