/** Input that waits outside the parsers of MQTT and STOMP counts as unfinished work. */
import assert from 'node:assert/strict';
import { after, test } from 'node:test';
import { generate } from 'mqtt-packet';
import { RawMqttClient } from '../plugins/mqtt/support/client.ts';
import { RawStompClient } from '../plugins/stomp/support/client.ts';
import { startStompNode } from '../plugins/stomp/support/node.ts';
import { openWebSocket } from '../plugins/stomp/support/websocket.ts';
import { eventually } from '../support/wait-for.ts';

const config = { max_message_size: 1_000_000, 'warren.unfinished_content_bytes': 1_000_000 };
const { api, alarms, port, node, webSocketUrl } = await startStompNode({ after }, { config, mqtt: true });
const [large, small] = [Buffer.alloc(700_000, 'x'), Buffer.alloc(400_000, 'x')];
const REFUSAL = /hold \d+ bytes on this node, at most 1000000 are possible/;

async function blockedCount(): Promise<number> {
  return (await api.ok('GET', '/api/connections')).filter(({ state }: { state: string }) => state === 'blocked').length;
}

test('complete STOMP frames that wait for the end of an alarm share the limit', async (t) => {
  t.after(() => alarms.set('disk', false));
  const [first, second] = [await RawStompClient.connect(port), await RawStompClient.connect(port)];
  alarms.set('disk', true);
  first.send('SEND', { destination: '/topic/x' }, large);
  await eventually(1, blockedCount);
  second.send('SEND', { destination: '/topic/x' }, small);
  assert.match(await first.error(), REFUSAL);
  alarms.set('disk', false);
  await second.request('SEND', { destination: '/topic/x' }, large);
  await second.request('DISCONNECT');
});

test('complete MQTT packets that wait for the end of an alarm share the limit', async (t) => {
  t.after(() => alarms.set('disk', false));
  const connect = () => RawMqttClient.connect(node.ports.mqtt!, { protocolVersion: 5 });
  const [first, second] = [await connect(), await connect()];
  alarms.set('disk', true);
  const packet = { cmd: 'publish', topic: 'x', payload: large, qos: 0, dup: false, retain: false } as const;
  first.socket.write(generate(packet, { protocolVersion: 5 }));
  await eventually(1, blockedCount);
  const published = second.publish('x', small, { qos: 1 });
  assert.match(String((await first.next('disconnect')).properties?.reasonString), REFUSAL);
  alarms.set('disk', false);
  await published;
  await second.publish('x', large, { qos: 1 });
  await second.disconnect();
});

test('incomplete WebSocket messages share the limit, and complete ones do not count', async () => {
  const [first, second] = [await openWebSocket(webSocketUrl), await openWebSocket(webSocketUrl)];
  const [refused, served] = [await RawStompClient.connect(first.stream), await RawStompClient.connect(second.stream)];
  for (let i = 0; i < 3; i++) await refused.request('SEND', { destination: '/topic/x' }, large);
  await new Promise((resolve) =>
    first.webSocket.once('pong', resolve).send(large, { fin: false }, () => first.webSocket.ping()),
  );
  second.webSocket.send(Buffer.alloc(small.length, '\n'), { fin: false });
  assert.match(await refused.error(), REFUSAL);
  await served.request('DISCONNECT');
});
