/** A refused CONNECT leaves the session of its client id and its messages unchanged. */
import assert from 'node:assert/strict';
import { after, test } from 'node:test';
import { ReasonCode } from '../../../../proto/mqtt/errors.ts';
import { amqpClient } from '../../management/objects/support.ts';
import { RawMqttClient } from '../support/client.ts';
import { startMqttNode } from '../support/node.ts';
import { connect5, persistent, publishAll, receiveTexts, subscriberOf, userWith } from '../support/sessions.ts';

const { port, api, node } = await startMqttNode({ after });

for (const [id, topics, names, clean] of [
  ['discard', '.*', '^amq', true],
  ['resume', '^public', '.*', false],
] as const) {
  test(`a user without permissions cannot ${id} a session that has only a shared subscription`, async () => {
    const owner = await subscriberOf(port, `$share/group/${id}`, persistent(id));
    const login = await userWith(api, id, topics, names);
    const connack = await (await RawMqttClient.open(port, 5)).login({ ...persistent(id), ...login, clean });
    assert.equal(connack.reasonCode, ReasonCode.notAuthorized);
    await publishAll(port, id, 'a');
    assert.deepEqual(await receiveTexts(owner, 1), ['a']);
  });
}

test('a CONNECT with expiry 0 that cannot consume from the queue does not end the session', async () => {
  const queue = 'mqtt-subscription-busyqos1';
  const { channel } = await amqpClient(node.ports.amqp!, '/');
  await channel.assertQueue(queue);
  await (await subscriberOf(port, 'busy', persistent('busy'))).disconnect();
  await publishAll(port, 'busy', 'a');
  await channel.consume(queue, () => {}, { exclusive: true });
  const connack = await (await RawMqttClient.open(port, 5)).login(persistent('busy', 0));
  assert.notEqual(connack.reasonCode, ReasonCode.success);
  await channel.close();
  const client = await connect5(port, persistent('busy'));
  assert.equal(client.connack.sessionPresent, true);
  assert.deepEqual(await receiveTexts(client, 1), ['a']);
});
