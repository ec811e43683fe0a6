/** Message groups with the keys, settles and drains of each protocol. */
import assert from 'node:assert/strict';
import { after, test } from 'node:test';
import rhea from 'rhea';
import { composite } from '../../../../proto/amqp10/composites.ts';
import { Descriptor, described } from '../../../../proto/amqp10/values.ts';
import { RawStompClient } from '../../../support/stomp/client.ts';
import { startStompNode } from '../../../support/stomp/node.ts';
import { NEEDS_STOMP } from '../../../support/stomp/presence.ts';
import { Peer, startWireNode } from '../wire/peer.ts';

const { port, channel, queueOf } = await startWireNode({ after });

const KEYS = {
  'group-id': (key: string) => ({ group_id: key }),
  'header:tenant': (key: string) => ({ application_properties: { tenant: key } }),
  'correlation-id': (key: string) => ({ correlation_id: key.repeat(300) }),
};

for (const [by, fieldsOf] of Object.entries(KEYS)) {
  test(`AMQP 1.0 by ${by}: a drain ends at blocked messages, and gets the successor of an accepted one`, async () => {
    const queue = await queueOf([], { 'x-message-group-by': by });
    const peer = await (await (await Peer.begin(port)).sender(queue)).receiver(queue);
    for (const [id, letter] of [...'aAb'].entries()) {
      const body = rhea.message.data_section(Buffer.from(letter));
      peer.transfer(id, rhea.message.encode({ durable: true, body, ...fieldsOf(letter.toLowerCase()) }));
    }
    await peer.outcomes(3);
    peer.credit(0, 5, { drain: true });
    assert.equal(await peer.letters(2), 'ab');
    assert.deepEqual(await peer.linkState(), [5, 0, 1, true]);
    const state = described(Descriptor.accepted, { type: 'list', value: [] });
    peer.send(composite('disposition', { isReceiver: true, first: 0, settled: true, state }));
    peer.credit(5, 5, { drain: true });
    assert.equal(await peer.letters(1), 'A');
  });
}

test('AMQP 0-9-1: basic.get follows the acknowledgements of a quorum queue', async () => {
  await channel.assertQueue('jobs', { arguments: { 'x-queue-type': 'quorum', 'x-message-group-by': 'header:id' } });
  for (const body of ['1', '2']) channel.sendToQueue('jobs', Buffer.from(body), { headers: { id: 7 } });
  await channel.waitForConfirms();
  for (const [body, settle] of [
    ['1', 'nack'],
    ['1', 'ack'],
    ['2', 'ack'],
  ] as const) {
    const got = await channel.get('jobs');
    assert.ok(got !== false);
    assert.deepEqual([got.content.toString(), await channel.get('jobs')], [body, false]);
    channel[settle](got);
  }
});

test('STOMP: a header is the key, and ACK frees its slot', NEEDS_STOMP, async (context) => {
  const { api, port: stompPort } = await startStompNode(context);
  await api.ok('PUT', '/api/policies/%2F/p', { pattern: '', definition: { 'message-group-by': 'header:tenant' } });
  const client = await RawStompClient.connect(stompPort);
  const queue = { destination: '/queue/jobs' };
  await client.request('SUBSCRIBE', { ...queue, id: 0, ack: 'client-individual' });
  for (const body of ['a1', 'a2', 'b1']) client.send('SEND', { ...queue, tenant: body[0]! }, body);
  const first = await client.next('MESSAGE');
  assert.deepEqual(await client.bodies(1), ['b1']);
  client.send('ACK', { id: first.headers['ack']! });
  assert.deepEqual(await client.bodies(1), ['a2']);
});
