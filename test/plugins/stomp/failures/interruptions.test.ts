/**
 * Interrupts clients at many points of their requests. The node runs in this process, so an uncaught error or an
 * unhandled rejection fails the test. Its queues answer late, or ask for calls to be repeated, as remote ones do.
 */
import { test } from 'node:test';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { lateQueues } from '../../../support/queues/late-queue.ts';
import { movedQueues } from '../../../support/queues/moved-queue.ts';
import { RawStompClient } from '../../../support/stomp/client.ts';
import { type StompNode, startStompNode } from '../../../support/stomp/node.ts';
import { temporaryFolder } from '../../../support/temporary-folder.ts';
import { eventually } from '../../../support/wait-for.ts';
import { queueNames } from '../../mqtt/support/sessions.ts';

const CLIENTS = 30;

/** Sends all requests without waiting for an answer. All queues that they create are temporary. */
async function startClient(port: number): Promise<RawStompClient> {
  const client = await RawStompClient.open(port);
  client.send('CONNECT', { 'accept-version': '1.2' });
  client.send('BEGIN', { transaction: 't' });
  for (const [id, destination] of ['/topic/a', '/exchange/devices/a'].entries()) {
    client.send('SUBSCRIBE', { id, destination, ack: 'client' });
    client.send('SEND', { destination, 'reply-to': `/temp-queue/${id}`, receipt: id }, 'x');
    client.send('SEND', { destination, transaction: 't' }, 'x');
  }
  client.send('COMMIT', { transaction: 't', receipt: 't' });
  client.send('UNSUBSCRIBE', { id: 0, durable: true });
  return client;
}

const interruptions: Record<string, (node: StompNode) => Promise<unknown>> = {
  'clients close their connections': async () => {},
  'the vhost is deleted': ({ api }) => api.ok('DELETE', '/api/vhosts/%2F'),
  'the permissions are deleted': ({ api }) => api.ok('DELETE', '/api/permissions/%2F/guest'),
  'the exchange is deleted': ({ api }) => api.ok('DELETE', '/api/exchanges/%2F/devices'),
};

async function interrupt(node: StompNode, action: (node: StompNode) => Promise<unknown>): Promise<void> {
  await node.api.ok('PUT', '/api/exchanges/%2F/devices', { type: 'topic' });
  const clients = [];
  for (let i = 0; i < CLIENTS; i++) {
    clients.push(await startClient(node.port));
    await nextTurn();
  }
  await action(node);
  for (const client of clients) {
    client.destroy();
    await nextTurn();
  }
}

for (const [kind, queuesOf] of Object.entries({ late: lateQueues, moved: movedQueues })) {
  const options = () => ({ dataDir: temporaryFolder('stomp-interrupted'), testing: { createQueue: queuesOf(1) } });

  for (const [name, action] of Object.entries(interruptions)) {
    test(`no ${kind} queue and no connection remains if ${name} during requests`, async (t) => {
      const node = await startStompNode(t, options());
      await interrupt(node, action);
      await eventually([], () => node.api.ok('GET', '/api/connections'));
      await eventually([], () => queueNames(node.api, ''));
    });
  }

  test(`no ${kind} queue remains if the node stops during requests`, async (t) => {
    const same = options();
    await interrupt(await startStompNode(t, same), ({ node }) => node.stop());
    const { api } = await startStompNode(t, same);
    await eventually([], () => queueNames(api, ''));
  });
}
