/** Exchange types of plugins on one node, as clients and operators see them. */
import assert from 'node:assert/strict';
import { join } from 'node:path';
import { test } from 'node:test';
import type { ConfirmChannel } from 'amqplib';
import { startNode } from '../../node/index.ts';
import type { Binding, Plugin } from '../../node/plugin-api/index.ts';
import { controlOf } from '../cli/support/real-node.ts';
import { HttpPublisher, pathOf } from '../plugins/http-publish/support/client.ts';
import { amqpClient } from '../plugins/management/objects/support.ts';
import { connect5 } from '../plugins/mqtt/support/sessions.ts';
import { assertHashed, declareHashed } from '../support/hashed-keys.ts';
import { RawStompClient } from '../support/stomp/client.ts';
import { NEEDS_STOMP } from '../support/stomp/presence.ts';
import { temporaryFolder } from '../support/temporary-folder.ts';
import { eventually } from '../support/wait-for.ts';
import { startWithPlugins, writeFiles } from './support.ts';

/** A fanout exchange that throws for the routing key `bad`, and for a binding with that key. */
const touchy: Plugin = {
  name: 'touchy',
  api: 1,
  start: (host) =>
    host.exchangeType({
      name: 'x-touchy',
      createTable() {
        const bindings = new Set<Binding>();
        return {
          add(binding) {
            assert.notEqual(binding.routingKey, 'bad', 'a bad binding');
            bindings.add(binding);
          },
          remove: (binding) => void bindings.delete(binding),
          match(routingKey, route) {
            assert.notEqual(routingKey, 'bad', 'a bad key');
            for (const binding of bindings) route.take(binding);
          },
        };
      },
    }),
};

async function declareTouchy(channel: ConfirmChannel): Promise<void> {
  await channel.assertExchange('x', 'x-touchy');
  await channel.assertQueue('q');
  await channel.bindQueue('q', 'x', '');
  await channel.bindExchange('x', 'amq.topic', '#');
}

function answerTo(channel: ConfirmChannel, exchange: string, key: string): Promise<'ack' | 'nack'> {
  return new Promise((resolve) =>
    channel.publish(exchange, key, Buffer.from(key), {}, (error) => resolve(error ? 'nack' : 'ack')),
  );
}

test('a key keeps its queue after a restart, and after an export and an import', async (context) => {
  const dataDir = temporaryFolder('ring');
  const first = await startNode({ dataDir });
  context.after(() => first.stop());
  const { channel } = await amqpClient(first.ports.amqp, '/');
  await declareHashed(channel);
  await assertHashed(channel);
  await first.stop();

  const node = await startNode({ dataDir, admin: true });
  context.after(() => node.stop());
  await assertHashed((await amqpClient(node.ports.amqp, '/')).channel);
  const exported = (await controlOf(node.ports.admin, join(dataDir, '.erlang.cookie'))('export_definitions -')).out;
  const file = join(writeFiles({ 'definitions.json': exported }), 'definitions.json');
  const other = await startWithPlugins(context, { config: { load_definitions: file } });
  await assertHashed((await amqpClient(other.node.ports.amqp, '/')).channel);
});

test('a throw in match refuses that publish in every protocol', NEEDS_STOMP, async (context) => {
  const config = { 'warren.http_publish.port': 0, 'mqtt.listeners.tcp.default': 0, 'stomp.listeners.tcp.default': 0 };
  const { node, states } = await startWithPlugins(context, {
    plugins: [touchy, 'rabbitmq_mqtt', 'rabbitmq_stomp'],
    config,
  });
  const { channel } = await amqpClient(node.ports.amqp, '/');
  await declareTouchy(channel);
  assert.deepEqual([await answerTo(channel, 'x', 'bad'), await answerTo(channel, 'x', 'good')], ['nack', 'ack']);
  const http = new HttpPublisher(node.ports.httpPublish!);
  assert.equal((await http.post(pathOf('x', 'bad'), 'body')).status, 503);
  assert.ok((await (await connect5(node.ports.mqtt!)).publish('bad', 'body', { qos: 1 })) >= 0x80);
  const stomp = await RawStompClient.connect(node.ports.stomp!);
  await assert.rejects(stomp.request('SEND', { destination: '/exchange/x/bad' }));
  assert.deepEqual([(await channel.checkQueue('q')).messageCount, await states()], [1, { touchy: 'running' }]);
});

test('a throw in add fails the plugin, and removing the binding lets it start again', async (context) => {
  const { node, control, states } = await startWithPlugins(context, { plugins: [touchy] });
  const { channel } = await amqpClient(node.ports.amqp, '/');
  await declareTouchy(channel);
  await channel.bindQueue('q', 'x', 'bad');
  const touchyState = "exchange type 'x-touchy' failed in add for exchange 'x' in vhost '/': a bad binding";
  await eventually({ touchy: touchyState }, states);
  assert.equal(await answerTo(channel, 'amq.topic', 'good'), 'nack');
  await channel.unbindQueue('q', 'x', 'bad');
  await control('plugins enable touchy');
  assert.equal(await answerTo(channel, 'amq.topic', 'good'), 'ack');
});

test('the definitions survive a disabled plugin, and no message is confirmed meanwhile', async (context) => {
  const { node, control } = await startWithPlugins(context, { plugins: [touchy] });
  const { channel, model } = await amqpClient(node.ports.amqp, '/');
  await declareTouchy(channel);
  const exported = (await control('export_definitions -')).out;
  const transaction = await model.createChannel();
  transaction.on('error', () => {}); // the refusal closes it
  // amqplib has no methods for transactions.
  const call = (id: number) => Reflect.get(transaction, 'rpc').call(transaction, id, {}, id + 1);
  const [SELECT, COMMIT] = [(90 << 16) | 10, (90 << 16) | 20];
  await call(SELECT);
  transaction.publish('x', 'k', Buffer.from('begun before'));
  await transaction.checkQueue('q');

  await control('plugins disable touchy');
  await assert.rejects(call(COMMIT), /406.*partial tx completion/);
  assert.equal(await answerTo(channel, 'amq.topic', 'k'), 'nack');
  assert.match((await control('status')).out, /exchange 'x' in vhost '\/': type 'x-touchy': expected direct/);
  assert.match(
    (await control('explain route amq.topic k')).out,
    /This node refuses the message: .*'x-touchy' not\s+found/s,
  );
  assert.equal((await control('export_definitions -')).out, exported);

  await control('plugins enable touchy');
  assert.doesNotMatch((await control('status')).out, /x-touchy/);
  assert.equal(await answerTo(channel, 'amq.topic', 'k'), 'ack');
  assert.equal((await channel.checkQueue('q')).messageCount, 1);
});
