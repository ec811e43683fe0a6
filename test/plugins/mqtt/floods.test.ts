/** Clients that send much input without a login: the node closes them, acts on none of it, and serves the others. */
import assert from 'node:assert/strict';
import { after, test } from 'node:test';
import { generate } from 'mqtt-packet';
import { RawMqttClient } from './support/client.ts';
import { startMqttNode } from './support/node.ts';

const { port } = await startMqttNode({ after });
const PUBLISH = generate({ cmd: 'publish', topic: 'flood', payload: 'x', qos: 0, dup: false, retain: false });
const FLOOD = Buffer.alloc(PUBLISH.length * 100_000, PUBLISH);
const WRONG_LOGIN = generate({ cmd: 'connect', clientId: 'c', username: 'guest', password: Buffer.from('wrong') });

const beginnings: readonly (readonly [what: string, bytes: Buffer, answers: string[]])[] = [
  ['without CONNECT', Buffer.alloc(0), []],
  ['after a wrong password', WRONG_LOGIN, ['connack']],
  ['inside a CONNECT of 256 MiB', Buffer.from('10ffffff7f', 'hex'), []],
  ['after a truncated CONNECT', WRONG_LOGIN.subarray(0, 5), []],
  ['after an HTTP request', Buffer.from('GET / HTTP/1.1\r\n\r\n'), []],
];

for (const [what, beginning, answers] of beginnings) {
  test(`a flood of publishes ${what} reaches no subscriber`, async () => {
    const subscriber = await RawMqttClient.connect(port);
    await subscriber.subscribe('#');
    const clients = await Promise.all(Array.from({ length: 20 }, () => RawMqttClient.open(port)));
    const input = Buffer.concat([beginning, FLOOD]);
    for (const client of clients) client.send(input);
    for (const client of clients) {
      await client.closed();
      client.destroy();
      assert.deepEqual(
        client.unread.map(({ cmd }) => cmd),
        answers,
      );
    }
    await subscriber.publish('marker', '');
    assert.equal((await subscriber.receive()).topic, 'marker');
    await subscriber.disconnect();
  });
}
