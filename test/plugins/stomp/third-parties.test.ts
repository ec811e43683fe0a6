/** STOMP clients with the login backend and the exchange type of a third party. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { AuthBackend, Plugin } from '../../../node/plugin-api/index.ts';
import { bindFaulty, faultyPlugin, takeBodies } from '../../plugin-host/faulty-exchange.ts';
import { RawStompClient } from '../../support/stomp/client.ts';
import { startStompNode } from '../../support/stomp/node.ts';

test('the backend of a plugin decides the login, the queues and the topics', async (t) => {
  const backend: AuthBackend = {
    authenticate: async ({ password }) => (password === 'pw' ? {} : null),
    mayEnterVhost: async () => true,
    mayUseResource: async (_user, { name }) => name !== 'bert',
    mayUseTopic: async ({ name }, { routingKey }) => routingKey === name,
  };
  const plugin: Plugin = { name: 'staff', api: 1, start: (host) => host.authBackend('staff', backend) };
  const { port } = await startStompNode(t, { plugins: [plugin], config: { 'auth_backends.1': 'staff' } });
  await assert.rejects(RawStompClient.connect(port, { login: 'anna', passcode: 'wrong' }));
  for (const kind of ['queue', 'topic']) {
    for (const command of ['SEND', 'SUBSCRIBE']) {
      const client = await RawStompClient.connect(port, { login: 'anna', passcode: 'pw' });
      await client.request(command, { destination: `/${kind}/anna`, id: 0 });
      client.send(command, { destination: `/${kind}/bert`, id: 1 });
      assert.match(await client.error(), /access.refused/i, `${command} ${kind}`);
    }
  }
});

test('a message that an exchange type fails to route gets no receipt', async (t) => {
  const { port, api } = await startStompNode(t, { plugins: [faultyPlugin] });
  await bindFaulty(api);
  const [plain, transactional] = [await RawStompClient.connect(port), await RawStompClient.connect(port)];
  await plain.request('SEND', { destination: '/topic/good' }, 'good');
  await assert.rejects(plain.request('SEND', { destination: '/topic/bad' }));
  transactional.send('BEGIN', { transaction: 't' });
  transactional.send('SEND', { destination: '/topic/bad', transaction: 't' });
  await assert.rejects(transactional.request('COMMIT', { transaction: 't' }));
  assert.deepEqual(await takeBodies(api), ['good']);
});
