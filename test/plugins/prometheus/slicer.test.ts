/** The limits of time and memory of a scrape, with a clock that the work itself advances. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { PIECE_CHARACTERS, Slicer } from '../../../node/plugins/prometheus/slicer.ts';

test('twenty scrapes together work for one slice per turn of the event loop', async () => {
  let nowMs = 0;
  const slicer = new Slicer(() => nowMs);
  function* work<T>(value: T): Generator<T> {
    for (let i = 0; i < 10; i++, nowMs++) yield value;
  }
  const scrapes = Array.from({ length: 10 }, () => [slicer.run(work(undefined)), slicer.join(work('')).next()]);
  while (nowMs < 200) {
    const beforeMs = nowMs;
    await nextTurn();
    assert.ok(nowMs - beforeMs <= 3, `${nowMs - beforeMs} ms in one turn`);
  }
  await Promise.all(scrapes.flat());
});

test('a stalled reader buffers only one piece, and does not delay other readers', async () => {
  const slicer = new Slicer(() => 0);
  let produced = 0;
  function* endless(): Generator<string> {
    for (;;) {
      produced += 64;
      yield 'x'.repeat(64);
    }
  }
  await slicer.join(endless()).next();
  assert.equal((await slicer.join(['a', 'b']).next()).value, 'ab');
  assert.equal(produced, PIECE_CHARACTERS);
});
