/** SUBSCRIBE and UNSUBSCRIBE on one node. To show that a message does not arrive, a test receives a later one first. */
import assert from 'node:assert/strict';
import { after, test } from 'node:test';
import { SHARED_SUBSCRIPTIONS_MAX, SUBSCRIPTIONS_MAX } from '../../../node/plugins/mqtt/session/subscriber.ts';
import { ReasonCode } from '../../../proto/mqtt/errors.ts';
import { eventually } from '../../support/wait-for.ts';
import { startMqttNode } from './support/node.ts';
import {
  connect5,
  persistent,
  publishAll,
  queueNames,
  receiveTexts,
  subscriberOf,
  userWith,
} from './support/sessions.ts';

const { port, api } = await startMqttNode({ after });

test('overlapping subscriptions give one delivery with the highest QoS and all identifiers', async () => {
  const client = await connect5(port);
  for (const [filter, qos] of [
    ['o/#', 0],
    ['o/+', 1],
    ['o/a', 2],
  ] as const) {
    await client.subscribe(filter, qos, { properties: { subscriptionIdentifier: qos + 10 } });
  }
  for (const [topic, qos, identifiers] of [
    ['o/a', 2, [10, 11, 12]],
    ['o/b', 1, [10, 11]],
    ['o', 0, [10]],
  ] as const) {
    await client.publish(topic, '', { qos: 2 });
    const got = await client.receive();
    assert.deepEqual(
      [got.topic, got.qos, [got.properties?.subscriptionIdentifier].flat().sort()],
      [topic, qos, identifiers],
    );
  }
});

test('no message is lost or repeated while a subscription changes its QoS', async () => {
  const client = await subscriberOf(port, 'swap');
  const texts = Array.from({ length: 300 }, (_, i) => String(i));
  const received = receiveTexts(client, texts.length);
  let isPublishing = true;
  const published = publishAll(port, 'swap', ...texts).finally(() => (isPublishing = false));
  while (isPublishing) for (const qos of [0, 1] as const) assert.equal(await client.subscribe('swap', qos), qos);
  await published;
  assert.deepEqual((await received).sort(), texts.sort());
});

test('UNSUBSCRIBE ends only the subscription with the same filter', async () => {
  const client = await subscriberOf(port, 'u/+');
  await client.subscribe('u/kept', 1);
  assert.deepEqual([await client.unsubscribe('u/+'), await client.unsubscribe('u/+')], [0, 0x11]);
  await publishAll(port, 'u/other', 'a');
  await publishAll(port, 'u/kept', 'b');
  assert.deepEqual(await receiveTexts(client, 1), ['b']);
});

test('# with No Local matches neither own messages nor topics that begin with $', async () => {
  const client = await connect5(port);
  await client.subscribe('#', 1, { nl: true });
  await client.publish('n', 'own', { qos: 1 });
  await publishAll(port, '$n', 'hidden');
  await publishAll(port, 'n', 'other');
  assert.deepEqual(await receiveTexts(client, 1), ['other']);
  await client.disconnect();
});

test('a client gets the messages of another exchange to which its queue is bound', async () => {
  const client = await connect5(port, { clientId: 'device' });
  await client.subscribe('device', 0);
  await api.ok('POST', '/api/bindings/%2F/e/amq.fanout/q/mqtt-subscription-deviceqos0', {});
  const message = { routing_key: 'alert.fire', payload: 'a', payload_encoding: 'string', properties: {} };
  await api.ok('POST', '/api/exchanges/%2F/amq.fanout/publish', message);
  assert.equal((await client.receive()).topic, 'alert/fire');
});

test('a refused subscription creates no queue', async () => {
  const client = await connect5(port, { ...(await userWith(api, 'own', '^{client_id}\\.')), clientId: 'me' });
  assert.equal(await client.subscribe('you/a'), ReasonCode.notAuthorized);
  assert.equal(await client.subscribe('$share/me/you/a'), ReasonCode.notAuthorized);
  assert.equal(await client.subscribe(`me/${'x'.repeat(300)}`), ReasonCode.topicFilterInvalid);
  assert.deepEqual([await queueNames(api, 'me'), await queueNames(api, '$share/me')], [[], []]);
  assert.equal(await client.subscribe('me/a'), 0);
});

test('members of all versions share messages, and the queue ends with the last session', async () => {
  const filter = '$share/g/jobs';
  const old = await subscriberOf(port, filter, { protocolVersion: 3, clientId: 'v3' });
  const kept = await subscriberOf(port, filter, persistent('member'));
  await publishAll(port, 'jobs', 'a', 'b');
  assert.deepEqual([...(await receiveTexts(old, 1)), ...(await receiveTexts(kept, 1))].sort(), ['a', 'b']);
  await old.unsubscribe(filter);
  await kept.disconnect();
  await publishAll(port, 'jobs', 'c');
  const resumed = await connect5(port, persistent('member', 0));
  assert.deepEqual(await receiveTexts(resumed, 1), ['c']);
  await resumed.disconnect();
  await eventually([], () => queueNames(api, filter));
});

test('a client can join a shared subscription while its last member leaves', async () => {
  const filter = `$share/race/${'x'.repeat(250)}`;
  let [leaving, joining] = [await subscriberOf(port, filter), await connect5(port)];
  for (let round = 0; round < 10; round++) {
    assert.deepEqual(await Promise.all([joining.subscribe(filter, 1), leaving.unsubscribe(filter)]), [1, 0]);
    await publishAll(port, 'x'.repeat(250), `${round}`);
    assert.deepEqual(await receiveTexts(joining, 1), [`${round}`]);
    await joining.ping();
    [leaving, joining] = [joining, leaving];
  }
});

for (const [prefix, max] of [
  ['', SUBSCRIPTIONS_MAX],
  ['$share/many/', SHARED_SUBSCRIPTIONS_MAX],
] as const) {
  test(`a session can have and resume ${max} subscriptions to ${prefix}many/N, and no more`, async () => {
    const client = await connect5(port, persistent(`many${max}`));
    const subscriptions = Array.from({ length: max }, (_, i) => ({ topic: `${prefix}many/${i}`, qos: 1 as const }));
    client.send({ cmd: 'subscribe', messageId: 999, subscriptions });
    assert.deepEqual((await client.next('suback')).granted, Array(max).fill(1));
    const resumed = await connect5(port, persistent(`many${max}`, 0));
    assert.equal(await resumed.subscribe(`${prefix}many/more`), ReasonCode.quotaExceeded);
    await publishAll(port, `many/${max - 1}`, 'a');
    assert.deepEqual(await receiveTexts(resumed, 1), ['a']);
    await resumed.disconnect();
  });
}
