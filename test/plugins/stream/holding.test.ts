/** What operators see of a stream connection that waits for an alarm and for back-pressure at the same time. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Client } from '../../../node/plugins/stream/connection/client.ts';
import { type Publisher, Publishing } from '../../../node/plugins/stream/connection/publishing.ts';
import { FakeAlarms } from '../../amqp091/support/fake-alarms.ts';
import { FakeTimers } from '../../amqp091/support/fakes.ts';

test('back-pressure that began during an alarm is shown when the alarm has ended', async () => {
  const alarms = new FakeAlarms();
  const broker = { alarms, clock: { wallMs: () => 7 }, peerAlarms: { unwatch() {} }, meters: { ofProtocol() {} } };
  const context = { node: { broker, timers: new FakeTimers() }, parts: { broker }, settings: { unconfirmedMax: 10 } };
  const connection = { input: { endCause: null, bodyHeldBy: null, pause() {} } };
  const publishing = new Publishing({ context, connection } as unknown as Client);
  alarms.raise('low on disk');
  const ended = publishing.publish(1, Buffer.alloc(0), 0, 0);
  publishing.unconfirmedCount = 10;
  for (const [published, name] of [
    [1, 'quick'],
    [9, 'slow'],
  ] as const) {
    const stream = { definition: { name, vhost: '/' }, leaderName: 'rabbit@b' };
    publishing.publishers.set(published, { stream, published, confirmed: 0, errored: 0 } as Publisher);
  }
  publishing.updateFlow();
  assert.deepEqual(publishing.heldBy, { what: 'low on disk', sinceMs: 7 });
  alarms.raise(null);
  await ended;
  assert.deepEqual(publishing.heldBy, {
    what: "back-pressure from queue 'slow' in vhost '/' on node 'rabbit@b'",
    sinceMs: 7,
  });
});
