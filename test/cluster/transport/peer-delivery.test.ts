/** When an idle bulk connection is probed. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Delivery } from '../../../cluster/transport/peer/delivery.ts';

for (const [checks, sentMessages, isEarly] of [
  [3, 0, false],
  [4, 0, true],
  [4, 1, false],
] as const) {
  test(`after ${checks} idle checks and ${sentMessages} new messages, a write takes ${isEarly ? 'a' : 'no'} probe along`, () => {
    const delivery = new Delivery();
    assert.equal(delivery.check(0, true, checks), false);
    assert.equal(delivery.takeEarlyProbe(sentMessages), isEarly);
    assert.equal(delivery.takeEarlyProbe(sentMessages), false);
  });
}
