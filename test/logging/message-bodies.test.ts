/** The log contains no body of a message, even at the level debug and if the message causes an error. */

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { inspect } from 'node:util';
import { HttpPublisher, pathOf } from '../plugins/http-publish/support/client.ts';
import { amqpClient } from '../plugins/management/objects/support.ts';
import { startApiNode } from '../plugins/management/support/api.ts';
import { RawMqttClient } from '../plugins/mqtt/support/client.ts';
import { RawStompClient } from '../support/stomp/client.ts';
import { HAS_STOMP, isBuilt } from '../support/stomp/presence.ts';
import { waitFor } from '../support/wait-for.ts';

const BODY = 'c0nfidential';
const TOO_LARGE = BODY.repeat(100);

test('delivered, dropped and refused messages of all protocols leave no body in the log', async (t) => {
  const lines: string[] = [];
  const note = (...parts: unknown[]): void => void lines.push(inspect(parts, { depth: null }));
  const { api, node } = await startApiNode(t, {
    mqtt: true,
    stomp: true,
    httpPublish: true,
    log: { debug: note, info: note, warn: note, error: note },
    config: { max_message_size: 1000 },
  });
  const { channel } = await amqpClient(node.ports.amqp, '/');
  await channel.assertQueue('q');
  await channel.assertQueue('cycle', { messageTtl: 0, deadLetterExchange: '' });
  channel.sendToQueue('cycle', Buffer.from(BODY));
  const mqtt = await RawMqttClient.connect(node.ports.mqtt!);
  const stomp = HAS_STOMP ? await RawStompClient.connect(node.ports.stomp!) : null;
  const http = new HttpPublisher(node.ports.httpPublish!);
  const refused = new Promise((resolve) => channel.on('error', resolve));
  for (const payload of [BODY, TOO_LARGE]) {
    channel.sendToQueue('q', Buffer.from(payload));
    await mqtt.publish('topic', payload, { retain: true });
    stomp?.send('SEND', { destination: '/amq/queue/q' }, payload);
    await http.post(pathOf('', 'q'), payload);
    const message = { routing_key: 'q', properties: {}, payload, payload_encoding: 'string' };
    await api.request('POST', '/api/exchanges/%2F/amq.default/publish', message);
  }
  await Promise.all([refused, mqtt.closed(), stomp?.closed()]);
  const request = { count: 9, ackmode: 'reject_requeue_false', encoding: 'auto' };
  assert.equal((await api.ok('POST', '/api/queues/%2F/q/get', request)).length, HAS_STOMP ? 4 : 3);

  await waitFor(() =>
    ['cycle', 'MQTT client', 'STOMP client'].filter(isBuilt).every((words) => lines.join().includes(words)),
  );
  assert.deepEqual(
    lines.filter((line) => line.includes(BODY)),
    [],
  );
});
