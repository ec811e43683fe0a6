/** The plugin in one file that the guide quotes. */
import assert from 'node:assert/strict';
import { connect } from 'node:net';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { test } from 'node:test';
import { connect as connectAmqp } from 'amqplib';
import { repositoryRoot } from '../support/repository-root.ts';
import { startWithPlugins } from './support.ts';

test('a sensor with the token publishes a reading, which the operation and the metric count', async (context) => {
  const { node, control } = await startWithPlugins(context, {
    plugins: ['sensors'],
    config: {
      'warren.plugins_dir': join(repositoryRoot, 'examples/plugins'),
      'auth_backends.1': 'internal',
      'auth_backends.2': 'sensors',
      'plugins.sensors.token': 'secret',
      'plugins.sensors.listeners.tcp.default': '127.0.0.1:0',
      'prometheus.tcp.port': 0,
    },
  });
  const port = Number(/port: (\d+), protocol: sensor,/.exec((await control('status')).out)?.[1]);
  const send = (line: string): Promise<string> => {
    const socket = connect(port, '127.0.0.1');
    socket.write(line);
    return text(socket);
  };
  const connection = await connectAmqp(`amqp://127.0.0.1:${node.ports.amqp}`);
  connection.on('error', () => {}); // the node closes the connection when it stops
  const channel = await connection.createChannel();
  await channel.assertQueue('readings');
  await channel.bindQueue('readings', 'amq.topic', 'roof');
  await channel.assertExchange('fever', 'x-above-limit');
  await channel.bindExchange('fever', 'amq.topic', 'roof');
  await channel.bindQueue((await channel.assertQueue('high')).queue, 'fever', '');

  const lines = ['roof wrong 1\n', 'x'.repeat(1001), 'roof secret 21.5\n'];
  assert.deepEqual(await Promise.all(lines.map(send)), ['', '', 'confirmed\n']);
  const message = await channel.get('readings');
  assert.equal(message === false || message.content.toString(), '21.5');
  assert.deepEqual(JSON.parse((await control('count_readings --formatter json')).out), { readings: 1 });
  const metrics = await fetch(`http://127.0.0.1:${node.ports.prometheus}/metrics`);
  assert.match(await metrics.text(), /^sensor_readings_total 1$/m);

  await send('roof secret 37.6\n');
  assert.equal((await channel.checkQueue('high')).messageCount, 1, 'only the reading above the limit');
});
