/** Delayed retries as the clients of each protocol and operators see them. A delay of an hour shows its length. */
import assert from 'node:assert/strict';
import { after, test } from 'node:test';
import { type Channel, connect, type GetMessage } from 'amqplib';
import { answerAsLeader } from '../../node/admin/backup/leader-answers.ts';
import { Watches } from '../../node/admin/backup/watches.ts';
import { pairsOf, typed, type Value } from '../../proto/amqp10/values.ts';
import { list, Peer } from '../plugins/amqp10/wire/peer.ts';
import { ConsumeClient } from '../plugins/http-consume/support/client.ts';
import { fill, peekTexts, transfer } from '../plugins/management/messages/support.ts';
import { RawStompClient } from '../support/stomp/client.ts';
import { startStompNode } from '../support/stomp/node.ts';
import { eventually } from '../support/wait-for.ts';

const HOUR_MS = 3_600_000;

const { node, api, amqpUrl, port: stompPort, parts } = await startStompNode({ after });
const connection = await connect(amqpUrl, { noDelay: true });
connection.on('error', () => {}); // the node stops first
const channel = await connection.createConfirmChannel();
let queueCount = 0;

async function queueWith(type: string, retryType: string, more = {}): Promise<string> {
  const retry = { 'x-delayed-retry-type': retryType, 'x-delayed-retry-min': HOUR_MS };
  const { queue } = await channel.assertQueue(`q${++queueCount}`, {
    arguments: { 'x-queue-type': type, ...retry, ...more },
  });
  await fill(channel, queue, ['a']);
  return queue;
}

function queueOf(name: string) {
  return parts.broker.topology.vhosts.get('/')!.queues.get(name)!.queue;
}

/** Waits until the only message is ready (0), or due in this many hours. */
function isDueIn(hours: number, queue: string): Promise<unknown> {
  return eventually(hours, () => {
    const { ready, work } = queueOf(queue).status();
    if (ready === 1) return 0;
    return work?.nextDelayedAtMs ? Math.round((work.nextDelayedAtMs - Date.now()) / HOUR_MS) : null;
  });
}

const byAmqp091 = (act: (on: Channel, got: GetMessage) => unknown) => async (queue: string) => {
  const on = await connection.createChannel();
  await act(on, (await on.get(queue)) as GetMessage);
};

const byAmqp10 = (state: Value) => async (queue: string) => {
  const peer = await (await Peer.begin(node.ports.amqp!)).receiver(queue);
  peer.credit(0, 1);
  await peer.letters(1);
  peer.send(list('disposition', true, 0, null, true, state));
  return peer;
};

async function byStomp(queue: string): Promise<void> {
  const client = await RawStompClient.connect(stompPort);
  client.send('SUBSCRIBE', { id: 's', destination: `/amq/queue/${queue}`, ack: 'client' });
  const { headers } = await client.next('MESSAGE');
  await client.request('UNSUBSCRIBE', { id: 's' });
  await client.request('NACK', { id: headers['ack']! });
}

async function byHttp(queue: string): Promise<void> {
  const client = new ConsumeClient(api.port, queue);
  await client.nack(true, ...(await client.poll()));
}

async function rejectInTransaction(on: Channel, got: GetMessage): Promise<void> {
  // amqplib has no methods for transactions, so these are the ids of tx.select, tx.commit and their answers.
  const raw = on as unknown as { rpc(method: number, fields: object, answer: number): Promise<unknown> };
  await raw.rpc(5898250, {}, 5898251);
  on.reject(got);
  await raw.rpc(5898260, {}, 5898261);
}

/** Acknowledges an unknown delivery. */
function failChannel(on: Channel, got: GetMessage): Promise<unknown> {
  on.ack({ ...got, fields: { ...got.fields, deliveryTag: 99 } });
  return new Promise((resolve) => on.once('error', resolve));
}

const RETURNS: readonly [name: string, isFailure: boolean, giveBack: (queue: string) => Promise<unknown>][] = [
  ['basic.reject', true, byAmqp091((on, got) => on.reject(got))],
  ['basic.reject in a transaction', true, byAmqp091(rejectInTransaction)],
  ['a channel that fails', true, byAmqp091(failChannel)],
  ['basic.nack', false, byAmqp091((on, got) => on.nack(got))],
  ['basic.recover', false, byAmqp091((on) => on.recover())],
  ['released', false, byAmqp10(list('released'))],
  ['modified', false, byAmqp10(list('modified', false))],
  ['modified with delivery-failed', true, byAmqp10(list('modified', true))],
  ['NACK of STOMP', false, byStomp],
  ['nack of HTTP', false, byHttp],
];

for (const [name, isFailure, giveBack] of RETURNS) {
  test(`${name} is ${isFailure ? 'a failure' : 'a plain return'}`, async () => {
    for (const type of ['classic', 'quorum']) {
      for (const retryType of ['failed', 'returned']) {
        const queue = await queueWith(type, retryType);
        await giveBack(queue);
        await isDueIn(isFailure === (retryType === 'failed') ? 1 : 0, queue);
      }
    }
  });
}

test('x-opt-delivery-time sets the due time, and must be a time', async () => {
  const at = (time: Value) =>
    byAmqp10(list('modified', false, false, typed('map', pairsOf('symbol', { 'x-opt-delivery-time': time }))));
  const timeMs = BigInt(Date.now() + 5 * HOUR_MS);
  for (const [type, retryType, time, hours] of [
    ['classic', 'disabled', typed('timestamp', timeMs), 5],
    ['quorum', 'disabled', typed('long', timeMs), 5],
    ['quorum', 'all', typed('ulong', timeMs), 5],
    ['quorum', 'all', typed('double', Number(timeMs) + 0.5), 5],
    ['quorum', 'all', typed('string', String(timeMs)), 5],
    ['quorum', 'all', typed('long', -1n), 0],
  ] as const) {
    const queue = await queueWith(type, retryType);
    await at(time)(queue);
    await isDueIn(hours, queue);
  }
  const peer = await at(typed('string', 'soon'))(await queueWith('quorum', 'all'));
  assert.match(await peer.error('end'), /^amqp:invalid-field: x-opt-delivery-time is no time: expected Unix/);
});

test('a classic queue with retries shows the count to a consumer, and dead-letters at its limit', async () => {
  await channel.assertQueue('dead');
  const limited = { 'x-delivery-limit': 2, 'x-dead-letter-exchange': '', 'x-dead-letter-routing-key': 'dead' };
  const queue = await queueWith('classic', 'all', { ...limited, 'x-delayed-retry-min': 5 });
  const counts: unknown[] = [];
  await channel.consume(queue, (message) => {
    counts.push(message!.properties.headers?.['x-delivery-count']);
    channel.reject(message!);
  });
  await eventually(['a'], () => peekTexts(api, 'dead'));
  assert.deepEqual(counts, [undefined, 1, 2]);
});

test("an operator's get neither delays nor counts, and peek, backup and move reach a delayed message", async () => {
  const queue = await queueWith('quorum', 'all', { 'x-delivery-limit': 1 });
  for (const [index, ackmode] of ['ack_requeue_true', 'reject_requeue_true', 'ack_requeue_true'].entries()) {
    const [got] = await api.ok('POST', `/api/queues/%2F/${queue}/get`, { count: 1, ackmode, encoding: 'auto' });
    assert.deepEqual([got.payload, got.redelivered, got.properties.headers], ['a', index > 0, {}]);
  }
  await byAmqp091(failChannel)(queue);
  await isDueIn(1, queue);
  assert.equal((await channel.checkQueue(queue)).messageCount, 0);
  assert.deepEqual(await peekTexts(api, queue), ['a']);
  const { id } = queueOf(queue);
  const slice = await answerAsLeader(parts.broker.topology, new Watches(), id, {
    type: 'slice',
    cursors: {},
    until: null,
  });
  const state = await answerAsLeader(parts.broker.topology, new Watches(), id, { type: 'state', backupId: 1 });
  assert.deepEqual([slice?.count, state], [1, { count: 1, transientCount: 0, attempts: 0 }]);
  await channel.assertQueue('target');
  await transfer(api, 'move', queue, { target: { queue: 'target' } });
  assert.deepEqual([await peekTexts(api, 'target'), queueOf(queue).status().work?.delayed], [['a'], 0]);
});

test('a delivery that waited for the prefetch of a channel returns without a delay when its consumer is cancelled', async () => {
  const queue = await queueWith('classic', 'all');
  await fill(channel, queue, ['b']);
  const on = await connection.createChannel();
  await on.prefetch(1, true);
  await on.cancel((await on.consume(queue, () => {})).consumerTag);
  await isDueIn(0, queue);
});
