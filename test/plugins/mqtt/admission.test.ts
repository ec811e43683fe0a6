/** A node opens a limited number of stored sessions at a time, and none for a device that has given up. */
import assert from 'node:assert/strict';
import { type TestContext, test } from 'node:test';
import { setImmediate } from 'node:timers/promises';
import { Refusal } from '../../../node/broker/base/refusal.ts';
import { Admission, COUNTED_MS_MAX, OPENING_MAX } from '../../../node/plugins/mqtt/session/admission.ts';

/** Returns an admission whose slots are all taken, and a function that adds a device. */
async function crowded(t: TestContext) {
  t.mock.timers.enable({ apis: ['setTimeout'] });
  const admission = new Admission({ monotonicMs: () => 0 });
  const arrive = () => {
    const device = { hasLeft: false, state: 'waiting', end: (_: Error | null): void => {} };
    const open = () =>
      new Promise<void>((resolve, reject) => {
        device.state = 'opening';
        device.end = (error) => (error === null ? resolve() : reject(error));
      });
    admission.admit(device, open).then(
      () => (device.state = 'open'),
      (error) => (device.state = error instanceof Refusal ? error.kind : 'failed'),
    );
    return device;
  };
  const first = Array.from({ length: OPENING_MAX }, arrive);
  await setImmediate();
  assert.ok(first.every(({ state }) => state === 'opening'));
  return { first, arrive };
}

test('each session that opens or fails lets in the next device that has not left', async (t) => {
  const { first, arrive } = await crowded(t);
  const later = Array.from({ length: 4 }, arrive);
  later[0]!.hasLeft = true;
  first[0]!.end(null);
  first[1]!.end(new Error('a fault'));
  await setImmediate();
  assert.deepEqual(
    [first[0]!, first[1]!, ...later].map(({ state }) => state),
    ['open', 'failed', 'unavailable', 'opening', 'opening', 'waiting'],
  );
});

test('sessions that hang do not keep other devices out', async (t) => {
  const { arrive } = await crowded(t);
  const device = arrive();
  t.mock.timers.tick(COUNTED_MS_MAX - 1);
  await setImmediate();
  assert.equal(device.state, 'waiting');
  t.mock.timers.tick(1);
  await setImmediate();
  assert.equal(device.state, 'opening');
});
