/** A migration from a cluster: Warren finds its nodes, fails over between them, and asks each one. */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { createServer } from 'node:http';
import { connect, createServer as createTcpServer } from 'node:net';
import { type TestContext, test } from 'node:test';
import amqp from 'amqplib';
import mqtt from 'mqtt';
import type { StartNodeOptions } from '../../../node/index.ts';
import { addressesOf, Failover } from '../../../node/plugins/migration/failover.ts';
import { isOfCluster } from '../../../node/plugins/migration/nodes.ts';
import { stored, storing } from '../../../node/plugins/migration/plan.ts';
import { startStompNode } from '../../support/stomp/node.ts';
import { eventually } from '../../support/wait-for.ts';
import { startApiNode } from '../management/support/api.ts';
import { listen, startOldCluster } from './old-cluster.ts';

const STEP = '/api/operations/migration_step';

async function migration(t: TestContext, options: StartNodeOptions = {}) {
  const warren = await startStompNode(t, { mqtt: true, ...options });
  const old = await startOldCluster(t, 'old', options);
  await old.api.ok('PUT', '/api/queues/%2F/jobs', { durable: true });
  const step = (name: string, url = '') => warren.api.ok('POST', STEP, { step: name, url });
  const publish = async (): Promise<void> => {
    const connection = await amqp.connect(warren.amqpUrl);
    const channel = await connection.createConfirmChannel();
    channel.sendToQueue('jobs', Buffer.from('job'));
    await channel.waitForConfirms();
    await connection.close();
  };
  /** Repeats `finish` until it has ended, or has printed a text. */
  const finish = async (text = /"ended"/): Promise<string> => {
    let ending = '';
    for (let count = 0; count < 20 && !text.test(ending) && !ending.includes('"ended"'); count++) {
      ending = JSON.stringify(await step('finish'));
    }
    assert.match(ending, text);
    return JSON.parse(ending).state;
  };
  return { warren, old, nodes: old.nodes, step, publish, finish };
}

const unreached = ({ findings }: { findings: { text: string; names: string[] }[] }) =>
  findings.find(({ text }) => text.includes('does not reach these nodes'))?.names ?? [];

test('other nodes get the credentials and options of the named URL, and never replace TLS with plain text', () => {
  const nodes = [
    { name: 'a', amqp: 'amqps://a:1' },
    { name: 'b', amqp: 'amqp://b:1' },
    { name: 'c', amqp: 'amqps://[::1]:2' },
    { name: 'd' },
  ];
  assert.deepEqual(addressesOf('amqps://u:$&p@a:1?cacertfile=/ca', 'amqp', nodes), [
    { node: 'a', url: 'amqps://u:$&p@a:1?cacertfile=/ca' },
    { node: 'c', url: 'amqps://u:$&p@[::1]:2?cacertfile=/ca' },
  ]);
  assert.deepEqual(addressesOf('amqp://u:p@old', 'amqp'), [{ node: 'amqp://old', url: 'amqp://u:p@old' }]);
});

test('a node of a cluster without a name announces its own name', () => {
  const cases = [
    // The nodes, the name that the first one reports, the name in a greeting from 10.0.0.2.
    [['rabbit@a', 'rabbit@b'], 'prod', 'prod', true],
    [['rabbit@a', 'rabbit@b'], 'prod', 'rabbit@b', false],
    [['rabbit@a', 'rabbit@b'], 'rabbit@a.example', 'rabbit@b.example', true],
    [['rabbit@a', 'rabbit@b'], 'rabbit@a.example', 'rabbit@c.example', false],
    [['rabbit@mq-0.nodes', 'rabbit@mq-1.nodes'], 'rabbit@mq-0', 'rabbit@mq-1', true],
    [['one@localhost', 'two@localhost'], 'one@laptop', 'two@laptop', true],
    [['one@localhost', 'two@localhost'], 'one@laptop', 'two@server', false],
    [['one@localhost', 'two@localhost'], 'one@laptop', 'three@laptop', false],
    [['rabbit@10.0.0.1', 'rabbit@10.0.0.2'], 'rabbit@a', 'rabbit@b', true],
    [['rabbit@10.0.0.1', 'rabbit@10.0.0.3'], 'rabbit@a', 'rabbit@b', false],
  ] as const;
  for (const [nodes, name, clusterName, isMember] of cases) {
    const listeners = nodes.map((node) => ({ node, protocol: 'amqp', ip_address: '::', port: 5672 }));
    const overview = { node: nodes[0], cluster_name: name, listeners };
    assert.equal(isOfCluster({ clusterName, address: '10.0.0.2' }, overview), isMember, `${nodes}: ${clusterName}`);
  }
});

test('only the first request waits for a silent node, and a refusal is an answer', async () => {
  const failover = new Failover(1);
  const log: string[] = [];
  const ask = (answers: Record<string, 'silent' | 'fault' | 'refusal'>) =>
    failover.first(
      ['a', 'b', 'c'].map((url) => ({ node: url, url })),
      {
        async run(url, signal) {
          log.push(url);
          if (answers[url] === undefined) return url;
          if (answers[url] === 'silent') await once(signal, 'abort').then(() => log.push(`${url} ended`));
          throw new Error(`${answers[url]} of ${url}`);
        },
        isNodeFault: (error) => String(error).includes('fault'),
      },
    );
  assert.deepEqual([await ask({ a: 'silent' }), await ask({ a: 'silent' })], ['b', 'b']);
  assert.deepEqual(log.splice(0).sort(), ['a', 'a ended', 'b', 'b']);
  await assert.rejects(ask({ b: 'refusal' }), /refusal of b/);
  assert.deepEqual(log.splice(0), ['b']);
  assert.equal(await ask({ b: 'fault', c: 'fault' }), 'a');
  await assert.rejects(ask({ a: 'fault', b: 'fault', c: 'fault' }), /fault of a/);
  // A request that no node answers does not change the order.
  assert.equal(await ask({ a: 'fault', b: 'fault' }), 'c');
  await assert.rejects(ask({ a: 'fault', b: 'fault', c: 'fault' }));
  assert.equal(await ask({}), 'c');
});

for (const state of ['dead', 'frozen'] as const) {
  test(`clients, status and finish continue when the node of the URL is ${state}`, async (t) => {
    const { warren, nodes, step, publish, finish } = await migration(t);
    assert.deepEqual(unreached(await step('start', nodes[0]!.url)), []);
    await publish();
    Object.assign(nodes[0]!, { state, isListedAsRunning: false, connections: 0 });
    await publish();
    await (await mqtt.connectAsync(`mqtt://guest:guest@127.0.0.1:${warren.node.ports.mqtt}`)).endAsync();
    assert.equal((await warren.api.ok('GET', '/api/migration')).source_error, null);
    assert.equal(nodes[0]!.connections, 1);
    await finish();
    assert.equal((await warren.api.ok('GET', '/api/queues/%2F/jobs')).messages, 2);
  });
}

test('start accepts another node of the cluster, also after the end, and refuses another cluster', async (t) => {
  const { warren, nodes, step, publish, finish } = await migration(t);
  await step('start', nodes[0]!.url);
  const other = await startOldCluster(t, 'other');
  const { text } = await warren.api.request('POST', STEP, { step: 'start', url: other.nodes[0]!.url });
  assert.match(text, /is running: finish or abort it first/);
  Object.assign(nodes[0]!, { state: 'dead', isListedAsRunning: false });
  assert.deepEqual(unreached(await step('start', nodes[1]!.url)), ['old1@127.0.0.1 (down)']);
  // The address of the node that was down is still known.
  nodes[0]!.state = 'running';
  nodes[0]!.isListedAsRunning = true;
  nodes[1]!.state = nodes[2]!.state = 'dead';
  await publish();
  await finish();
  nodes[2]!.state = 'running';
  assert.match(JSON.stringify(await step('start', nodes[2]!.url)), /Warren is already in charge/);
});

test('a reported address that leads to another cluster gets no password, and check names its node', async (t) => {
  const { nodes, step } = await migration(t);
  const stranger = await startApiNode(t, { config: { cluster_name: 'stranger' } });
  let requests = 0;
  const http = await listen(
    t,
    createServer((_request, response) => response.end(String(++requests))),
  );
  Object.assign(nodes[1]!.ports, { http, amqp: stranger.node.ports.amqp });
  // A port that answers as another node is not this node's.
  nodes[2]!.ports.http = nodes[0]!.ports.http;
  assert.deepEqual(unreached(await step('check', nodes[0]!.url)), [
    'old2@127.0.0.1 (management, AMQP, MQTT)',
    'old3@127.0.0.1 (management)',
  ]);
  assert.equal(requests, 0);
});

test('finish waits for the delayed messages of every node, and for a node that cannot count them', async (t) => {
  const { old, nodes, step, finish } = await migration(t, { plugins: ['rabbitmq_delayed_message_exchange'] });
  const delayed = { type: 'x-delayed-message', arguments: { 'x-delayed-type': 'direct' } };
  await old.api.ok('PUT', '/api/exchanges/%2F/later', delayed);
  await step('start', nodes[0]!.url);
  [nodes[1]!.delayed, nodes[2]!.delayed] = [100, 7];
  assert.equal(await finish(/"name":"later","messages":107/), 'running');
  Object.assign(nodes[1]!, { delayed: 0, state: 'dead' });
  nodes[2]!.delayed = 0;
  assert.equal(await finish(/old2@127.0.0.1 does not answer Warren, so its delayed messages are unknown/), 'running');
  nodes[1]!.isListedAsRunning = false;
  assert.equal(await finish(/old2@127.0.0.1 is down/), 'running');
  Object.assign(nodes[1]!, { state: 'running', isListedAsRunning: true });
  await finish();
});

test('finish does not end while a node that the others miss still accepts clients', async (t) => {
  const { nodes, step, finish } = await migration(t);
  await step('start', nodes[0]!.url);
  nodes[2]!.isListedAsRunning = false;
  assert.equal(await finish(/old3@127.0.0.1 is in a network partition/), 'running');
  nodes[2]!.state = 'dead';
  await finish();
});

test('a migration that version 0.12 has begun continues, and start adds the nodes', async (t) => {
  const { warren, nodes, step, publish, finish } = await migration(t);
  const { metadata } = warren.parts;
  await step('start', nodes[0]!.url);
  const access = stored(metadata.view, 'access')!;
  const { nodes: _nodes, refusesPlainText: _refuses, ...targets } = access.targets;
  const { amqp, mqtt } = nodes[0]!.ports;
  assert.deepEqual(targets, {
    amqp: `amqp://guest:guest@127.0.0.1:${amqp}`,
    mqtt: `mqtt://127.0.0.1:${mqtt}`,
    stomp: null,
  });
  await metadata.propose(storing('access', '', { ...access, targets }));
  await metadata.propose(storing('cluster', '', null));
  await publish();
  assert.equal(unreached(await step('check')).length, 3);
  assert.deepEqual(unreached(await step('start', nodes[1]!.url)), []);
  await finish();
});

for (const [state, isKept] of [
  ['minority', true],
  ['running', false],
] as const) {
  test(`the way back ${isKept ? 'keeps' : 'deletes'} the queue of an ended session that counts 0 and is '${state}'`, async (t) => {
    const { warren, old, nodes, step, finish } = await migration(t);
    const url = `mqtt://127.0.0.1:${warren.node.ports.mqtt}`;
    const name = 'mqtt-subscription-deviceqos1';
    await step('start', nodes[0]!.url);
    const device = await mqtt.connectAsync(url, { clientId: 'device', clean: false });
    await device.subscribeAsync('news', { qos: 1 });
    await device.endAsync();
    await finish();
    await (await mqtt.connectAsync(url, { clientId: 'device', clean: true })).endAsync();
    old.edit = (path, json) => {
      for (const queue of path === 'queues/%2F' ? json : []) if (queue.name === name) queue.state = state;
    };
    await step('start', nodes[0]!.url);
    await eventually('ended', async () => (await step('abort')).state);
    assert.equal((await old.api.request('GET', `/api/queues/%2F/${name}`)).status, isKept ? 200 : 404);
  });
}

const skip = process.platform !== 'linux' && 'needs the address 127.0.0.2';

test('if the old broker reports no listeners, its nodes are sought at the named ports', { skip }, async (t) => {
  const { warren, old, nodes, publish } = await migration(t);
  const [first, second] = [nodes[0]!, nodes[1]!];
  old.edit = (path, json) => path === 'overview' && delete json.listeners;
  second.name = 'old2@127.0.0.2';
  for (const protocol of ['http', 'amqp'] as const) {
    const forwarder = createTcpServer((socket) => {
      const back = connect(second.ports[protocol], '127.0.0.1').on('error', () => {});
      socket.pipe(back).pipe(socket);
    });
    await listen(t, forwarder, '127.0.0.2', first.ports[protocol]);
  }
  const input = { step: 'start', url: first.url, amqp_url: `amqp://127.0.0.1:${first.ports.amqp}` };
  const report = await warren.api.ok('POST', STEP, input);
  assert.deepEqual(unreached(report), ['old3@127.0.0.1 (management, AMQP)']);
  assert.match(JSON.stringify(report.findings), /cannot see its TLS ports/);
  first.state = 'dead';
  await publish();
});
