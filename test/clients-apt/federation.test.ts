/** Federation and shovels between Warren and a real RabbitMQ, with each of them as the one that runs the link. */
import assert from 'node:assert/strict';
import { after, type TestContext, test } from 'node:test';
import { bodies, publish } from '../clustered/support/local-cluster.ts';
import { leftQueueTests, watchesOf } from '../plugins/federation/left-queues.ts';
import { checkRing, NEWS, Site, startBroker } from '../plugins/federation/support.ts';
import { ApiClient } from '../plugins/management/support/api.ts';
import { freePort } from '../support/broker/ports.ts';
import { RabbitNode } from '../support/broker/rabbit.ts';
import { eventually } from '../support/wait-for.ts';

const port = await freePort();
const node = await RabbitNode.start(
  { 'management.tcp.ip': '127.0.0.1', 'management.tcp.port': String(port), cluster_name: 'rabbit' },
  {},
  ['rabbitmq_federation_management', 'rabbitmq_shovel'],
);
after(() => node.stop());
const brokers = {
  rabbit: { api: new ApiClient(port), amqpUrl: `amqp://127.0.0.1:${node.address.port}` },
  warren: await startBroker({ after }, 'warren'),
};
type Name = keyof typeof brokers;
let count = 0;

async function pair(context: TestContext, first: Name, second: Name): Promise<[Site, Site]> {
  const vhost = `v${++count}`;
  return [await Site.open(context, brokers[first], vhost), await Site.open(context, brokers[second], vhost)];
}

test('two clusters with the same default name each get all messages of rabbit', async (context) => {
  const up = await Site.open(context, brokers.rabbit, 'twins');
  const twins: Site[] = [];
  const clusters = [await startBroker(context, 'rabbit@twin'), await startBroker(context, 'rabbit@twin')];
  for (const cluster of clusters) twins.push(await Site.open(context, cluster, 'twins'));
  for (const twin of twins) {
    await twin.bind('q', '#');
    await twin.follow(up);
  }
  await up.publish(bodies(4));
  for (const twin of twins) {
    await twin.expect('q', bodies(4));
    await twin.clearPolicy();
  }
  for (const [i, cluster] of clusters.entries()) await cluster.anHourLater('twins', [], () => watchesOf(twins[i]!));
  await eventually([], () => up.leftovers());
});

test('the queue that a link leaves on rabbit', { concurrency: true }, async (suite) => {
  await Promise.all(leftQueueTests(brokers.rabbit, brokers.warren).map(([title, run]) => suite.test(title, run)));
});

for (const type of ['stream', 'quorum', 'classic']) {
  test(`a shovel continues where it was in a ${type} queue of rabbit`, async (context) => {
    const [up, down] = await pair(context, 'rabbit', 'warren');
    await up.channel.assertQueue('from', { arguments: { 'x-queue-type': type } });
    await down.channel.assertQueue('to');
    const untilState = (state: string) =>
      eventually(state, async () => (await down.api.ok('GET', `/api/shovels/${down.vhost}`))[0]?.state);
    const keys = { 'src-uri': up.uri, 'src-queue': 'from', 'dest-queue': 'to' };
    const set = (vhost: string) => down.set('shovel', 's', { ...keys, 'dest-uri': `amqp:///${vhost}` });
    await set(down.vhost);
    await untilState('running');
    for (const round of [['a', 'b'], ['c']]) {
      await set('missing');
      await untilState('terminated');
      await publish(up.channel, 'from', round);
      await set(down.vhost);
      await down.expect('to', round);
      await eventually(0, async () => (await down.api.ok('GET', `/api/shovels/${down.vhost}`))[0].pending);
    }
    await down.api.ok('DELETE', `/api/parameters/shovel/${down.vhost}/s`);
  });
}

for (const [remote, runner] of [
  ['rabbit', 'warren'],
  ['warren', 'rabbit'],
] as const) {
  test(`${runner} federates an exchange of ${remote}, follows its bindings, and cleans up`, async (context) => {
    const [up, down] = await pair(context, remote, runner);
    await down.bind('q', 'a');
    await down.follow(up);
    await down.bind('q', 'b');
    await up.untilBound(['a', 'b']);
    await down.channel.unbindQueue('q', NEWS, 'a');
    await up.untilBound(['b']);
    await up.publish(['a', 'b']);
    assert.deepEqual((await down.expect('q', ['b']))[0]!.properties.headers?.['x-received-from'], [
      { uri: up.uri, exchange: NEWS, redelivered: false, 'cluster-name': remote, vhost: up.vhost },
    ]);
    const name = encodeURIComponent(`federation: news -> ${runner} B`);
    assert.equal((await up.api.ok('GET', `/api/exchanges/${up.vhost}/${name}`)).type, 'x-federation-upstream');
    await down.clearPolicy();
    await brokers.warren.anHourLater(down.vhost, [], () => up.leftovers());
  });

  test(`${runner} federates a queue of ${remote}`, async (context) => {
    const [up, down] = await pair(context, remote, runner);
    for (const site of [up, down]) await site.bind('jobs');
    await publish(up.channel, 'jobs', bodies(500));
    await down.follow(up, {}, '^jobs$');
    assert.deepEqual((await down.expect('jobs', bodies(500)))[0]!.properties.headers, {
      'x-original-exchange': '',
      'x-original-routing-key': 'jobs',
      'x-received-from': [{ uri: up.uri, queue: 'jobs', redelivered: false, 'visit-count': 1 }],
    });
  });

  test(`a ring of two sites of ${runner} and one of ${remote} has no repeats`, async (context) => {
    await checkRing([...(await pair(context, remote, runner)), await Site.open(context, brokers[runner], 'ring')]);
  });

  test(`shovels of ${runner} move messages to ${remote} and back`, async (context) => {
    const [far, home] = await pair(context, remote, runner);
    for (const queue of ['out', 'back']) await home.bind(queue);
    await publish(home.channel, 'out', bodies(500));
    const shovel = (name: string, from: Site, source: string, to: Site, destination: string) =>
      home.set('shovel', name, {
        'src-uri': from.uri,
        'src-queue': source,
        'dest-uri': to.uri,
        'dest-queue': destination,
        'dest-add-forward-headers': true,
      });
    await shovel('push', home, 'out', far, 'middle');
    await shovel('pull', far, 'middle', home, 'back');
    const path: Record<string, string>[] = (await home.expect('back', bodies(500)))[0]!.properties.headers?.[
      'x-shovelled'
    ];
    assert.deepEqual(
      path.map((it) => `${it['shovelled-by']} ${it['shovel-name']} ${it['src-queue']}`),
      [`${runner} pull middle`, `${runner} push out`],
    );
  });
}

test('an upstream without the federation plugin gets a fanout exchange', async (context) => {
  const [up, down] = await pair(context, 'rabbit', 'warren');
  await node.control.call('eval', 'rabbit_registry:unregister(exchange, <<"x-federation-upstream">>).');
  await down.bind('q', 'a');
  await down.follow(up, { 'queue-type': 'quorum' });
  await up.publish(['a']);
  await down.expect('q', ['a']);
  const name = encodeURIComponent('federation: news -> warren B');
  assert.equal((await up.api.ok('GET', `/api/exchanges/${up.vhost}/${name}`)).type, 'fanout');
});
