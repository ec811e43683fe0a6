/**
 * If subscriptions were deleted, CONNACK must report no session. Otherwise, the client would not subscribe again.
 */
import assert from 'node:assert/strict';
import { after, test } from 'node:test';
import { temporaryFolder } from '../../../support/temporary-folder.ts';
import { startMqttNode } from '../support/node.ts';
import { connect5, persistent, publishAll, receiveTexts, subscriberOf } from '../support/sessions.ts';

const EXCHANGE = '/api/exchanges/%2F/devices';
const TRANSIENT = { type: 'topic', durable: false };
const config = { 'mqtt.exchange': 'devices' };
const { port, api } = await startMqttNode({ after }, { config });
await api.ok('PUT', EXCHANGE, TRANSIENT);

async function isPresent(clientId: string): Promise<boolean> {
  const client = await connect5(port, persistent(clientId));
  await client.disconnect();
  return client.connack.sessionPresent;
}

test('after a restart without the exchange, a session is not present but keeps its messages', async (t) => {
  const dataDir = temporaryFolder('mqtt-lost');
  const first = await startMqttNode(t, { config, dataDir });
  await first.api.ok('PUT', EXCHANGE, TRANSIENT);
  await (await subscriberOf(first.port, 'a', persistent('device'))).disconnect();
  await publishAll(first.port, 'a', 'waiting');
  await first.node.stop();
  const second = await startMqttNode(t, { config, dataDir });
  await second.api.ok('PUT', EXCHANGE, TRANSIENT);
  const client = await subscriberOf(second.port, 'a', persistent('device'));
  await publishAll(second.port, 'a', 'new');
  assert.deepEqual([client.connack.sessionPresent, await receiveTexts(client, 2)], [false, ['waiting', 'new']]);
});

test('a session whose queue was deleted is reported once as not present', async () => {
  await (await subscriberOf(port, 'a', persistent('gone'))).disconnect();
  await api.ok('DELETE', '/api/queues/%2F/mqtt-subscription-goneqos1');
  assert.deepEqual([await isPresent('gone'), await isPresent('gone')], [false, true]);
});

for (const filter of ['a', '$share/group/a']) {
  test(`a session stays present after UNSUBSCRIBE from ${filter}`, async () => {
    await (await subscriberOf(port, filter, persistent('left'))).unsubscribe(filter);
    assert.equal(await isPresent('left'), true);
  });

  test(`deleting the exchange disconnects a subscriber of ${filter}`, async () => {
    const client = await subscriberOf(port, filter, persistent(filter));
    await api.ok('DELETE', EXCHANGE);
    await api.ok('PUT', EXCHANGE, TRANSIENT);
    await assert.rejects(client.ping());
    assert.match(String((await client.next('disconnect')).properties?.reasonString), /exchange 'devices'/);
    assert.deepEqual([await isPresent(filter), await isPresent(filter)], [false, true]);
  });
}
