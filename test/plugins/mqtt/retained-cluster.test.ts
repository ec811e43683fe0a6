/** Retained messages in real processes that are killed: a cluster, and a single node that grows into one. */
import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { control, LocalCluster, PATIENT_CLUSTER } from '../../clustered/support/local-cluster.ts';
import { freePort } from '../../support/broker/ports.ts';
import { WarrenProcess } from '../../support/broker/warren-process.ts';
import { temporaryFolder } from '../../support/temporary-folder.ts';
import { eventually } from '../../support/wait-for.ts';
import { RawMqttClient } from './support/client.ts';
import { firstRetained, RETAIN, retain, retainMany } from './support/retained.ts';

const COOKIE = 'the cookie of this test';
const LARGE = randomBytes(3_000_000).toString('hex');

test('all nodes have the same retained messages, also after their leader is killed', async (t) => {
  const cluster = new LocalCluster(t);
  const nodes = await cluster.start();
  const [leader, second, third] = nodes;
  assert.ok(leader && second && third);
  for (const { nodeName, ports } of nodes) {
    await retain(await RawMqttClient.connect(ports.mqtt), { last: nodeName });
    for (const other of nodes) assert.deepEqual(await firstRetained(other.ports.mqtt, '#', 1), { last: nodeName });
  }
  const metrics = await fetch(`http://127.0.0.1:${leader.ports.prometheus}/metrics`);
  assert.match(await metrics.text(), /^warren_mqtt_retained_messages 1$/m);

  const publisher = await RawMqttClient.connect(second.ports.mqtt);
  const topics = await retainMany(publisher, 'many', 1000, 'old');
  await Promise.all(topics.map((topic) => publisher.publish(topic, 'new', RETAIN)));
  const reader = await RawMqttClient.connect(third.ports.mqtt);
  await reader.subscribe('many/#', 1);
  await retain(publisher, { deleted: 'x', large: LARGE });
  await retain(publisher, { deleted: '' });

  process.kill(leader.pid, 'SIGKILL');
  const duringFailover = retain(publisher, { last: 'failover' });
  for (const expected of topics) {
    const { topic, payload } = await reader.receive();
    assert.deepEqual([topic, String(payload)], [expected, 'new']);
  }
  await duringFailover;
  for (const { ports } of [second, third]) {
    assert.deepEqual(await firstRetained(ports.mqtt, '+', 2), { large: LARGE, last: 'failover' });
  }
  assert.equal(await control(second, 'clear_retained_messages', 'many/+'), 'Deleted messages: 1000\n');
  await assert.rejects(control(second, 'list_retained_messages', '-p', 'missing'), /'missing' does not exist/);

  await cluster.stop();
  const [restarted] = await cluster.start();
  assert.equal(
    await control(restarted!, 'list_retained_messages'),
    `topic\tpayload_bytes\texpires_at\nlarge\t${LARGE.length}\t\nlast\t8\t\n`,
  );
});

test('while a topic changes all the time, no new subscriber on any node gets an older value after a newer one', async (t) => {
  const nodes = await new LocalCluster(t).start(...PATIENT_CLUSTER);
  await retain(await RawMqttClient.connect(nodes[0]!.ports.mqtt), { state: '0' });
  const publisher = await RawMqttClient.connect(nodes[1]!.ports.mqtt);
  let last = 0;
  let isPublishing = true;
  const lanes = Array.from({ length: 8 }, async () => {
    while (isPublishing) await publisher.publish('state', String(++last), RETAIN);
  });
  try {
    for (let i = 0; i < 12; i++) {
      const client = await RawMqttClient.connect(nodes[i % 3]!.ports.mqtt, { clientId: `c${i}`, clean: i % 4 < 2 });
      await client.subscribe('state', i % 2 === 0 ? 0 : 1);
      const values: number[] = [];
      while (values.length < 100) values.push(Number((await client.receive()).payload));
      assert.deepEqual(
        values,
        values.toSorted((a, b) => a - b),
      );
      await client.unsubscribe('state');
      await client.disconnect();
    }
  } finally {
    isPublishing = false;
    await Promise.all(lanes);
  }
});

test('the retained messages of a single node survive kill -9, and get a replica on a node that joins', async (t) => {
  const folder = temporaryFolder('retained');
  const cookieFile = join(folder, 'cookie');
  writeFileSync(cookieFile, COOKIE, { mode: 0o600 });
  const start = async (name: string, settings: Readonly<Record<string, string>>): Promise<WarrenProcess> => {
    const warren = await WarrenProcess.start({
      dataDir: join(folder, name),
      settings: { 'warren.node_name': `${name}@localhost`, ...settings },
      environment: { RABBITMQ_ERLANG_COOKIE: COOKIE },
    });
    t.after(() => warren.kill());
    return warren;
  };
  const mqtt = { 'mqtt.listeners.tcp.default': '127.0.0.1:0' };
  const alone = await start('a', mqtt);
  const publisher = await RawMqttClient.connect(alone.ready.ports.mqtt);
  await retain(publisher, { deleted: 'x', large: 'old', last: 'old' });
  await retain(publisher, { large: LARGE, last: 'new', deleted: '' });
  await alone.kill();

  const clusterPort = await freePort();
  const a = { ...(await start('a', { ...mqtt, 'cluster.port': String(clusterPort) })).ready, cookieFile };
  assert.deepEqual(await firstRetained(a.ports.mqtt, '#', 2), { large: LARGE, last: 'new' });

  // This node has no MQTT listener, and becomes the leader.
  const b = { ...(await start('b', { 'cluster.port': String(await freePort()) })).ready, cookieFile };
  for (const words of [['stop_app'], ['join_cluster', `a@localhost:${clusterPort}`], ['start_app']])
    await control(b, ...words);
  await eventually(true, async () =>
    /b@localhost.*follower/.test(await control(a, 'quorum_status', 'amq.warren.mqtt-retained')),
  );
  await control(a, 'delete_member', 'amq.warren.mqtt-retained', 'a@localhost');
  await retain(await RawMqttClient.connect(a.ports.mqtt), { next: 'x' });
  assert.deepEqual(await firstRetained(a.ports.mqtt, '#', 3), { large: LARGE, last: 'new', next: 'x' });
});
