/** When an idle bulk connection is probed, and what the reports of the receiver show. */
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

test('a repeated count is progress, and the time in transit is that of the oldest outstanding message', () => {
  const delivery = new Delivery();
  for (const sentMessages of [1, 1, 2]) delivery.check(sentMessages, true);
  const seen = [[delivery.stalledChecks, delivery.transitChecks]];
  for (const count of [0, 1, 2]) {
    delivery.onReceived(count);
    seen.push([delivery.stalledChecks, delivery.transitChecks]);
  }
  assert.deepEqual(seen.join(' '), '3,3 0,3 0,1 0,0');
});
