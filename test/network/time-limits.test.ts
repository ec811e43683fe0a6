/** The settings for the time limits of WebSockets and of the metrics port. STOMP has its own test. */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { connect } from 'node:net';
import { test } from 'node:test';
import { WebSocket } from 'ws';
import { startApiNode } from '../plugins/management/support/api.ts';
import { soonerThan } from '../support/wait-for.ts';

const host = '127.0.0.1';

for (const [prefix, port, protocol] of [
  ['web_mqtt', 'webMqtt', 'mqtt'],
  ['web_amqp', 'webAmqp', 'amqp'],
] as const) {
  test(`${prefix} limits the time before the request for a WebSocket, and the silence after it`, async (t) => {
    const portWith = async (key: string): Promise<number> => {
      const config = { [`${prefix}.tcp.ip`]: host, [`${prefix}.tcp.port`]: 0, [`${prefix}.${key}`]: 100 };
      return (await startApiNode(t, { plugins: [`rabbitmq_${prefix}`], mqtt: true, config })).node.ports[port]!;
    };
    await soonerThan(10_000, once(connect(await portWith('cowboy_opts.idle_timeout'), host).resume(), 'close'));
    const webSocket = new WebSocket(`ws://${host}:${await portWith('ws_opts.idle_timeout')}/ws`, protocol);
    await soonerThan(10_000, once(webSocket, 'close')); // the time limit of the login would also close it
  });
}

test('a connection without a further request is closed after prometheus.tcp.idle_timeout', async (t) => {
  const config = { 'prometheus.tcp.ip': host, 'prometheus.tcp.port': 0, 'prometheus.tcp.idle_timeout': 100 };
  const socket = connect((await startApiNode(t, { config })).node.ports.prometheus!, host);
  socket.write('GET /metrics/detailed HTTP/1.1\r\nhost: localhost\r\n\r\n');
  assert.match(String(await soonerThan(60_000, socket.toArray())), /^HTTP\/1.1 200 .*keep-alive/is);
});
