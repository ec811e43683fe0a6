/** Sessions on three real nodes. The tests share the cluster, and the last ones freeze and kill a node. */
import assert from 'node:assert/strict';
import { after, test } from 'node:test';
import { ReasonCode } from '../../../proto/mqtt/errors.ts';
import { control, LocalCluster } from '../../clustered/support/local-cluster.ts';
import { eventually, waitFor } from '../../support/wait-for.ts';
import { ApiClient } from '../management/support/api.ts';
import { RawMqttClient } from './support/client.ts';
import {
  connect5,
  persistent,
  publishAll,
  queueNames,
  receiveTexts,
  subscriberOf,
  willOf,
} from './support/sessions.ts';

const cluster = new LocalCluster({ after });
const start = () => cluster.start('--set', 'mqtt.durable_queue_type=quorum');
const [first, second, third] = await start();
assert.ok(first !== undefined && second !== undefined && third !== undefined);
const [a, b, c] = [first.ports.mqtt, second.ports.mqtt, third.ports.mqtt];

test('after SUBACK, a message that is published on another node arrives', async () => {
  const publisher = await connect5(c);
  for (let round = 0; round < 10; round++) {
    const client = await subscriberOf(round % 2 === 0 ? a : b, `fresh/${round}`, { clientId: 'fresh' });
    await publisher.publish(`fresh/${round}`, 'a');
    assert.deepEqual(await receiveTexts(client, 1), ['a']);
  }
});

test('a session moves between nodes with its unacknowledged messages in order', async () => {
  let client = await subscriberOf(a, 'move', persistent('move'));
  const texts = Array.from({ length: 30 }, (_, i) => String(i));
  await publishAll(b, 'move', ...texts);
  for (const port of [b, c, a, c]) {
    assert.equal(String((await client.next('publish')).payload), '0');
    const old = client;
    client = await connect5(port, persistent('move'));
    assert.equal((await old.next('disconnect')).reasonCode, ReasonCode.sessionTakenOver);
  }
  assert.deepEqual(await receiveTexts(client, texts.length), texts);
});

test('exactly one of several simultaneous connections with the same client id remains', async () => {
  for (let round = 0; round < 20; round++) {
    const clients = await Promise.all([a, b, c, a, b, c].map((port) => RawMqttClient.open(port, 5)));
    await Promise.allSettled(clients.map((client) => client.login(persistent('twin', round % 4 < 2 ? 0 : 60))));
    const open = () => clients.filter((client) => !client.isClosed);
    await waitFor(() => open().length <= 1);
    assert.equal(await open()[0]?.subscribe('twin', 1), 1, `round ${round}`);
  }
});

test('a reconnect on another node cancels a delayed will', async () => {
  const watcher = await subscriberOf(c, 'cancelled');
  (await connect5(a, { ...persistent('roaming'), will: willOf('cancelled', 'first', 600) })).destroy();
  (await connect5(b, { ...persistent('roaming', 0), will: willOf('cancelled', 'second') })).destroy();
  assert.deepEqual(await receiveTexts(watcher, 1), ['second']);
});

test('an operator finds, explains, disconnects and deletes the clients of other nodes', async () => {
  const list = async () =>
    (await control(first, '-s', 'list_mqtt_sessions', '--search', 'far-')).match(/^far-\S+\t\S*\t\w+/gm);
  const clean = await connect5(b, { clientId: 'far-clean' });
  const kept = await subscriberOf(c, 'far', persistent('far-kept'));
  await (await subscriberOf(b, 'far', persistent('far-away'))).disconnect();
  await publishAll(a, 'far', 'command');
  await eventually(['far-away\tguest\toffline', 'far-clean\tguest\tconnected', 'far-kept\tguest\tconnected'], list);
  assert.match(await control(first, 'explain', 'client', 'far-away'), /the client sent DISCONNECT.*holds 1 message/s);
  await control(first, 'close_connection', 'far-clean', 'enough');
  await clean.closed();
  assert.match(await control(first, 'delete_mqtt_sessions', '--search', 'far-'), /^Deleted 2 sessions/);
  await kept.closed();
  assert.deepEqual([await list(), await queueNames(new ApiClient(first.ports.management), 'far-')], [null, []]);
});

test('a frozen node does not block a takeover, and its other clients keep their sessions and wills', async () => {
  const watcher = await subscriberOf(a, 'frozen/will');
  const replaced = await subscriberOf(b, 'frozen/old', { clientId: 'frozen' });
  const patient = await subscriberOf(b, 'frozen/news', { clientId: 'patient', will: willOf('frozen/will', 'will') });
  process.kill(second.pid, 'SIGSTOP');
  let published: Promise<unknown>;
  try {
    const api = new ApiClient(first.ports.management);
    const isDown = (node: { name: string; running: boolean }) => node.name === second.nodeName && !node.running;
    await eventually(true, async () => (await api.ok('GET', '/api/nodes')).some(isDown));
    const { items, silent_nodes: silent } = await api.ok('GET', '/api/mqtt/sessions?client_id=patient');
    assert.deepEqual([items[0].state, silent], ['unknown', [second.nodeName]]);
    const client = await subscriberOf(a, 'frozen/new', { clientId: 'frozen' });
    published = client.publish('frozen/news', 'waited', { qos: 1 });
  } finally {
    process.kill(second.pid, 'SIGCONT');
  }
  await Promise.all([replaced.closed(), published]);
  assert.deepEqual(await receiveTexts(patient, 1), ['waited']);
  await patient.disconnect();
  await publishAll(b, 'frozen/will', 'no will');
  assert.deepEqual(await receiveTexts(watcher, 1), ['no will']);
});

test('the other nodes take over the wills, sessions and shared subscriptions of a killed node', async () => {
  await subscriberOf(c, '$share/g/work', { will: willOf('work', 'will') });
  await subscriberOf(c, '$share/alone/work');
  await connect5(c, persistent('victim'));
  await (await subscriberOf(c, 'work', persistent('survivor'))).disconnect();
  const member = await subscriberOf(a, '$share/g/work');
  process.kill(third.pid, 'SIGKILL');
  assert.deepEqual(await receiveTexts(member, 1), ['will']);
  await eventually([], () => queueNames(new ApiClient(first.ports.management), '$share/alone'));
  await publishAll(a, 'work', 'later');
  const isExplained = async () =>
    /its node '.*' failed or stopped/.test(await control(first, 'explain', 'client', 'victim'));
  await eventually(true, isExplained);
  assert.deepEqual(await receiveTexts(await connect5(b, persistent('survivor')), 2), ['will', 'later']);
});

test('a will is published after the restart if all nodes are killed', async () => {
  await (await subscriberOf(a, 'outage', persistent('witness'))).disconnect();
  await connect5(b, { will: willOf('outage', 'will') });
  for (const { pid } of [first, second]) process.kill(pid, 'SIGKILL');
  await cluster.stop();
  const [restarted] = await start();
  assert.deepEqual(await receiveTexts(await connect5(restarted!.ports.mqtt, persistent('witness')), 1), ['will']);
});
