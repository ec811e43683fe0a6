/** The client library @stomp/stompjs, with each protocol version. */
import assert from 'node:assert/strict';
import { after, type TestContext, test } from 'node:test';
import { Client, type IFrame, type IMessage, type StompConfig, Versions } from '@stomp/stompjs';
import { WebSocket } from 'ws';
import { Inbox } from '../../../support/raw-client/inbox.ts';
import { startStompNode } from '../../../support/stomp/node.ts';
import { WAIT_MS_MAX } from '../../../support/wait-for.ts';

const { webSocketUrl } = await startStompNode({ after });

/** Rejects with the header `message` of an ERROR. */
async function connect(context: TestContext, version: string, config: StompConfig = {}): Promise<Client> {
  const client = new Client({
    stompVersions: new Versions([version]),
    webSocketFactory: () => new WebSocket(webSocketUrl, new Versions([version]).protocolVersions()),
    connectHeaders: { login: 'guest', passcode: 'guest' },
    reconnectDelay: 0,
    ...config,
  });
  context.after(() => client.deactivate({ force: true }));
  await new Promise<IFrame>((resolve, reject) => {
    client.configure({ onConnect: resolve, onStompError: ({ headers }) => reject(new Error(headers['message'])) });
    client.activate();
  });
  return client;
}

function subscribe(client: Client, destination: string, headers = {}): () => Promise<IMessage> {
  const inbox = new Inbox<IMessage>();
  client.subscribe(destination, (message) => inbox.put(message), headers);
  return () => inbox.take('a message', WAIT_MS_MAX);
}

for (const version of ['1.0', '1.1', '1.2']) {
  test(`text, binary bodies and headers arrive unchanged: STOMP ${version}`, async (context) => {
    const client = await connect(context, version, { splitLargeFrames: true });
    assert.equal(client.connectedVersion, version);
    const destination = `/queue/bodies-${version}`;
    const next = subscribe(client, destination);
    const [body, binaryBody] = ['Grüße'.repeat(10_000), Uint8Array.of(0, 0xff, 10)];
    client.publish({ destination, body, headers: { colour: 'grün' } });
    client.publish({ destination, binaryBody });
    const first = await next();
    assert.deepEqual([first.body, first.headers['colour'], (await next()).binaryBody], [body, 'grün', binaryBody]);
  });

  test(`a committed message is delivered until it is acknowledged: STOMP ${version}`, async (context) => {
    const client = await connect(context, version);
    const destination = `/queue/acks-${version}`;
    const next = subscribe(client, destination, { ack: 'client', 'prefetch-count': '1' });
    for (const body of ['abort', 'commit'] as const) {
      const transaction = client.begin();
      client.publish({ destination, body, headers: { transaction: transaction.id } });
      transaction[body]();
    }
    (await next()).nack();
    const again = await next();
    assert.deepEqual([again.body, again.headers['redelivered']], ['commit', 'true']);
    again.ack();
    await new Promise((resolve) => {
      client.watchForReceipt('last', resolve);
      client.publish({ destination, body: 'last', headers: { receipt: 'last' } });
    });
    assert.equal((await next()).body, 'last');
  });
}

test('a header can contain the characters that STOMP 1.2 escapes', async (context) => {
  const client = await connect(context, '1.2');
  const next = subscribe(client, '/topic/escapes');
  client.publish({ destination: '/topic/escapes', headers: { note: 'a:b\nc\\d' } });
  assert.equal((await next()).headers['note'], 'a:b\nc\\d');
});

test('a wrong password is reported to onStompError', async (context) => {
  await assert.rejects(
    connect(context, '1.2', { connectHeaders: { login: 'guest', passcode: 'wrong' } }),
    /Bad CONNECT/,
  );
});
