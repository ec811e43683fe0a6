/**
 * A node that is dead or paused harms no client of the other nodes, neither during its absence nor at its return. The
 * tests share three real nodes with default settings, and the last one kills a node.
 */
import assert from 'node:assert/strict';
import { after, test } from 'node:test';
import { connectAsync } from 'mqtt';
import { clientOf, control, LocalCluster, publish } from '../../../clustered/support/local-cluster.ts';
import { eventually, waitFor } from '../../../support/wait-for.ts';
import { ApiClient } from '../../management/support/api.ts';
import { RawMqttClient } from '../support/client.ts';
import { connect5, persistent, publishAll, receiveTexts, subscriberOf, willOf } from '../support/sessions.ts';

const cluster = new LocalCluster({ after });
const [first, second, third] = await cluster.start();
assert.ok(first !== undefined && second !== undefined && third !== undefined);
const [a, b, c] = [first.ports.mqtt, second.ports.mqtt, third.ports.mqtt];
const api = new ApiClient(first.ports.management);
const ONE_COPY = '{"ha-mode":"exactly","ha-params":1}';

const queueOf = (name: string) => api.ok('GET', `/api/queues/%2F/${name}`);
const mirrorCount = async (name: string) => (await queueOf(name)).synchronised_slave_nodes?.length ?? 0;

/** Pauses the second node while `work` runs. Resolves when the node has caught up again. */
async function whilePaused<T>(work: () => Promise<T>): Promise<T> {
  process.kill(second!.pid, 'SIGSTOP');
  const result = await work().finally(() => process.kill(second!.pid, 'SIGCONT'));
  await eventually(true, () =>
    subscriberOf(b, 'probe', persistent('probe'))
      .then((client) => client.disconnect())
      .then(
        () => true,
        () => false,
      ),
  );
  return result;
}

test('a node that returns from a pause publishes no wills, and ignores the CONNECT of a client that has left', async () => {
  const ids = Array.from({ length: 10 }, (_, i) => `device${i}`);
  const deviceOf = (id: string) => ({ ...persistent(id), will: { ...willOf(`state/${id}`, 'offline'), retain: true } });
  await publishAll(a, 'state', 'first');
  const watcher = await subscriberOf(a, 'state/#');
  const old = await Promise.all(ids.map((id) => connect5(b, deviceOf(id))));
  const devices = await whilePaused(async () => {
    for (const client of old) client.destroy();
    const impatient = await RawMqttClient.open(b, 5);
    impatient.send({
      cmd: 'connect',
      protocolId: 'MQTT',
      protocolVersion: 5,
      ...deviceOf('device0'),
      clientId: 'device0',
    });
    impatient.socket.end();
    const moved = await Promise.all(ids.map((id) => connect5(c, deviceOf(id))));
    assert.deepEqual(await receiveTexts(watcher, ids.length), Array(ids.length).fill('offline'));
    for (const [i, client] of moved.entries())
      await client.publish(`state/${ids[i]}`, 'online', { qos: 1, retain: true });
    return moved;
  });
  await publishAll(b, 'state/end', 'end');
  assert.deepEqual(await receiveTexts(watcher, ids.length + 1), [...Array(ids.length).fill('online'), 'end']);
  for (const device of devices) await device.ping();
});

test('a leader that returns from a pause does not delete a queue as expired that has a consumer by then', async (t) => {
  const onSecond = (await clientOf(t, second)).channel;
  const { channel } = await clientOf(t, first);
  const expiring = { 'x-queue-type': 'quorum', 'x-expires': 8000 };
  await onSecond.assertQueue('used', { arguments: expiring });
  await publish(onSecond, 'used', ['kept']);
  await whilePaused(async () => {
    await channel.consume('used', () => {});
    // The expiry of this queue shows that the time has also passed for the paused leader.
    await channel.assertQueue('timer', { arguments: expiring });
    await eventually(false, async () =>
      (await api.ok('GET', '/api/queues')).some(({ name }: { name: string }) => name === 'timer'),
    );
  });
  assert.equal((await channel.checkQueue('used')).consumerCount, 1);
  await assert.doesNotReject(channel.deleteQueue('used', { ifEmpty: true }));
});

test('sessions on a dead node', async (t) => {
  await control(first, 'set_policy', 'single', '^mqtt-subscription-(single|old)', ONE_COPY);
  for (const [id, filter, qos] of [
    ['default', 'plant/#', 1],
    ['old', 'plant/#', 1],
    ['single0', 'plant/#', 0],
    ['single1', 'lab/#', 1],
  ] as const) {
    const client = await connect5(c, persistent(id));
    await client.subscribe(filter, qos);
    await client.disconnect();
  }
  await publishAll(a, 'plant/1', 'before');
  assert.equal(await mirrorCount('mqtt-subscription-oldqos1'), 0);
  await control(first, 'set_policy', 'single', '^mqtt-subscription-single', ONE_COPY);
  await eventually(2, () => mirrorCount('mqtt-subscription-oldqos1'));
  const healthy = await subscriberOf(b, '+/1');
  const publisher = await connectAsync(`mqtt://127.0.0.1:${a}`, { protocolVersion: 4, reconnectPeriod: 50 });
  t.after(() => publisher.endAsync(true));
  let closes = 0;
  publisher.on('close', () => closes++);
  process.kill(third.pid, 'SIGKILL');

  await t.test('a publisher continues, and new and existing sessions resume elsewhere with all messages', async () => {
    await publisher.publishAsync('plant/1', 'after', { qos: 1 });
    assert.deepEqual(await receiveTexts(healthy, 1), ['after']);
    for (const id of ['default', 'old']) {
      assert.deepEqual(await receiveTexts(await connect5(b, persistent(id)), 2), ['before', 'after']);
    }
  });

  await t.test('explain names a session with one copy', async () => {
    const { findings } = await api.ok('GET', '/api/explain/cluster');
    assert.match(JSON.stringify(findings), /The session of MQTT client 'single1' has its only copy on/);
  });

  await t.test('a publish of MQTT 3.1.1 waits for a session with one copy, and is not repeated', async () => {
    // This refusal shows that the node has ended. Until then, a message with QoS 0 would wait for it too.
    const probe = await connect5(a);
    assert.equal(await probe.publish('lab/probe', 'refused', { qos: 1 }), 0x97);
    let isAcknowledged = false;
    publisher.publish('lab/1', 'held', { qos: 1 }, () => (isAcknowledged = true));
    publisher.publish('lab/1', 'next', { qos: 0 });
    assert.deepEqual((await receiveTexts(healthy, 2)).sort(), ['held', 'next']);
    assert.equal(isAcknowledged, false);
    cluster.startEnded();
    await waitFor(() => isAcknowledged);
    await publisher.publishAsync('lab/1', 'last', { qos: 1 });
    assert.deepEqual(await receiveTexts(healthy, 1), ['last']);
    assert.deepEqual(await receiveTexts(await connect5(a, persistent('single1')), 2), ['held', 'last']);
    assert.equal(closes, 0);
  });
});
