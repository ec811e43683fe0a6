/** The timestamps of a stream, and replays by time, after the clock of its leader was wrong for a while. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { batchOf, Leaders } from './leaders.ts';

const YEAR_MS = 365 * 86_400_000;
for (const [errorMs, wrongCount] of [
  [YEAR_MS, 1],
  [YEAR_MS, 6],
  [3_600_000, 3],
  [-YEAR_MS, 1],
  [-YEAR_MS, 6],
] as const) {
  test(`${wrongCount} chunks under a clock that is wrong by ${errorMs} ms spoil no other timestamp or replay`, async () => {
    for (let firstWrong = 1; firstWrong + wrongCount < 12; firstWrong++) {
      const leaders = new Leaders();
      await leaders.elect(null);
      const timeOf = (offset: number): number => 50 * YEAR_MS + offset * 60_000;
      const isWrong = (offset: number): boolean => offset >= firstWrong && offset < firstWrong + wrongCount;
      for (let offset = 0; offset < 12; offset++) {
        leaders.append(batchOf('p', offset + 1, 'x'), timeOf(offset) + (isWrong(offset) ? errorMs : 0));
        if (offset % 2 === 0) await leaders.elect(null);
      }
      for (let offset = 0; offset <= 12; offset++) {
        const found = await leaders.run(leaders.content.seek({ type: 'time', timeMs: timeOf(offset) }, timeOf(12)));
        // Nothing tells when the wrong chunks arrived, so a replay that begins next to them includes them.
        const expected = isWrong(offset) || isWrong(offset - 1) ? firstWrong : offset;
        assert.equal(found.offset, expected, `from the time of ${offset}, wrong from ${firstWrong}`);
      }
    }
  });
}
