/** Input that waits outside the parsers of STOMP and WebSocket counts as unfinished work. */
import assert from 'node:assert/strict';
import { after, test } from 'node:test';
import { RawStompClient } from '../../support/stomp/client.ts';
import { startStompNode } from '../../support/stomp/node.ts';
import { openWebSocket } from '../../support/stomp/websocket.ts';
import { eventually } from '../../support/wait-for.ts';

const config = { max_message_size: 1_000_000, 'warren.unfinished_content_bytes': 1_000_000 };
const { api, alarms, port, webSocketUrl } = await startStompNode({ after }, { config });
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

test('a blocked STOMP client that dies with unread input is released during the alarm', async (t) => {
  const { api, alarms, port } = await startStompNode(t);
  const states = async () => (await api.ok('GET', '/api/connections')).map(({ state }: { state: string }) => state);
  const client = await RawStompClient.connect(port);
  alarms.set('disk', true);
  for (let i = 0; i < 100; i++) client.send('SEND', { destination: '/topic/x' }, 'x'.repeat(100_000));
  await eventually(['blocked'], states);
  client.destroy();
  await eventually([], states);
});
