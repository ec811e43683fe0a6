/** Federated exchanges between two nodes. Each test has its own virtual hosts. */
import assert from 'node:assert/strict';
import { after, type TestContext, test } from 'node:test';
import { eventually } from '../../support/wait-for.ts';
import { checkRing, NEWS, Site, startBroker } from './support.ts';

const [east, west] = [await startBroker({ after }, 'east'), await startBroker({ after }, 'west')];
const QUEUE = 'federation: news -> west';
const RUNNING = [['running']];
let count = 0;

async function pair(context: TestContext): Promise<[Site, Site]> {
  const vhost = `v${++count}`;
  return [await Site.open(context, east, vhost), await Site.open(context, west, vhost)];
}

async function restart(site: Site): Promise<void> {
  const [{ id, node }] = await site.links();
  await site.api.ok('DELETE', `/api/federation-links/vhost/${site.vhost}/${id}/${node}/restart`);
}

test('only messages that match a binding of the downstream travel, and they name their upstream', async (context) => {
  const [up, down] = await pair(context);
  await down.bind('q', 'a.*');
  await down.follow({ uri: up.uri.replace('//', '//guest:guest@') });
  await up.publish(['b.1', 'a.1'], { headers: { own: 'x' }, userId: 'guest', messageId: 'm' });
  const { fields, properties } = (await down.expect('q', ['a.1']))[0]!;
  const hop = { uri: up.uri, exchange: NEWS, redelivered: false, 'cluster-name': 'east', vhost: up.vhost };
  assert.deepEqual(properties.headers, { own: 'x', 'x-received-from': [hop] });
  assert.deepEqual([fields.exchange, properties.userId, properties.messageId], [NEWS, undefined, 'm']);
  await down.untilLinks([[1, 0]], 'forwarded', 'unroutable');
  assert.deepEqual(await up.leftovers(), [QUEUE, `${QUEUE} B`]);
});

test('equal bindings share one binding on the upstream, which ends with the last of them', async (context) => {
  const [up, down] = await pair(context);
  await down.follow(up);
  await down.bind('one', 'a', 'b');
  await down.bind('two', 'a', 'c');
  await up.untilBound(['a', 'b', 'c']);
  await down.channel.deleteQueue('one');
  await up.untilBound(['a', 'c']);
  await down.channel.unbindQueue('two', NEWS, 'a');
  await up.untilBound(['c']);
});

test('a missing exchange is declared on the upstream, and bindings keep their arguments', async (context) => {
  const [up, down] = await pair(context);
  await down.channel.assertExchange('sorted', 'headers');
  await down.bind('q');
  await down.channel.bindQueue('q', 'sorted', '', { 'x-match': 'all', size: 5, colour: 'red' });
  await down.follow(up, { exchange: 'origin', 'trust-user-id': true }, '^sorted$');
  await up.publish(['no'], { headers: { size: 6, colour: 'red' } }, 'origin');
  await up.publish(['yes'], { headers: { size: 5, colour: 'red' }, userId: 'guest' }, 'origin');
  assert.equal((await down.expect('q', ['yes']))[0]!.properties.userId, 'guest');
  assert.equal((await up.leftovers())[0], 'federation: origin -> west:sorted');
});

for (const hops of [1, 2]) {
  test(`with max-hops ${hops}, bindings and messages cross ${hops} of two links`, async (context) => {
    const [first, second] = await pair(context);
    const third = await Site.open(context, west, `third${hops}`);
    await second.bind('q', 'both');
    await third.bind('q', 'both', 'far');
    await third.follow({ uri: `amqp:///${second.vhost}` }, { 'max-hops': hops });
    await second.follow(first, { 'max-hops': hops });
    await first.untilBound(hops === 1 ? ['both'] : ['both', 'both', 'far']);
    await first.publish(['far', 'both']);
    await second.expect('q', ['both']);
    await second.publish(['far']);
    await third.expect('q', hops === 1 ? ['far'] : ['far', 'both', 'far']);
    await third.channel.deleteQueue('q');
    await first.untilBound(['both']);
  });
}

test('in a ring, every site gets each message once', async (context) => {
  await checkRing([...(await pair(context)), await Site.open(context, east, 'ring')]);
});

test('an x-received-from header of another form does not stop a link', async (context) => {
  const [up, down] = await pair(context);
  await down.bind('q', '#');
  await down.follow(up, { 'max-hops': 9 });
  const values = ['text', [1, null, [2], Buffer.from('b')], [{ 'cluster-name': { a: null }, vhost: 1.5 }]];
  for (const value of values) await up.publish(['k'], { headers: { 'x-received-from': value } });
  await down.expect('q', ['k', 'k', 'k']);
});

test('a restart removes stale bindings, also after a run that ended between its two exchanges', async (context) => {
  const [up, down] = await pair(context);
  await down.bind('q', 'a');
  await down.follow(up);
  for (const suffixes of [['B'], ['A', 'B']]) {
    for (const exchange of suffixes.map((suffix) => `${QUEUE} ${suffix}`)) {
      if (suffixes.length === 2 && exchange.endsWith('B')) await up.channel.assertExchange(exchange, 'fanout');
      await up.channel.bindExchange(exchange, NEWS, 'stale');
    }
    await restart(down);
    await down.untilLinks(RUNNING, 'status');
    await up.untilBound(['a']);
    assert.deepEqual(await up.leftovers(), [QUEUE, `${QUEUE} A`]);
  }
});

test('the backlog survives a change of the upstream, and a time without a working URI', async (context) => {
  const [up, down] = await pair(context);
  await down.bind('q', '#');
  await down.follow(up);
  await down.set('federation-upstream', 'up', { uri: up.uri.replace('//', '//guest:secret@') });
  await down.untilLinks([['error']], 'status');
  assert.match((await down.links())[0].error, /ACCESS_REFUSED/);
  assert.doesNotMatch(JSON.stringify(await down.links()), /secret/);
  await up.publish(['a', 'b']);
  await down.follow(up, { 'message-ttl': 600_000 });
  await down.expect('q', ['a', 'b']);
  assert.match((await down.links())[0].last_error, /keeps its earlier arguments/);
});

test('a link declares its queue again, also with a reconnect-delay of 0', async (context) => {
  const [up, down] = await pair(context);
  await down.bind('q', '#');
  await down.follow(up, { 'reconnect-delay': 0, 'queue-type': 'quorum', expires: 600_000 });
  await up.channel.deleteQueue(QUEUE);
  await down.untilLinks([['running', 1]], 'status', 'failures');
  await up.publish(['a']);
  await down.expect('q', ['a']);
  const queue = await up.api.ok('GET', `/api/queues/${up.vhost}/${encodeURIComponent(QUEUE)}`);
  assert.deepEqual(queue.arguments, {
    'x-expires': 600_000,
    'x-internal-purpose': 'federation',
    'x-queue-type': 'quorum',
  });
});

const REMOVALS: Record<string, (site: Site) => Promise<unknown>> = {
  policy: (site) => site.clearPolicy(),
  upstream: (site) => site.api.ok('DELETE', `/api/parameters/federation-upstream/${site.vhost}/up`),
  exchange: (site) => site.channel.deleteExchange(NEWS),
  'virtual host': (site) => site.api.ok('DELETE', `/api/vhosts/${site.vhost}`),
};
for (const [what, remove] of Object.entries(REMOVALS)) {
  test(`deleting the ${what} removes the objects on the upstream after an hour`, async (context) => {
    const [up, down] = await pair(context);
    await down.follow(up);
    await remove(down);
    await west.anHourLater(down.vhost, [], () => up.leftovers());
  });
}

test('with resource-cleanup-mode never, messages wait for the next link', async (context) => {
  const [up, down] = await pair(context);
  await down.bind('q', '#');
  await down.follow(up, { 'resource-cleanup-mode': 'never' });
  await down.clearPolicy();
  await down.untilLinks([]);
  await eventually(0, async () => (await up.channel.checkQueue(QUEUE)).consumerCount);
  await up.publish(['a']);
  await down.follow(up);
  await down.expect('q', ['a']);
});

test('a link whose queue name would be too long says so', async (context) => {
  const [up, down] = await pair(context);
  await down.set('federation-upstream', 'up', { uri: up.uri, exchange: 'x'.repeat(240) });
  await down.setPolicy({ 'federation-upstream': 'up' });
  await down.untilLinks([['error']], 'status');
  assert.match((await down.links())[0].error, /name of 265 bytes, expected at most 253/);
});
