/** No way of publishing confirms a message that an exchange cannot route. Other protocols have their own tests. */
import assert from 'node:assert/strict';
import { type TestContext, test } from 'node:test';
import { connect } from 'amqplib';
import type { StartNodeOptions } from '../../node/index.ts';
import { HttpPublisher, pathOf } from '../plugins/http-publish/support/client.ts';
import { transfer } from '../plugins/management/messages/support.ts';
import { startApiNode } from '../plugins/management/support/api.ts';
import { temporaryFolder } from '../support/temporary-folder.ts';
import { bindFaulty, faultyPlugin, takeBodies } from './faulty-exchange.ts';

async function start(context: TestContext, options: StartNodeOptions) {
  const { node, api, amqpUrl } = await startApiNode(context, { httpPublish: true, ...options });
  const http = new HttpPublisher(node.ports.httpPublish!);
  context.after(() => http.close());
  const channel = await (await connect(amqpUrl)).on('error', () => {}).createConfirmChannel(); // the node stops first
  await channel.assertQueue('source');

  /** Returns for each way whether it has accepted a message for `amq.topic`. */
  const publishAll = async (key: string) => {
    const confirm = await new Promise((end) => channel.publish('amq.topic', key, Buffer.from('confirm'), {}, end));
    const request = { routing_key: key, payload: 'api', payload_encoding: 'string', properties: {} };
    await channel.purgeQueue('source');
    channel.sendToQueue('source', Buffer.from('move'));
    await channel.waitForConfirms();
    await transfer(api, 'move', 'source', { target: { exchange: 'amq.topic', routing_key: key } });
    return {
      confirm: confirm === null,
      http: (await http.post(pathOf('amq.topic', key), 'http')).status < 300,
      api: (await api.request('POST', '/api/exchanges/%2F/amq.topic/publish', request)).status < 300,
      move: (await channel.checkQueue('source')).messageCount === 0,
    };
  };
  return { node, api, publishAll };
}

const all = (isAccepted: boolean) => ({ confirm: isAccepted, http: isAccepted, api: isAccepted, move: isAccepted });

test('publishes are refused if match throws, and after a restart without the plugin', async (t) => {
  const dataDir = temporaryFolder('routing-faults');
  const first = await start(t, { dataDir, plugins: [faultyPlugin] });
  await bindFaulty(first.api);
  assert.deepEqual(await first.publishAll('good'), all(true));
  assert.deepEqual(await first.publishAll('bad'), all(false));
  assert.deepEqual(await takeBodies(first.api), ['confirm', 'move', 'http', 'api']);
  await first.node.stop();

  const second = await start(t, { dataDir });
  assert.deepEqual(await second.publishAll('good'), all(false));
  assert.deepEqual(await takeBodies(second.api), []);
});
