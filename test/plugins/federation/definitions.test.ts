/** Which links follow from upstreams, sets and policies, who may define them, and the routes of their status. */
import assert from 'node:assert/strict';
import { after, test } from 'node:test';
import type { Definitions, Parameter, PolicyObject } from '../../../node/plugin-api/index.ts';
import { linksOf } from '../../../node/plugins/federation/upstreams.ts';
import { NEWS, Site, startBroker, textsOf } from './support.ts';

const broker = await startBroker({ after }, 'home');
const { api } = broker;
const [UPSTREAM, SET, PATTERN] = ['federation-upstream', 'federation-upstream-set', 'federation-upstream-pattern'];
const origin = await Site.open({ after }, broker, 'origin');
const uri = 'amqp:///origin';

async function addUser(name: string, tags: string, permissions: Record<string, string>) {
  await api.ok('PUT', `/api/users/${name}`, { password: 'pw', tags });
  for (const [vhost, it] of Object.entries(permissions)) {
    await api.ok('PUT', `/api/permissions/${vhost}/${name}`, { configure: it, write: it, read: it });
  }
  return api.as(name, 'pw');
}

test('a policy selects upstreams by name, set or pattern', async (context) => {
  const site = await Site.open(context, broker, 'select');
  for (const name of ['eu1', 'eu2', 'us']) await site.set(UPSTREAM, name, { uri, exchange: name });
  await site.set(SET, 'some', [{ upstream: 'eu1' }, { upstream: 'us', exchange: 'other' }]);
  const cases = [
    [{ [UPSTREAM]: 'us' }, ['us']],
    [{ [SET]: 'all' }, ['eu1', 'eu2', 'us']],
    [{ [SET]: 'some' }, ['eu1', 'other']],
    [{ [PATTERN]: '^eu' }, ['eu1', 'eu2']],
    [{ 'alternate-exchange': 'none' }, []],
  ] as const;
  for (const [definition, exchanges] of cases) {
    await site.setPolicy(definition);
    await site.untilLinks(
      exchanges.map((it) => [it, 'running']),
      'upstream_exchange',
      'status',
    );
  }
  await broker.anHourLater('select', [], () => origin.leftovers());
});

test('an upstream runs with the loose values that RabbitMQ accepts', async (context) => {
  const site = await Site.open(context, broker, 'loose');
  await site.follow({ uri }, { 'reconnect-delay': 2.5, 'prefetch-count': 100_000, expires: 0 });
  await site.untilLinks([[NEWS, 'running']], 'exchange', 'status');
  await site.clearPolicy();
  await broker.anHourLater('loose', [], () => origin.leftovers());
});

test('links follow new objects, but not default, internal and exclusive ones, nor those of other links', async (context) => {
  const site = await Site.open(context, broker, 'objects');
  await site.follow({ uri }, {}, '^(news|$|new-|federation)');
  await site.channel.assertExchange('new-internal', 'topic', { internal: true });
  await site.channel.assertQueue('new-exclusive', { exclusive: true });
  await site.channel.assertQueue('federation: x', { arguments: { 'x-internal-purpose': 'federation' } });
  await site.channel.assertQueue('new-queue');
  await site.untilLinks(
    [
      [NEWS, undefined],
      [undefined, 'new-queue'],
    ],
    'exchange',
    'queue',
  );
  await site.clearPolicy();
});

test('invalid parameters and policies are refused with the reason', async () => {
  const cases: [string, unknown, RegExp][] = [
    [UPSTREAM, {}, /Key "uri" not found/],
    [UPSTREAM, { uri: 'http://u:secret@' }, /uri is not a valid URI: .*expected amqp/],
    [UPSTREAM, { uri, hops: 1 }, /Unrecognised terms \[hops\]/],
    [UPSTREAM, { uri, 'max-hops': 'two' }, /max-hops: expected/],
    [UPSTREAM, { uri, expires: -1 }, /expires: expected/],
    [UPSTREAM, { uri, 'ack-mode': 'never' }, /ack-mode should be one of/],
    [SET, { upstream: 'a' }, /expected a list/],
    [SET, [{}], /Key "upstream" not found/],
    [SET, [{ upstream: 'a', uri }], /Unrecognised terms \[uri\]/],
    ['policy', { [UPSTREAM]: 1 }, /federation-upstream: expected/],
    ['policy', { [UPSTREAM]: 'a', [SET]: 'all' }, /cannot set federation-upstream and federation-upstream-set/],
    ['policy', { [PATTERN]: '(' }, /expected a regular expression/],
  ];
  for (const [component, value, reason] of cases) {
    const { status, json } = await (component === 'policy'
      ? api.request('PUT', '/api/policies/origin/bad', { pattern: 'x', definition: value })
      : api.request('PUT', `/api/parameters/${component}/origin/bad`, { value }));
    assert.equal(status, 400, String(reason));
    assert.match(json.reason, reason);
    assert.doesNotMatch(json.reason, /secret/);
  }
});

test('a missing upstream or set is listed as an error until it exists', async (context) => {
  const site = await Site.open(context, broker, 'missing');
  await site.setPolicy({ [SET]: 'later' });
  await site.untilLinks([['error', "policy 'federate': there is no upstream set 'later'"]], 'status', 'error');
  await site.set(SET, 'later', [{ upstream: 'up' }]);
  await site.untilLinks([['error', "there is no upstream 'up'"]], 'status', 'error');
  assert.equal((await api.ok('GET', '/api/federation-links/missing/state/down')).length, 1);
  await site.set(UPSTREAM, 'up', { uri });
  await site.untilLinks([['running']], 'status');
  assert.deepEqual(await api.ok('GET', '/api/federation-links/missing/state/down'), []);
});

test('a paused upstream gives a paused link', () => {
  const object = { kind: 'queue', vhost: '/', name: 'q', arguments: {}, policy: { [UPSTREAM]: 'up' } };
  const upstream: Parameter = {
    component: UPSTREAM,
    vhost: '/',
    name: 'up',
    value: { uri },
    user: null,
    isPaused: true,
    pauseReason: 'paused: set it again',
  };
  const definitions: Partial<Definitions> = {
    withPolicy: () => [object as unknown as PolicyObject],
    parameters: (component) => (component === UPSTREAM ? [upstream] : []),
  };
  assert.match(JSON.stringify(linksOf(definitions as Definitions)), /"problem":"paused: set it again"/);
});

test('a link has the permissions of the user who has set its upstream', async (context) => {
  const site = await Site.open(context, broker, 'team');
  await site.bind('q', 'k');
  const maker = await addUser('maker', 'policymaker', { team: '.*' });
  const put = () => maker.request('PUT', `/api/parameters/${UPSTREAM}/team/up`, { value: { uri } });
  assert.match((await put()).json.reason, /user "maker" may not connect to vhost "origin"/);
  await addUser('maker', 'policymaker', { origin: '^federation' });
  assert.ok((await put()).status < 300);
  await site.setPolicy({ [UPSTREAM]: 'up' });
  await site.untilLinks([['error']], 'status');
  assert.match((await site.links())[0].error, /ACCESS_REFUSED.*'news'.*'maker'/);
  await addUser('maker', 'policymaker', { origin: '^(federation|news$)' });
  await site.untilLinks([['running']], 'status');
  await origin.publish(['k']);
  await site.expect('q', ['k']);
});

test('links work with the permissions that the manual lists', async (context) => {
  const [up, down] = [await Site.open(context, broker, 'least-up'), await Site.open(context, broker, 'least')];
  const user = await addUser('least', 'policymaker', {});
  const own = '^federation: ';
  await api.ok('PUT', '/api/permissions/least-up/least', { configure: own, write: own, read: `${own}|^(news|jobs)$` });
  await api.ok('PUT', '/api/permissions/least/least', { configure: '', write: '^(news|amq.default)$', read: '' });
  await up.bind('jobs', 'moved');
  await down.bind('jobs', 'copied');
  await user.ok('PUT', `/api/parameters/${UPSTREAM}/least/up`, { value: { uri: 'amqp:///least-up' } });
  await down.setPolicy({ [UPSTREAM]: 'up' }, '^(news|jobs)$');
  await down.untilLinks([['running'], ['running']], 'status');
  await up.publish(['copied', 'moved']);
  assert.deepEqual(textsOf(await down.receive('jobs', 2)).sort(), ['copied', 'moved']);
});

test('the routes need a tag, and a restart needs access to the virtual host', async (context) => {
  const site = await Site.open(context, broker, 'routes');
  await site.follow({ uri });
  const [link] = await site.links();
  assert.match(`${link.id} ${link.timestamp}`, /^[0-9a-f]{8} \d{4}-\d\d-\d\d \d\d:\d\d:\d\d$/);
  const restart = `/api/federation-links/vhost/routes/${link.id}/${link.node}/restart`;
  const plain = await addUser('plain', 'management', { routes: '.*' });
  const watcher = await addUser('watcher', 'monitoring', { routes: '.*' });
  const stranger = await addUser('stranger', 'policymaker', { origin: '.*' });
  const owner = await addUser('owner', 'policymaker', { routes: '.*' });
  const cases = [
    [plain, 'GET', '/api/federation-links', 401],
    [watcher, 'GET', '/api/federation-links', 200],
    [api, 'GET', '/api/federation-links/nowhere', 404],
    [api, 'GET', '/api/shovels/nowhere', 404],
    [watcher, 'DELETE', restart, 401],
    [stranger, 'DELETE', restart, 404],
    [owner, 'DELETE', restart, 204],
    [owner, 'DELETE', restart.replace(link.id, '0'), 404],
  ] as const;
  const statuses = await Promise.all(
    cases.map(async ([user, method, path]) => (await user.request(method, path)).status),
  );
  assert.deepEqual(
    statuses,
    cases.map((it) => it[3]),
  );
});

test('the type x-federation-upstream needs x-max-hops', async () => {
  const declare = (table: object) =>
    api.request('PUT', '/api/exchanges/origin/x', { type: 'x-federation-upstream', arguments: table });
  assert.match((await declare({})).json.reason, /Argument x-max-hops missing/);
  assert.match((await declare({ 'x-max-hops': '1' })).json.reason, /must be of type long/);
});
