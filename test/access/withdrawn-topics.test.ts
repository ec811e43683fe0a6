/** A user who has lost a topic cannot read it where its messages go next, and keeps its other queues. */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { describe, test } from 'node:test';
import type amqp from 'amqplib';
import { Undecided } from '../../node/access/access.ts';
import { UserRights } from '../../node/access/internal-permissions.ts';
import { WithdrawnRights } from '../../node/access/withdrawn-rights.ts';
import { BindingsByUser } from '../../node/broker/topology/bindings-by-user.ts';
import { startNode } from '../../node/index.ts';
import { persistent, subscriberOf, userWith } from '../plugins/mqtt/support/sessions.ts';
import { eventually, waitFor } from '../support/wait-for.ts';
import { TestSigner } from './support/tokens.ts';
import { startWithdrawals } from './support/withdrawals.ts';

const { api, ports, channelOf, prepare, limitTopics } = await startWithdrawals();

const previewTopics = (user: string, read: string) =>
  api.ok(
    'GET',
    `/api/preview/topic-permissions/%2F/${user}?${new URLSearchParams({ exchange: 'amq.topic', write: '', read })}`,
  );

describe('a withdrawn right', { concurrency: true }, () => {
  // Each case has a queue `IN` that its user binds to a topic, an exchange `X` of this type, and a queue `OUT` that the user reads.
  const TO_X = { 'dead-letter-exchange': 'X' };
  const keyed = (exchange: string, key: string) => ({
    'dead-letter-exchange': exchange,
    'dead-letter-routing-key': key,
  });
  for (const [index, [way, type, keys, isRefused]] of (
    [
      ['dead letters', 'fanout', TO_X, true],
      ['dead letters that keep their keys', 'direct', TO_X, true],
      ['dead letters with a fixed key', 'direct', keyed('X', 'out'), true],
      ['dead letters to the default exchange', 'direct', keyed('', 'OUT'), true],
      [
        'dead letters that return to the topic exchange with an allowed key',
        'direct',
        keyed('amq.topic', 'news.IN'),
        true,
      ],
      ['dead letters that match a pattern', 'direct', keyed('amq.topic', 'OUT'), true],
      ['dead letters that match no pattern', 'direct', keyed('amq.topic', 'other'), false],
      ['dead letters and an alternate exchange', 'fanout', { 'dead-letter-exchange': 'FIRST' }, true],
      ['dead letters for another queue of the exchange', 'direct', keyed('X', 'other'), false],
      ['dead letters for another queue', 'direct', keyed('', 'other'), false],
      ['dead letters that return to their topic', 'direct', { 'dead-letter-exchange': 'amq.topic' }, false],
    ] as const
  ).entries()) {
    for (const origin of ['arguments', 'a policy']) {
      test(`${isRefused ? 'closes' : 'leaves'} a queue behind ${way}, set by ${origin}`, async (t) => {
        const user = `way${index}${origin.length}`;
        const own = (name: string): string => name.replace(/IN|OUT|X|FIRST/, `${user}-$&`);
        await userWith(api, user, '.*');
        await userWith(api, `${user}-colleague`, '^news');
        const { channel: operator } = await channelOf(t, 'guest', ports.amqp, 'guest');
        const entries = Object.entries(keys).map(([key, value]) => [key, own(value)]);
        const values = Object.fromEntries(entries.map(([key, value]) => [`x-${key}`, value]));
        await operator.assertExchange(own('X'), type);
        await operator.assertExchange(own('FIRST'), 'direct', { alternateExchange: own('X') });
        await operator.assertQueue(own('IN'), { arguments: origin === 'arguments' ? values : {} });
        await operator.assertQueue(own('OUT'), { deadLetterExchange: '', deadLetterRoutingKey: own('IN') });
        for (const key of ['out', 'secret']) await operator.bindQueue(own('OUT'), own('X'), key);
        await operator.bindQueue(own('OUT'), 'amq.topic', own('news.IN'));
        await operator.bindQueue(own('OUT'), 'amq.topic', own('#.OUT.#'));
        const { channel } = await channelOf(t, user);
        await channel.on('error', () => {}).bindQueue(own('IN'), 'amq.topic', 'secret');
        await limitTopics(user, '^news');
        if (origin === 'a policy') {
          assert.equal(await channel.get(own('OUT')), false);
          const policy = { pattern: own('^IN$'), definition: Object.fromEntries(entries) };
          await api.ok('PUT', `/api/policies/%2F/${user}`, policy);
          await eventually(user, async () => (await api.ok('GET', own('/api/queues/%2F/IN'))).policy);
        }
        if (isRefused)
          await assert.rejects(channel.get(own('OUT')), /topic 'secret'.*whose binding to queue '.*IN' leads on/);
        else assert.equal(await channel.get(own('OUT')), false);
        assert.equal(await (await channelOf(t, `${user}-colleague`)).channel.get(own('OUT')), false);
      });
    }
  }

  for (const [index, [type, secret, news, isRefused]] of (
    [
      ['topic', 'secret.a', 'news.#', false],
      ['topic', 'secret.#', 'news.#', false],
      ['topic', '*.secret.#', '*.news.*', false],
      ['topic', '#.secret', '#.news', false],
      ['topic', 'secret.*', '*', false],
      ['topic', 'secret.#', '#.news', true],
      ['topic', 'secret.#', 'secret', true],
      ['topic', 'secret.*', '*.a', true],
      ['topic', 'secret.a', '#', true],
      ['direct', 'secret.#', 'news', false],
      ['direct', 'secret.#', 'secret.a', true],
      ['', 'secret.#', 'news', false],
      ['', 'secret.#', 'secret.b', true],
    ] as const
  ).entries()) {
    test(`to '${secret}' ${isRefused ? 'closes' : 'leaves'} the key '${news}' of a '${type}' retry exchange`, async (t) => {
      const user = `retry${index}`;
      const [exchange, queue] = type === '' ? ['', news] : [user, `${user}-wait`];
      await userWith(api, user, '.*');
      const { connection, channel } = await channelOf(t, user);
      const open = async () => (await connection.createChannel()).on('error', () => {});
      await channel.assertQueue(queue);
      await channel.assertQueue(user, { deadLetterExchange: exchange });
      await channel.bindQueue(user, 'amq.topic', secret);
      if (type !== '') {
        await channel.assertExchange(exchange, type);
        await channel.bindQueue(queue, exchange, news);
      }
      await limitTopics(user, '^news');
      const steps: (() => Promise<unknown>)[] = [async () => (await open()).get(queue)];
      if (type !== '') steps.push(async () => (await open()).bindQueue(queue, exchange, news, { again: true }));
      for (const step of steps) {
        if (isRefused) await assert.rejects(step(), new RegExp(`whose binding to queue '${user}' leads on`));
        else await step();
      }
    });
  }

  test('leaves the other queues of a topic exchange to which the retries of a hundred bindings return', async (t) => {
    await prepare('hundred');
    const { channel } = await channelOf(t, 'hundred');
    await channel.assertQueue('hundred-in', { deadLetterExchange: 'amq.topic' });
    for (let index = 0; index < 100; index++) await channel.bindQueue('hundred-in', 'amq.topic', `secret.${index}`);
    await channel.bindQueue('hundred', 'amq.topic', 'news.hundred');
    await limitTopics('hundred', '^news');
    assert.equal(String(((await channel.get('hundred')) || assert.fail()).content), 'held');
  });

  for (const type of ['', 'direct', 'topic']) {
    test(`leaves the other queues of a '${type}' exchange that gets the dead letters of 50 topics`, async (t) => {
      const user = `fifty${type}`;
      const deadLetterExchange = type === '' ? '' : user;
      await userWith(api, user, '.*');
      const { channel } = await channelOf(t, user);
      channel.on('error', () => {});
      if (type !== '') await channel.assertExchange(user, type);
      const keys = Array.from({ length: 50 }, (_, index) => `${user}.${index}`);
      for (const key of [...keys, `news.${user}`]) {
        await channel.assertQueue(`${key}-in`, { deadLetterExchange, deadLetterRoutingKey: key });
        await channel.bindQueue(`${key}-in`, 'amq.topic', key);
        await channel.assertQueue(key);
        if (type !== '') await channel.bindQueue(key, user, key);
      }
      await limitTopics(user, '^news');
      assert.equal(await channel.get(`news.${user}`), false);
      await channel.assertQueue(`${user}-new`, { deadLetterExchange: 'x' });
      await assert.rejects(channel.get(keys.at(-1)!), /leads on to/);
    });
  }

  type Step = (on: amqp.Channel, it: string) => Promise<unknown>;
  const passing = (queue: string) => ({ deadLetterExchange: '', deadLetterRoutingKey: queue });
  for (const [user, target, open, close] of [
    ['joined', 'joined', (on, it) => on.bindQueue(it, it, ''), (on, it) => on.unbindQueue(it, it, '')],
    [
      'declared',
      'declared-later',
      (on, it) => on.assertExchange(`${it}-later`, 'direct', { alternateExchange: `${it}-last` }),
      (on, it) => on.deleteExchange(`${it}-later`),
    ],
    [
      'alternated',
      'alternated',
      (_, it) =>
        api.ok('PUT', `/api/policies/%2F/${it}`, {
          pattern: `^${it}$`,
          definition: { 'alternate-exchange': `${it}-last` },
        }),
      (_, it) => api.ok('DELETE', `/api/policies/%2F/${it}`),
    ],
    ['matched', '', (on, it) => on.assertQueue(`${it}.a`, passing(it)), (on, it) => on.deleteQueue(`${it}.a`)],
  ] as [string, string, Step, Step][]) {
    test(`follows a way that an operator opens and closes later (${user})`, async (t) => {
      await userWith(api, user, '.*');
      const { connection, channel } = await channelOf(t, user);
      const { channel: operator } = await channelOf(t, 'guest', ports.amqp, 'guest');
      const isRefused = async () =>
        (await connection.createChannel())
          .on('error', () => {})
          .get(user)
          .then(Boolean, (error) => /leads on to/.test(error.message) || error);
      for (const exchange of [user, `${user}-last`]) await channel.assertExchange(exchange, 'fanout');
      await channel.bindQueue((await channel.assertQueue(user)).queue, `${user}-last`, '');
      await channel.assertQueue(`${user}-in`, { deadLetterExchange: target });
      await channel.bindQueue(`${user}-in`, 'amq.topic', `${user}.*`);
      await limitTopics(user, '^news');
      assert.equal(await isRefused(), false);
      await open(operator, user);
      await eventually(true, isRefused);
      await close(operator, user);
      await eventually(false, isRefused);
    });
  }

  test('ends a running consumer to which a later policy leads the topic', async (t) => {
    await prepare('rerouted');
    const { channel } = await channelOf(t, 'rerouted');
    await channel.assertQueue('rerouted-in');
    await channel.bindQueue('rerouted-in', 'amq.topic', 'secret');
    await limitTopics('rerouted', '^news');
    await channel.consume('rerouted', () => {});
    const checks = t.mock.method(WithdrawnRights.prototype, 'tick');
    await waitFor(() => checks.mock.callCount() > 3);
    // A preview of wider rights does not count as their return.
    await previewTopics('rerouted', '.*');
    const ended = once(channel, 'error');
    await api.ok('PUT', '/api/policies/%2F/rerouted', { pattern: '^rerouted-in$', definition: keyed('', 'rerouted') });
    assert.match(String(await ended), /topic 'secret'/);
  });

  test('follows the bindings that come and go at a shared dead-letter exchange', async (t) => {
    await userWith(api, 'sharer', '.*');
    const { connection, channel } = await channelOf(t, 'sharer');
    const { channel: operator } = await channelOf(t, 'guest', ports.amqp, 'guest');
    const get = async () => (await connection.createChannel()).on('error', () => {}).get('shared');
    await channel.assertExchange('shared', 'fanout');
    await channel.assertQueue('shared');
    await channel.bindQueue('shared', 'shared', '');
    for (const name of ['s1', 's2', 's3']) await channel.assertQueue(name, { deadLetterExchange: 'shared' });
    await operator.bindQueue('s1', 'amq.topic', 'secret');
    assert.equal(await get(), false);
    for (const name of ['s2', 's3']) await channel.bindQueue(name, 'amq.topic', name);
    await limitTopics('sharer', '^news');
    await assert.rejects(get(), /topic 's2'/);
    await operator.unbindQueue('s2', 'amq.topic', 's2');
    await assert.rejects(get(), /topic 's3'/);
    await operator.deleteQueue('s3');
    assert.equal(await get(), false);
  });

  for (const [user, target, extend] of [
    ['binding', ['amq.match', 'k'], (channel) => channel.bindQueue('binding', 'amq.match', '')],
    ['alternate', ['later', 'k'], (channel) => channel.assertExchange('later', 'direct', { alternateExchange: 'x' })],
    ['letters', ['', 'later'], (channel) => channel.assertQueue('later', { deadLetterExchange: 'x' })],
    ['namesake', [''], (channel) => channel.assertQueue('secret', { deadLetterExchange: 'x' })],
  ] as [string, string[], (channel: amqp.Channel) => Promise<unknown>][]) {
    test(`keeps a user from leading its topic on to a running consumer (${user})`, async (t) => {
      await prepare(user);
      const { channel } = await channelOf(t, user);
      const [deadLetterExchange, deadLetterRoutingKey] = target as [string, string];
      await channel.on('error', () => {}).assertQueue(`${user}-in`, { deadLetterExchange, deadLetterRoutingKey });
      await channel.bindQueue(`${user}-in`, 'amq.topic', 'secret');
      await limitTopics(user, '^news');
      await channel.bindQueue(user, 'amq.topic', 'news');
      await assert.rejects(extend(channel), /topic 'secret'.*whose binding to queue .* leads on to /);
    });
  }

  test('judges the subscription of an MQTT session with its client id, also for a reader of its dead letters', async (t) => {
    const fields = { ...(await userWith(api, 'fleet', '^fleet\\.{client_id}\\.')), ...persistent('truck') };
    const { connection, channel } = await channelOf(t, 'fleet');
    const get = async () => (await connection.createChannel()).on('error', () => {}).get('fleet-dead');
    await channel.assertQueue('fleet-dead');
    const policy = { pattern: '^mqtt-subscription-truck', definition: keyed('', 'fleet-dead') };
    await api.ok('PUT', '/api/policies/%2F/fleet', policy);
    await subscriberOf(ports.mqtt!, 'fleet/truck/x', fields);
    assert.equal(await get(), false);
    await limitTopics('fleet', '^news');
    await assert.rejects(get(), /topic 'fleet.truck.x'/);
  });

  for (const [user, level] of [
    ['levels', 'secret'],
    ['starred', 'se*ret'],
  ] as const) {
    test(`follows the dead letters of an MQTT level that has dots, behind '${level}'`, async (t) => {
      const fields = { ...(await userWith(api, user, '.*')), ...persistent(user) };
      const { channel } = await channelOf(t, user);
      await channel.on('error', () => {}).assertExchange(user, 'topic');
      await channel.assertQueue(user);
      await channel.bindQueue(user, user, `${level}.*.*`);
      const policy = { pattern: `^mqtt-subscription-${user}`, definition: { 'dead-letter-exchange': user } };
      await api.ok('PUT', `/api/policies/%2F/${user}`, policy);
      await subscriberOf(ports.mqtt!, `${level}/+`, fields);
      await limitTopics(user, '^news');
      await assert.rejects(channel.get(user), new RegExp(`leads on to queue '${user}'`));
    });
  }

  test('is not assumed if another token of the user has bound a queue with the same dead-letter queue', async (t) => {
    const signer = new TestSigner();
    const trusting = await startNode({ config: signer.settings });
    t.after(() => trusting.stop());
    const open = async (topics: string) => {
      const token = await signer.sign({ scope: `mq.configure:*/* mq.write:*/* mq.read:*/*/${topics}` });
      return (await channelOf(t, '', trusting.ports.amqp, token)).channel.on('error', () => {});
    };
    const [wide, narrow] = [await open('*'), await open('news')];
    await wide.assertQueue('in', { deadLetterExchange: '', deadLetterRoutingKey: 'out' });
    await wide.assertQueue('out');
    await wide.bindQueue('in', 'amq.topic', 'secret');
    assert.equal(await narrow.get('out'), false);
    await assert.rejects(narrow.get('in'), /topic 'secret'/);
  });
});

for (const [user, read, topics] of [
  ['all', '.*', null],
  ['prefix', '^prefix', null],
  ['topics', '.*', '^k|^former'],
  ['withdrawn', '.*', '^k'],
] as const) {
  test(`the checks for queues with a common dead-letter exchange are linear in their number (${user})`, async (t) => {
    const count = 40;
    await api.ok('PUT', `/api/users/${user}`, { password: 'pw', tags: '' });
    await api.ok('PUT', `/api/permissions/%2F/${user}`, { configure: '.*', write: '.*', read });
    const { channel } = await channelOf(t, user);
    const [events, dead] = [`${user}-events`, `${user}-dead`];
    await channel.assertExchange(events, 'topic');
    await channel.assertExchange(dead, 'direct');
    await channel.bindQueue((await channel.assertQueue('')).queue, events, 'former');
    const limit = { exchange: events, write: '', read: topics };
    if (topics !== null) await api.ok('PUT', `/api/topic-permissions/%2F/${user}`, limit);
    const { mock } = t.mock.method(UserRights.prototype, 'isTopicAllowed');
    for (let index = 0; index < count; index++) {
      const [work, letters] = [`${events}${index}`, `${dead}${index}`];
      await channel.assertQueue(work, { deadLetterExchange: dead });
      await channel.bindQueue(work, events, `k${index}`);
      await channel.assertQueue(letters);
      await channel.bindQueue(letters, dead, `k${index}`);
      await channel.consume(letters, () => {});
    }
    assert.ok(mock.callCount() <= 5 * count, `${mock.callCount()} questions`);
  });
}

test('a preview judges a user whose bindings take more than one turn to check', async (t) => {
  await prepare('many');
  const { channel } = await channelOf(t, 'many');
  await channel.assertQueue('many-in');
  await channel.consume('many', () => {});
  for (let index = 0; index < 300; index++) await channel.bindQueue('many-in', 'amq.topic', 'k'.repeat(240) + index);
  const read = Array.from({ length: 40 }, (_, index) => `k+x${index}`).join('|');
  assert.doesNotMatch(JSON.stringify(await previewTopics('many', read)), /consumers-end|cannot be checked/);
});

test('a preview asks about each binding of a consumed queue once, also if it takes several turns', async (t) => {
  const count = 300;
  await prepare('once');
  const { channel } = await channelOf(t, 'once');
  await channel.consume('once', () => {});
  for (let index = 0; index < count; index++) await channel.bindQueue('once', 'amq.topic', 'k'.repeat(240) + index);
  const { mock } = t.mock.method(UserRights.prototype, 'isTopicAllowed');
  await previewTopics(
    'once',
    Array.from({ length: 40 }, (_, index) => `x${index}|`)
      .join('')
      .concat('\\d$'),
  );
  const previewed = (mock.calls.find(({ error }) => error instanceof Undecided) ?? assert.fail()).this;
  const calls = mock.calls.filter((call) => call.this === previewed);
  // Once for the queue, and once for the ways that lead on.
  assert.equal(calls.filter(({ error }) => error === undefined).length, 2 * count);
});

test('declarations away from a withdrawn topic do not repeat the walk along its ways', async (t) => {
  await userWith(api, 'aside', '.*');
  const { channel } = await channelOf(t, 'aside');
  await channel.assertQueue('aside', { deadLetterExchange: 'aside' });
  await channel.bindQueue('aside', 'amq.topic', 'secret');
  await limitTopics('aside', '^news');
  const { mock } = t.mock.method(BindingsByUser.prototype, 'reachOfRefused');
  for (const key of ['news.a', 'news.b', 'news.c']) {
    const { queue } = await channel.assertQueue('');
    await channel.bindQueue(queue, 'amq.topic', key);
    await channel.get(queue);
    await channel.deleteQueue(queue);
  }
  const reaches = mock.calls.filter((call) => call.arguments[0] === 'aside').map(({ result }) => result);
  assert.ok(reaches.length >= 3);
  assert.equal(new Set(reaches).size, 1);
});
