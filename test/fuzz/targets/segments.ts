/** Fuzzes the start and the reads of a stream whose last segment has any contents. */
import assert from 'node:assert/strict';
import { EntryKey } from '../../../proto/stream/entry.ts';
import { DamageError } from '../../../storage/database/key-value.ts';
import { Bench, entryAt } from '../../storage/segments/support.ts';
import { isTaken, REFUSED, seedOf, type Target } from '../core/target.ts';

const NAME = '7-1.segment';
const LAST = 8;
const SIZE = { bytes: 30, beginsSegment: false };
// The state lists five entries, of which three are committed. Two more writes follow.
const { files } = new Bench().append(0, 4, SIZE).save(2).append(5, 6, SIZE).append(7, LAST, SIZE);
const intact = files.readNow(NAME, 0, 10_000) as Buffer;

export const segments: Target = {
  name: 'segments',
  claim: 'a segment gives only the entries that were written, and one start with --accept-damage removes all damage',
  casesInTests: 2500,
  corpus: [intact],
  dictionary: [intact.subarray(0, 6), intact.subarray(72, 144), Buffer.alloc(16), Buffer.alloc(4, 0xff)],
  bytesMax: 2000,
  generate: null,
  growth: { factor: 1, constant: 0 },
  check(input) {
    const after = files.afterCrash(() => {}, null);
    after.damage(NAME, () => input);
    if (seedOf(input) % 4 === 0) after.damage('7.state', () => null);
    const isStarted = isTaken(
      () => {
        const bench = new Bench({ after });
        const position = Math.abs(seedOf(input)) % 5;
        const found = bench.find(EntryKey.endOffset, 10 * position + 1, 4)!;
        // An unreadable record before the entry may have been the one that is searched.
        assert.ok(found === position || (found < position && bench.read(found, found) === null));
        assert.equal(bench.read(position, position)?.[0]?.position ?? position, position);
      },
      (error) => error instanceof DamageError,
    );
    const entries = new Bench({ after: new Bench({ after, acceptDamage: true }).drain().files }).readAll();
    for (const [position, entry] of entries) {
      assert.deepEqual(entry, entryAt(position, { ...SIZE, beginsSegment: position === 0 }));
    }
    return isStarted ? entries.size : REFUSED;
  },
};
