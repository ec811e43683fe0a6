/** Scheduled messages as the clients of each protocol and operators see them. A delay of an hour shows its length. */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { after, test } from 'node:test';
import { connect } from 'amqplib';
import { connectAsync, type IDisconnectPacket } from 'mqtt';
import rhea from 'rhea';
import { answerAsLeader } from '../../node/admin/backup/leader-answers.ts';
import { Watches } from '../../node/admin/backup/watches.ts';
import { MessageValidator } from '../../node/broker/publishing/message-validator.ts';
import { encodeValues } from '../../proto/amqp10/value-writer.ts';
import { Descriptor, described, pairsOf, typed } from '../../proto/amqp10/values.ts';
import { encodeProperties } from '../../proto/amqp091/properties.ts';
import { Address } from '../../proto/entry/address.ts';
import { data, Peer } from '../plugins/amqp10/wire/peer.ts';
import { fill, peekAll, peekTexts, startWithChannel, transfer } from '../plugins/management/messages/support.ts';
import { eventually } from '../support/wait-for.ts';

const HOUR_MS = 3_600_000;
const { node, api, parts, channel } = await startWithChannel({ after } as Parameters<typeof startWithChannel>[0], {
  mqtt: true,
});
const at = (timeMs: number, messageId = '') => ({
  persistent: true,
  messageId,
  headers: { 'x-opt-delivery-time': timeMs },
});
const queueOf = (name: string) => parts.broker.topology.vhosts.get('/')!.queues.get(name)!.queue;
const dueTimes = async (queue: string) => (await peekAll(api, queue)).map(({ due_at }) => due_at);

test('a consumer gets a scheduled message at its time, from either type of queue', async () => {
  for (const type of ['classic', 'quorum']) {
    const { queue } = await channel.assertQueue(type, { arguments: { 'x-queue-type': type } });
    const timeMs = Date.now() + 200;
    await fill(channel, queue, ['far', 'near'], (index) => at(index === 0 ? timeMs + HOUR_MS : timeMs));
    const body = await new Promise((resolve) => void channel.consume(queue, (got) => resolve(String(got!.content))));
    assert.deepEqual([body, Date.now() >= timeMs], ['near', true]);
    assert.equal((await channel.checkQueue(queue)).messageCount, 0);
    assert.equal((await channel.purgeQueue(queue)).messageCount, 1);
  }
});

test('AMQP 1.0 and the HTTP API set the time to the millisecond', async () => {
  const { queue } = await channel.assertQueue('protocols');
  const timeMs = Math.floor(Date.now() / 1000) * 1000 + HOUR_MS + 123;
  const peer = await (await Peer.begin(node.ports.amqp!)).sender(queue);
  for (const [id, type] of (['timestamp', 'long', 'ulong'] as const).entries()) {
    const pairs = pairsOf('symbol', { 'x-opt-delivery-time': typed(type, BigInt(timeMs)) });
    peer.transfer(
      id,
      Buffer.concat([encodeValues(described(Descriptor['message-annotations'], typed('map', pairs))), data('a')]),
    );
    assert.deepEqual(await peer.outcomes(1), [`${id} accepted`]);
  }
  const published = { routing_key: queue, payload: 'a', payload_encoding: 'string' };
  await api.ok('POST', '/api/exchanges/%2F/amq.default/publish', {
    ...published,
    properties: { headers: at(timeMs).headers },
  });
  assert.deepEqual(await dueTimes(queue), Array(4).fill(timeMs));
});

test('a float or a text of digits schedules a job, and a value that is no time is refused, in each protocol', async (t) => {
  const { queue } = await channel.assertQueue('forms');
  await channel.bindQueue(queue, 'amq.topic', queue);
  const timeMs = Date.now() + HOUR_MS;
  const headersOf = <T>(time: T) => ({ 'x-opt-delivery-time': time });
  const amqp = await connect(`amqp://127.0.0.1:${node.ports.amqp}`);
  t.after(() => amqp.close());
  const byAmqp = async (time: unknown) => {
    const own = await amqp.createChannel();
    const closed = once(own, 'error');
    own.sendToQueue(queue, Buffer.from('a'), { headers: headersOf(time) });
    return own.checkQueue(queue).then(
      () => 'accepted',
      async () => String(await closed),
    );
  };
  assert.deepEqual([await byAmqp(timeMs - 0.5), await byAmqp(String(timeMs))], ['accepted', 'accepted']);
  for (const time of ['tomorrow', new Date(timeMs).toISOString(), '', true, [timeMs]])
    assert.match(await byAmqp(time), /406.*x-opt-delivery-time is no time: expected Unix milliseconds/);

  const peer = await (await Peer.begin(node.ports.amqp!)).sender(queue);
  for (const [id, time] of [typed('double', timeMs - 0.5), typed('string', 'tomorrow')].entries()) {
    const annotations = described(Descriptor['message-annotations'], typed('map', pairsOf('symbol', headersOf(time))));
    peer.transfer(id, Buffer.concat([encodeValues(annotations), data('a')]));
    assert.match((await peer.outcomes(1))[0]!, id === 0 ? /accepted/ : /rejected/);
  }

  const device = await connectAsync(`mqtt://127.0.0.1:${node.ports.mqtt}`, { protocolVersion: 5, reconnectPeriod: 0 });
  t.after(() => device.end(true));
  await device.publishAsync(queue, 'a', { qos: 1, properties: { userProperties: headersOf(String(timeMs)) } });
  const ended = new Promise<IDisconnectPacket>((resolve) => device.once('disconnect', resolve));
  device.publish(queue, 'a', { properties: { userProperties: headersOf('tomorrow') } });
  assert.equal((await ended).reasonCode, 0x83);

  assert.deepEqual(await dueTimes(queue), Array(4).fill(timeMs));
});

test('a forwarded message may have any delivery time, because another broker has accepted it', () => {
  const properties = encodeProperties({ headers: [['x-opt-delivery-time', { t: 'S', v: 'tomorrow' }]] });
  const admit = (origin: 'client' | 'forwarded') =>
    new MessageValidator('ann', [], null, origin).admitParts(new Address('', 'jobs'), properties, Buffer.from('a'));
  assert.equal(String(admit('forwarded').body()), 'a');
  assert.throws(() => admit('client'), /is no time/);
});

test('AMQP 1.0 offers DELAYED_DELIVERY, without which JMS refuses a delivery delay', async (t) => {
  const connection = rhea
    .create_container()
    .connect({ host: '127.0.0.1', port: node.ports.amqp!, username: 'guest', password: 'guest', reconnect: false });
  t.after(() => connection.close());
  await once(connection, 'connection_open');
  assert.ok(connection.offered_capabilities.includes('DELAYED_DELIVERY'));
});

test('a scheduled message is found by its id, is in a backup, keeps its time when it is moved, and is no retry', async () => {
  const timeMs = Date.now() + HOUR_MS;
  for (const name of ['source', 'target']) await channel.assertQueue(name);
  await fill(channel, 'source', ['a', 'b', 'c'], (index) => at(timeMs, `job${index}`));
  assert.deepEqual(await api.ok('POST', '/api/queues/%2F/source/retry-delayed', {}), { released: 0 });
  assert.deepEqual(await peekTexts(api, 'source', 'message_id=job1'), ['b']);
  const question = { type: 'slice', cursors: {}, until: null } as const;
  assert.equal((await answerAsLeader(parts.broker.topology, new Watches(), queueOf('source').id, question))?.count, 3);
  await transfer(api, 'move', 'source', { target: { queue: 'target' } });
  assert.deepEqual([await dueTimes('source'), await dueTimes('target')], [[], Array(3).fill(timeMs)]);
  const { findings } = await api.ok('GET', '/api/explain/queue/%2F/target');
  assert.deepEqual(findings.map(({ severity, code }: Record<string, string>) => `${severity} ${code}`).sort(), [
    'note no-consumers',
    'note scheduled',
    'note totals',
  ]);
});

test('a dead letter waits in its next queue for the remainder', async () => {
  const timeMs = Date.now() + HOUR_MS;
  await channel.assertQueue('dead');
  await channel.assertQueue('short', { maxLength: 1, deadLetterExchange: '', deadLetterRoutingKey: 'dead' });
  await fill(channel, 'short', ['later', 'sooner'], (index) => at(timeMs - index));
  await eventually([timeMs - 1], () => dueTimes('dead'));
  assert.deepEqual(await peekTexts(api, 'short'), ['later']);
});
