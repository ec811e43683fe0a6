/** The memory of cached answers does not depend on the length of the client ids in their questions. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { whenDecided } from '../../node/access/access.ts';
import { AnswerCache } from '../../node/access/answer-cache.ts';
import { garbageCollector } from '../../node/base/garbage-collector.ts';
import { SystemClock } from '../../proto/base/clock.ts';

test('long questions take little memory, and each keeps its own answer', async (t) => {
  const answers = new AnswerCache(new SystemClock(), 600_000, () => {});
  t.after(() => answers.stop());
  const heapBytes = (): number => {
    garbageCollector().collectAll();
    return process.memoryUsage().heapUsed;
  };
  const question = (index: number): string => JSON.stringify(['x'.repeat(10_000), index]);
  const before = heapBytes();
  for (let i = 0; i < 1000; i++) await whenDecided(() => answers.get(question(i), async () => i % 2 === 0));
  assert.ok(heapBytes() - before < 3_000_000);
  assert.deepEqual(
    [0, 1].map((i) => answers.get(question(i), async () => null)),
    [true, false],
  );
});
