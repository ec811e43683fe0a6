/**
 * A recording keeps the worst value of each measure, and its text reads back as it was written.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { NOTHING } from './ledger.ts';
import { formatRecording, parseRecording, withRun } from './recording.ts';

test('each measure has the worst value of all runs', () => {
  const first = withRun(undefined, { a: { ...NOTHING, lost: 3, nacked: 1 }, b: NOTHING });
  const recording = { kill: withRun(first, { a: { ...NOTHING, lost: 1, confirmWait: 7 }, b: NOTHING }) };
  const text = formatRecording(recording);
  assert.equal(text, '[kill] 2 runs\na lost=3 nacked=1 confirmWait=7\nb\n');
  assert.deepEqual(parseRecording(`# a comment\n\n${text}`), recording);
});

test('a run with other queues is not merged', () => {
  assert.throws(() => withRun({ runs: 3, outcomes: { a: NOTHING } }, { a: NOTHING, b: NOTHING }), /other queues/);
});

test('a damaged recording is refused', () => {
  for (const text of ['a lost=1', '[kill] 1 runs\na gone=1', '[kill] 1 runs\na lost=many']) {
    assert.throws(() => parseRecording(text), /invalid line/);
  }
});
