/**
 * Time in which the node stood still does not count against its clients. The test blocks its own process, so the clients
 * stand still too, like those of a suspended machine that receives no packets.
 */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { connect as connectTcp } from 'node:net';
import { test } from 'node:test';
import { connect } from 'amqplib';
import { WebSocket } from 'ws';
import { ConsumeClient } from '../plugins/http-consume/support/client.ts';
import { headOf, RawHttp } from '../plugins/http-publish/support/client.ts';
import { RawMqttClient } from '../plugins/mqtt/support/client.ts';
import { startMqttNode } from '../plugins/mqtt/support/node.ts';
import { connect5, persistent, subscriberOf, willOf } from '../plugins/mqtt/support/sessions.ts';
import { temporaryFolder } from '../support/temporary-folder.ts';

const host = '127.0.0.1';
const LIMIT_MS = 2000;
const LIMITS = [
  'consumer_timeout',
  'handshake_timeout',
  'management.tcp.request_timeout',
  'mqtt.login_timeout',
  'warren.http_publish.request_timeout',
  'web_mqtt.ws_opts.idle_timeout',
];

test('a pause of the node ends nothing of a client', async (t) => {
  const config = Object.fromEntries(LIMITS.map((key) => [key, LIMIT_MS]));
  const { node, api, port, amqpUrl, webSocketUrl } = await startMqttNode(t, { httpPublish: true, config });
  const model = (await connect(amqpUrl)).on('error', () => {});
  const queueOf = async (name: string) => {
    const channel = (await model.createConfirmChannel()).on('error', () => {});
    await channel.assertQueue(name);
    channel.sendToQueue(name, Buffer.from('job'));
    await channel.waitForConfirms();
    return channel;
  };
  const ping = (client: RawMqttClient) => {
    client.send({ cmd: 'pingreq' });
    return client.next('pingresp');
  };

  /** Each client begins something that has a time limit, and returns the function that completes it. */
  const clients: Record<string, (name: string) => Promise<() => Promise<unknown>>> = {
    'MQTT keep-alive': async () => {
      const client = await connect5(port, { keepalive: 1 });
      return () => ping(client);
    },
    'MQTT login': async () => {
      const client = await RawMqttClient.open(port);
      return () => client.login();
    },
    'MQTT session expiry': async (name) => {
      await (await connect5(port, persistent(name, LIMIT_MS / 1000))).disconnect();
      return async () => assert.ok((await connect5(port, persistent(name))).connack.sessionPresent);
    },
    'MQTT will delay': async (name) => {
      const listener = await subscriberOf(port, name);
      (await connect5(port, { ...persistent(name), will: willOf(name, 'will', LIMIT_MS / 1000) })).socket.destroy();
      return async () => {
        await (await connect5(port, persistent(name))).publish(name, 'back', { qos: 1 });
        assert.equal(String((await listener.receive()).payload), 'back');
      };
    },
    'idle WebSocket': async () => {
      const webSocket = new WebSocket(webSocketUrl, 'mqtt');
      await once(webSocket, 'open');
      const end = Promise.race([once(webSocket, 'pong'), once(webSocket, 'close').then(() => null)]);
      return async () => {
        webSocket.ping();
        assert.notEqual(await end, null);
      };
    },
    'AMQP handshake': async () => {
      const socket = connectTcp(node.ports.amqp, host).on('error', () => {});
      socket.write('AMQP');
      await once(socket, 'connect');
      return async () => assert.match(String(await socket.end('\0\0\x09\x01').toArray()), /PLAIN/);
    },
    'basic.get': async (name) => {
      const channel = await queueOf(name);
      const message = await channel.get(name);
      return async () => {
        channel.ack(message || assert.fail());
        assert.equal((await channel.checkQueue(name)).messageCount, 0);
      };
    },
    'lease of an HTTP consumer': async (name) => {
      await queueOf(name);
      const client = new ConsumeClient(api.port, name);
      const polled = await client.poll();
      return async () => assert.equal((await client.ack(...polled)).status, 204);
    },
    'body of an HTTP publish': async () => {
      const client = new RawHttp(node.ports.httpPublish!, `${headOf('/%2f/amq.direct/k', 'content-length: 2')}a`);
      return async () => {
        client.socket.write('b');
        assert.deepEqual(await client.answers(), [204]);
      };
    },
    'body of an API request': async (name) => {
      const headers = `host: x\r\nauthorization: Basic ${btoa('guest:guest')}\r\ncontent-length: 2`;
      const client = new RawHttp(api.port, `PUT /api/queues/%2F/${name} HTTP/1.1\r\n${headers}\r\n\r\n{`);
      return async () => {
        client.socket.write('}');
        assert.deepEqual(await client.answers(), [201]);
      };
    },
  };

  // The node loads its parts on first use, which must not use up the time limits.
  for (const [index, begin] of Object.values(clients).entries()) await (await begin(`first${index}`))();
  const begun = await Promise.all(Object.values(clients).map((begin, index) => begin(`second${index}`)));
  await api.ok('GET', '/api/whoami');
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, LIMIT_MS + 200);
  await api.ok('GET', '/api/whoami'); // the timers have run
  const results = await Promise.allSettled(begun.map(async (complete) => complete()));
  const failed = Object.keys(clients).filter((_, index) => results[index]!.status === 'rejected');
  assert.deepEqual(failed, []);
});

test('the time in which the node was stopped neither ends an MQTT session nor publishes its will', async (t) => {
  const dataDir = temporaryFolder('stopped-node');
  const before = await startMqttNode(t, { dataDir });
  await subscriberOf(before.port, 'state', persistent('listener', 86_400));
  await connect5(before.port, { ...persistent('device', 600), will: willOf('state', 'will', 300) });
  await before.node.stop();
  const { now } = Date;
  t.mock.method(Date, 'now', () => now() + 3_600_000);
  const { port } = await startMqttNode(t, { dataDir });
  const device = await connect5(port, persistent('device'));
  await device.publish('state', 'back', { qos: 1 });
  const { payload } = await (await connect5(port, persistent('listener'))).receive();
  assert.deepEqual([device.connack.sessionPresent, String(payload)], [true, 'back']);
});
