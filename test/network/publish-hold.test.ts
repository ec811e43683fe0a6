/** The wait of a connection's publishes: its reason, its subscription to the alarms, and its probes. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { BLOCKED_PROBE_MS, PublishHold } from '../../node/network/input/publish-hold.ts';
import { FakeAlarms } from '../amqp091/support/fake-alarms.ts';
import { FakeTimers } from '../amqp091/support/fakes.ts';

function setUp() {
  const [alarms, timers] = [new FakeAlarms(), new FakeTimers()];
  const clock = { wallMs: () => timers.nowMs, monotonicMs: () => timers.nowMs };
  const calls: (string | null)[] = [];
  const owner = { onAlarm: (reason: string | null) => calls.push(reason), probe: () => calls.push('probe') };
  const hold = new PublishHold({ broker: { alarms, clock }, timers }, owner, owner);
  /** Returns what the owner notices of an alarm and of two intervals. */
  const noticed = () => {
    alarms.raise('low on disk');
    timers.advance(2 * BLOCKED_PROBE_MS);
    return calls.splice(0);
  };
  return { hold, timers, noticed };
}

test('a client is probed, and its connection hears of alarms, only while it is held', () => {
  const { hold, noticed } = setUp();
  for (let round = 0; round < 2; round++) {
    hold.end();
    assert.deepEqual([noticed(), hold.heldBy], [[], null]);
    hold.begin('a queue');
    assert.deepEqual(noticed(), ['low on disk', 'probe', 'probe']);
  }
});

test('a new reason changes neither the start of a hold nor the rate of its probes', () => {
  const { hold, timers, noticed } = setUp();
  timers.advance(5);
  hold.begin('a queue');
  timers.advance(5);
  hold.begin('low on disk');
  assert.deepEqual(hold.heldBy, { what: 'low on disk', sinceMs: 5 });
  assert.deepEqual(noticed(), ['low on disk', 'probe', 'probe']);
});

test('a waiting publish continues when the hold ends', async () => {
  const { hold } = setUp();
  const ended = hold.wait('a queue').then(() => hold.heldBy);
  await Promise.resolve();
  hold.end();
  assert.equal(await ended, null);
});
