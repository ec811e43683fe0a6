/** Compares the ring of pending publishes with a Map, for answers in any order, gaps and growth. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import * as fc from 'fast-check';
import { ConfirmTracker } from '../../../node/broker/publishing/confirm-tracker.ts';
import { message } from '../support/messages.ts';

const content = message('x', 'k');

function has(tracker: ConfirmTracker, token: number): boolean {
  try {
    return tracker.message(token) === content;
  } catch {
    return false; // expected: the token is not pending
  }
}

test('the tracker counts answers per token as a map would, whatever their order', async () => {
  const step = fc.tuple(fc.integer({ min: 1, max: 3 }), fc.integer({ min: 1, max: 5 }), fc.nat({ max: 40 }));
  const property = fc.property(fc.array(step, { maxLength: 150 }), (steps) => {
    const tracker = new ConfirmTracker();
    const model = new Map<number, number>();
    let token = 0;
    for (const [answers, gap, answersNow] of steps) {
      token += gap;
      tracker.open(token, content);
      for (let i = 1; i < answers; i++) tracker.expect(token);
      tracker.answer(token, false); // the writer's own
      model.set(token, answers);
      for (let i = 0; i < answersNow % 4; i++) {
        const tokens = [...model.keys()];
        const chosen = tokens[(answersNow * 7 + i) % tokens.length];
        if (chosen === undefined) break;
        const left = model.get(chosen)! - 1;
        assert.equal(tracker.answer(chosen, false), left === 0);
        if (left > 0) model.set(chosen, left);
        else {
          tracker.close(chosen);
          model.delete(chosen);
        }
      }
      assert.equal(tracker.count, model.size);
      assert.equal(tracker.bytes, model.size * content.memoryBytes);
      for (let t = token - 10; t <= token; t++) assert.equal(has(tracker, t), model.has(t), `token ${t}`);
    }
  });
  await fc.assert(property, { numRuns: 200 });
});

test('an unanswered token does not prevent the tracking of later ones', () => {
  const tracker = new ConfirmTracker();
  tracker.open(1, content);
  for (let token = 2; token < 100_000; token++) {
    tracker.open(token, content);
    assert.deepEqual([tracker.answer(token, false), tracker.answer(token, false)], [false, true]);
    tracker.close(token);
  }
  assert.deepEqual([tracker.count, has(tracker, 1), has(tracker, 99_999)], [1, true, false]);
});

test('an answer for a token that is not pending is a bug', () => {
  const tracker = new ConfirmTracker();
  tracker.open(5, content);
  assert.throws(() => tracker.answer(4, false), /answers each pending publish once/);
  tracker.answer(5, true);
  assert.equal(tracker.close(5), false);
  assert.throws(() => tracker.answer(5, false), /answers each pending publish once/);
  assert.throws(() => tracker.open(5, content), /tokens of a publisher rise/);
});

test('the tracker learns the number of unconfirmed messages at which a publisher waits', () => {
  const tracker = new ConfirmTracker();
  let token = 0;
  /** Publishes `count` messages. Returns the numbers of those after which the publisher seems to wait. */
  const publish = (count: number): number[] => {
    const waits: number[] = [];
    for (let i = 1; i <= count; i++) {
      tracker.open(++token, content);
      if (tracker.isAtMost) waits.push(i);
    }
    return waits;
  };
  const answer = (count: number): void => {
    for (let i = 0; i < count; i++) {
      const oldest = token - tracker.count + 1;
      tracker.answer(oldest, false);
      tracker.close(oldest);
    }
  };
  const oneByOne = publish(1);
  answer(1);
  assert.deepEqual([oneByOne, publish(1)], [[1], [1]]);
  answer(1);

  publish(200); // the tracker learns the publisher's window when it first fills
  answer(70);
  assert.deepEqual(publish(70), [70], 'full again');
  answer(200);
  assert.deepEqual(publish(200), [200], 'full at once');
  answer(200);

  publish(10); // the tracker misses a smaller window once, and then recognises it
  answer(10);
  assert.deepEqual(publish(10), [10]);

  answer(5);
  assert.deepEqual(publish(3), [], 'who goes on without answers has not stopped');
  answer(tracker.count);
  assert.equal(publish(5000).at(-1), 1024, 'a large burst does not ask for a commit after each message');
  answer(5000);
  assert.deepEqual(publish(5000), [5000]);
});
