/** A node opens a limited number of stored sessions at a time, and none for a device that has given up. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { generate } from 'mqtt-packet';
import { Admission, COUNTED_MS_MAX, OPENING_MAX } from '../../../node/plugins/mqtt/connection/admission.ts';
import { waitFor } from '../../support/wait-for.ts';
import { RawMqttClient } from './support/client.ts';
import { startMqttNode } from './support/node.ts';
import { receiveTexts, subscriberOf } from './support/sessions.ts';

for (const [cause, isOpened] of [
  ['has opened', true],
  ['hangs', false],
] as const) {
  test(`a session that ${cause} lets in the next device`, async (t) => {
    t.mock.timers.enable({ apis: ['setTimeout'] });
    const admission = new Admission({ monotonicMs: () => 0 });
    const ends: (() => void)[] = [];
    for (let i = 0; i < 3 * OPENING_MAX; i++) admission.add(() => new Promise((end) => ends.push(end)));
    t.mock.timers.tick(COUNTED_MS_MAX - 1);
    await nextTurn();
    assert.equal(ends.length, OPENING_MAX);
    if (isOpened) ends[0]!();
    else t.mock.timers.tick(1);
    await nextTurn();
    assert.equal(ends.length, isOpened ? OPENING_MAX + 1 : 2 * OPENING_MAX);
  });
}

test('devices that wait cost no record if they leave, lose no message, and do not delay clean sessions', async (t) => {
  const node = await startMqttNode(t);
  const { handshakes } = node.parts.frontEnds.context;
  const serve = t.mock.method(Admission.prototype as unknown as { serve(): void }, 'serve', () => {});
  const connect = (clientId: string) => generate({ cmd: 'connect', clientId, clean: false });
  const publish = generate({ cmd: 'publish', topic: 'news', payload: 'sent', qos: 0, dup: false, retain: false });
  const [leaving, hasty, patient] = await Promise.all([1, 2, 3].map(() => RawMqttClient.open(node.port)));
  leaving!.send(connect('leaving'));
  hasty!.socket.end(Buffer.concat([connect('hasty'), publish]));
  patient!.send(connect('patient'));
  await waitFor(() => serve.mock.callCount() === 3);
  assert.deepEqual([handshakes.count, handshakes.queuedCount], [0, 3]);
  const watcher = await subscriberOf(node.port, 'news');
  leaving!.socket.destroy();
  await waitFor(() => handshakes.queuedCount === 2);

  serve.mock.restore();
  const last = await RawMqttClient.connect(node.port, { clientId: 'last', clean: false });
  assert.deepEqual(await receiveTexts(watcher, 1), ['sent']);
  assert.equal((await patient!.next('connack')).returnCode, 0);
  const stored = [...node.parts.metadata.view.rows('mqttSessions')].map(({ clientId }) => clientId);
  assert.deepEqual(stored.sort(), ['hasty', 'last', 'patient']);
  for (const client of [watcher, last, patient!]) client.socket.destroy();
});
