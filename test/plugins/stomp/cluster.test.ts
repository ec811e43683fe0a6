/** STOMP clients on three real nodes, using a queue that another node leads. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { LocalCluster } from '../../clustered/support/local-cluster.ts';
import { frameBytes, RawStompClient } from '../../support/stomp/client.ts';
import { eventually } from '../../support/wait-for.ts';
import { ApiClient } from '../management/support/api.ts';

const numbers = (count: number) => Array.from({ length: count }, (_, i) => `${i}`);

test('STOMP clients of a cluster', async (context) => {
  const [first, second, third] = await new LocalCluster(context).start();
  assert.ok(first !== undefined && second !== undefined && third !== undefined);
  const atLeader = await RawStompClient.connect(first.ports.stomp);

  await context.test('UNSUBSCRIBE with ack:auto loses no message that is on its way', async () => {
    const destination = '/queue/in-transit';
    const expected = numbers(20_000);
    atLeader.socket.write(Buffer.concat(expected.map((body) => frameBytes('SEND', { destination }, body))));
    await atLeader.request('SEND', { destination: '/topic/none' });
    const client = await RawStompClient.connect(second.ports.stomp);
    const received: string[] = [];
    for (let id = 0; received.length < expected.length; id++) {
      client.send('SUBSCRIBE', { destination, id });
      received.push(...(await client.bodies(1)));
      await client.request('UNSUBSCRIBE', { id });
      received.push(...(await client.bodies(client.unread.length)));
    }
    assert.deepEqual(received, expected);
  });

  await context.test('clients stay connected and lose nothing when the leader is killed', async () => {
    const queue = { destination: '/queue/replicated', 'x-queue-type': 'quorum' };
    await atLeader.request('SEND', { ...queue, persistent: true }, 'first');
    const api = new ApiClient(second.ports.management);
    const column = async (name: string) => (await api.request('GET', '/api/queues/%2F/replicated')).json[name];
    await eventually(first.nodeName, () => column('leader'));
    await eventually(3, async () => (await column('online')).length);
    const subscriber = await RawStompClient.connect(second.ports.stomp);
    await subscriber.request('SUBSCRIBE', { ...queue, id: 0, ack: 'client-individual', 'prefetch-count': 10 });
    const publisher = await RawStompClient.connect(third.ports.stomp);
    const sent = numbers(300);
    for (const body of sent) publisher.send('SEND', { ...queue, persistent: true, receipt: body }, body);
    await publisher.next('RECEIPT');
    process.kill(first.pid, 'SIGKILL');
    await publisher.request('DISCONNECT');

    const seen = new Set<string>();
    while (seen.size < sent.length + 1) {
      const { headers, body } = await subscriber.next('MESSAGE');
      assert.ok(!seen.has(String(body)) || headers['redelivered'] === 'true');
      seen.add(String(body));
      subscriber.send('ACK', { id: headers['ack']! });
    }
    assert.deepEqual([...seen], ['first', ...sent]);
  });
});
