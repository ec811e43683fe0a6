/**
 * A topic permission suspends the bindings of its user, so the messages of a withdrawn topic take no further way. Each
 * case has a user of its own, and an exchange and a queue with that name.
 */
import assert from 'node:assert/strict';
import { describe, type TestContext, test } from 'node:test';
import type amqp from 'amqplib';
import { MetadataUnavailable } from '../../cluster/metadata-client.ts';
import { CHECKED_PER_TURN } from '../../node/broker/topology/suspensions.ts';
import { startNode } from '../../node/index.ts';
import { startApiNode } from '../plugins/management/support/api.ts';
import {
  connect5,
  persistent,
  publishAll,
  receiveTexts,
  subscriberOf,
  userWith,
} from '../plugins/mqtt/support/sessions.ts';
import { startStompNode } from '../support/stomp/node.ts';
import { eventually } from '../support/wait-for.ts';
import { AuthServer } from './support/auth-server.ts';
import { TestSigner } from './support/tokens.ts';
import { startWithdrawals } from './support/withdrawals.ts';

const { api, parts, ports, channelOf, limitTopics } = await startWithdrawals();

const limit = (user: string, read: string, exchange = user) =>
  api.ok('PUT', `/api/topic-permissions/%2F/${user}`, { exchange, write: '.*', read });

async function send(channel: amqp.ConfirmChannel, exchange: string, key: string, options = {}): Promise<void> {
  channel.publish(exchange, key, Buffer.from(key), options);
  await channel.waitForConfirms();
}

async function drain(channel: amqp.Channel, queue: string): Promise<string[]> {
  const message = await channel.get(queue, { noAck: true });
  return message === false ? [] : [String(message.content), ...(await drain(channel, queue))];
}

/** The user binds its queue to the topics `secret` and `news` of its exchange. */
async function subscribe(t: TestContext, user: string, queue: amqp.Options.AssertQueue = {}, exchange = {}) {
  await userWith(api, user, '.*');
  const { channel: operator } = await channelOf(t, 'guest', ports.amqp, 'guest');
  const { connection, channel } = await channelOf(t, user);
  await channel.on('error', () => {}).assertExchange(user, 'topic', exchange);
  await channel.assertQueue(user, queue);
  for (const key of ['secret', 'news']) await channel.bindQueue(user, user, key);
  const publishBoth = async (): Promise<void> => {
    for (const key of ['secret', 'news']) await send(operator, user, key);
  };
  return { connection, channel, operator, publishBoth };
}

async function listed(exchange: string): Promise<string[]> {
  const rows: Record<string, unknown>[] = await api.ok('GET', `/api/exchanges/%2F/${exchange}/bindings/source`);
  return rows.map(({ routing_key, user, suspended }) => `${routing_key} ${user}${suspended ? ' suspended' : ''}`);
}

describe('the consumer of a durable queue', () => {
  test('needs only the right to read it, and removes its own binding without any other', async (t) => {
    const { channel, operator, publishBoth } = await subscribe(t, 'orders');
    await operator.bindQueue('orders', 'orders', 'other');
    await channel.assertExchange('orders-in', 'topic');
    await channel.bindQueue('orders', 'orders-in', 'k');
    await api.ok('PUT', '/api/permissions/%2F/orders', { configure: '', write: '', read: '^orders$' });
    await send(operator, 'orders-in', 'k');
    await publishBoth();
    assert.deepEqual(await drain(channel, 'orders'), ['k', 'secret', 'news']);
    await channel.unbindQueue('orders', 'orders-in', 'k');
    assert.deepEqual(await listed('orders-in'), []);
    await assert.rejects(channel.unbindQueue('orders', 'orders', 'other'), /write access to queue 'orders'/);
  });

  test('gets messages after the user of the binding was deleted', async (t) => {
    const { operator, publishBoth } = await subscribe(t, 'deployer');
    await api.ok('DELETE', '/api/users/deployer');
    await publishBoth();
    assert.deepEqual(await drain(operator, 'deployer'), ['secret', 'news']);
  });

  test('keeps earlier messages, and gets later ones of a topic only while its permission allows them', async (t) => {
    const { channel, operator, publishBoth } = await subscribe(t, 'paused');
    await publishBoth();
    await limit('paused', '^news');
    await publishBoth();
    await send(operator, 'paused', 'other', { CC: ['secret'] });
    assert.deepEqual(await drain(channel, 'paused'), ['secret', 'news', 'news']);
    assert.deepEqual(await listed('paused'), ['news paused', 'secret paused suspended']);
    await api.ok('DELETE', '/api/topic-permissions/%2F/paused');
    await publishBoth();
    assert.deepEqual(await drain(channel, 'paused'), ['secret', 'news']);
  });
});

describe('a suspended binding', () => {
  // The queue `IT` lets every message expire. Each way leads from there to the queue `IT-out`.
  type Way = (on: amqp.Channel, it: string) => Promise<unknown>;
  const bound =
    (type: string, keys: readonly string[]): Way =>
    async (on, it) => {
      await on.assertExchange(`${it}-x`, type);
      for (const key of keys) await on.bindQueue(`${it}-out`, `${it}-x`, key);
    };
  const alternate: Way = async (on, it) => {
    await bound('fanout', [''])(on, it);
    await on.assertExchange(`${it}-first`, 'direct', { alternateExchange: `${it}-x` });
  };
  const ways: readonly [string, string, string | null, Way][] = [
    ['a fanout exchange', 'IT-x', null, bound('fanout', [''])],
    ['a direct exchange', 'IT-x', null, bound('direct', ['secret', 'news'])],
    ['a pattern', 'IT-x', null, bound('topic', ['#'])],
    ['a fixed key', 'IT-x', 'out', bound('direct', ['out'])],
    ['the default exchange', '', 'IT-out', async () => {}],
    ['an allowed key of the same exchange', 'IT', 'news.IT', (on, it) => on.bindQueue(`${it}-out`, it, `news.${it}`)],
    ['an alternate exchange', 'IT-first', null, alternate],
  ];
  for (const [index, [name, exchange, key, open]] of ways.entries()) {
    for (const origin of ['arguments', 'a later policy']) {
      test(`sends no dead letters through ${name}, set by ${origin}`, async (t) => {
        const user = `way${index}-${origin.length}`;
        const keys = {
          'dead-letter-exchange': exchange.replace('IT', user),
          ...(key !== null && { 'dead-letter-routing-key': key.replace('IT', user) }),
        };
        const values = Object.fromEntries(Object.entries(keys).map(([it, value]) => [`x-${it}`, value]));
        const queue = { messageTtl: 0, arguments: origin === 'arguments' ? values : {} };
        const { channel, publishBoth } = await subscribe(t, user, queue);
        await limit(user, '^news');
        await channel.assertQueue(`${user}-out`);
        await open(channel, user);
        if (origin !== 'arguments')
          await api.ok('PUT', `/api/policies/%2F/${user}`, { pattern: `^${user}$`, definition: keys });
        const first = Promise.withResolvers<amqp.ConsumeMessage | null>();
        await channel.consume(`${user}-out`, first.resolve);
        await publishBoth();
        assert.equal(String((await first.promise)?.content), 'news');
      });
    }
  }

  test('sends nothing to another exchange', async (t) => {
    const { channel, publishBoth } = await subscribe(t, 'chain');
    await channel.assertQueue('chain-out');
    await bound('fanout', [''])(channel, 'chain');
    for (const key of ['secret', 'news']) await channel.bindExchange('chain-x', 'chain', key);
    await limit('chain', '^news');
    await publishBoth();
    assert.deepEqual(await drain(channel, 'chain-out'), ['news']);
  });

  test('leaves its messages to the alternate exchange, and keeps an auto-delete exchange', async (t) => {
    const options = { autoDelete: true, alternateExchange: 'spare-x' };
    const { channel, operator, publishBoth } = await subscribe(t, 'spare', {}, options);
    await operator.assertQueue('spare-out');
    await bound('fanout', [''])(operator, 'spare');
    await limit('spare', '^news');
    await publishBoth();
    assert.deepEqual(await drain(operator, 'spare-out'), ['secret']);
    await channel.unbindQueue('spare', 'spare', 'news');
    assert.deepEqual(await listed('spare'), ['secret spare suspended']);
    await channel.unbindQueue('spare', 'spare', 'secret');
    await assert.rejects(channel.checkExchange('spare'), /404/);
  });

  test('is judged with the client id and the levels of its MQTT session', async (t) => {
    const login = await userWith(api, 'fleet', '^fleet\\.{client_id}\\.');
    const { channel } = await channelOf(t, 'fleet');
    await channel.assertQueue('fleet-dead');
    const definition = { 'message-ttl': 0, 'dead-letter-exchange': '', 'dead-letter-routing-key': 'fleet-dead' };
    await api.ok('PUT', '/api/policies/%2F/fleet', { pattern: '^mqtt-subscription-truck', definition });
    const client = await subscriberOf(ports.mqtt!, 'fleet/truck.1/secret/+', { ...login, ...persistent('truck.1') });
    await client.subscribe('fleet/truck.1/news', 1);
    await client.disconnect();
    await eventually(0, async () => (await channel.checkQueue('mqtt-subscription-truck.1qos1')).consumerCount);
    await limitTopics('fleet', '^fleet\\.{client_id}\\.news');
    await publishAll(ports.mqtt!, 'fleet/truck.1/secret/a.b', 'secret');
    await publishAll(ports.mqtt!, 'fleet/truck.1/news', 'news');
    assert.equal(
      String((await new Promise<amqp.Message | null>((on) => channel.consume('fleet-dead', on)))?.content),
      'news',
    );
  });

  test('follows the permission of a user whose name continues that of its own', async (t) => {
    const { channel } = await subscribe(t, 'ann');
    await limit('ann', '^{username}\\.');
    await channel.bindQueue('ann', 'ann', 'ann.lee.#');
    await userWith(api, 'ann.lee', '.*');
    await limit('ann.lee', '^{username}\\.', 'ann');
    assert.ok((await listed('ann')).includes('ann.lee.# ann suspended'));
    await api.ok('DELETE', '/api/users/ann.lee');
    assert.ok((await listed('ann')).includes('ann.lee.# ann'));
  });

  test('is found among more bindings than one turn checks, and a preview names the first hundred', async (t) => {
    await subscribe(t, 'many');
    const bindings = Array.from({ length: 3 * CHECKED_PER_TURN }, (_, index) => ({
      ...{ source: 'many', destination: 'many', destination_type: 'queue' },
      ...{ routing_key: `k${index}`, user: 'many' },
    }));
    await api.ok('POST', '/api/definitions/%2F', { bindings });
    const sentences = await previewOf('many', '^(news|secret)');
    assert.equal(sentences[100], `Suspends ${bindings.length - 100} further bindings.`);
    await limit('many', '^(news|secret)');
    await eventually(bindings.length, async () => (await listed('many')).filter((it) => /suspended/.test(it)).length);
  });

  async function previewOf(user: string, read: string): Promise<string[]> {
    const query = new URLSearchParams({ exchange: user, write: '.*', read });
    const { effects } = await api.ok('GET', `/api/preview/topic-permissions/%2F/${user}?${query}`);
    return effects.map(({ sentence }: { sentence: string }) => sentence);
  }

  test('is named by the preview with the other consumers of its queue, and by explain route', async (t) => {
    const { channel, operator } = await subscribe(t, 'shown');
    await channel.consume('shown', () => {}, { consumerTag: 'own' });
    await operator.consume('shown', () => {}, { consumerTag: 'audit' });
    const binding = "the binding of user 'shown' from exchange 'shown' to queue 'shown' with key 'secret'";
    const [first, ...rest] = await previewOf('shown', '^news');
    assert.equal(first, `Suspends ${binding}. Its messages also stop for 1 other consumer: 'audit of guest'.`);
    assert.match(rest.join('\n'), /^A suspended binding routes nothing[^\n]*$/);
    assert.deepEqual(await listed('shown'), ['news shown', 'secret shown']);
    await limit('shown', '^news');
    assert.deepEqual(await previewOf('shown', '.*'), [`Resumes ${binding}.`]);
    const explain = async (key: string) =>
      JSON.stringify(await api.ok('GET', `/api/explain/route/%2F/shown?queue=shown&routing_key=${key}`));
    assert.ok((await explain('secret')).includes(binding));
    assert.match(await explain('secret'), /goes to no queue/);
    assert.match(await explain('secret'), /which a topic permission of user 'shown' suspends/);
    assert.doesNotMatch(await explain('news'), /suspend/);
  });

  test('is named by the preview of deleting its user, which resumes it', async (t) => {
    await subscribe(t, 'leaver');
    await limit('leaver', '^news');
    const preview = JSON.stringify(await api.ok('GET', '/api/preview/users/leaver?delete=true'));
    assert.match(preview, /Resumes the binding of user 'leaver' [^"]* key 'secret'/);
  });

  test('raises a warning of the node while it exists, unless it is of an MQTT session', async (t) => {
    const other = await startStompNode(t);
    const warned = () => other.parts.warnings.list().filter((text) => /suspends/.test(text));
    const bind = (destination: string) =>
      other.api.ok('POST', '/api/definitions/shop', {
        queues: [{ name: destination, durable: true }],
        bindings: [{ source: 'amq.topic', destination, destination_type: 'queue', routing_key: 'secret', user: 'ann' }],
      });
    const allow = (read: string) =>
      other.api.ok('PUT', '/api/topic-permissions/shop/ann', { exchange: 'amq.topic', write: '', read });
    await other.api.ok('PUT', '/api/vhosts/shop', {});
    await userWith(other.api, 'ann', '.*');
    await allow('^news');
    await bind('mqtt-subscription-lampqos1');
    assert.deepEqual(warned(), []);
    await bind('feed');
    assert.match(warned().join(), /user 'ann' .* queue 'feed' with key 'secret' in vhost 'shop'/);
    await allow('.*');
    assert.deepEqual(warned(), []);
    await allow('^news');
    assert.equal(warned().length, 1);
    await other.api.ok('DELETE', '/api/vhosts/shop');
    await eventually([], warned);
  });

  test('stays suspended after an export and an import', async (t) => {
    const { operator, publishBoth } = await subscribe(t, 'saved');
    await limit('saved', '^news');
    const { bindings } = await api.ok('GET', '/api/definitions/%2F');
    await operator.deleteQueue('saved');
    await operator.assertQueue('saved');
    const own = bindings.filter(({ source }: { source: string }) => source === 'saved');
    await api.ok('POST', '/api/definitions/%2F', { bindings: own });
    await publishBoth();
    assert.deepEqual(await drain(operator, 'saved'), ['news']);
  });
});

describe('a bind by another user', () => {
  test('takes a binding over without a gap, also the last one of an auto-delete exchange', async (t) => {
    const { channel, operator } = await subscribe(t, 'gapless', {}, { autoDelete: true });
    await channel.unbindQueue('gapless', 'gapless', 'news');
    const { channel: binder } = await channelOf(t, 'guest', ports.amqp, 'guest');
    let [isDone, count] = [false, 0];
    const changed = binder.bindQueue('gapless', 'gapless', 'secret').then(() => limit('gapless', '^news'));
    void changed.finally(() => (isDone = true));
    for (; !isDone; count++) await send(operator, 'gapless', 'secret');
    await send(operator, 'gapless', 'secret');
    assert.equal((await drain(channel, 'gapless')).length, count + 1);
    assert.deepEqual(await listed('gapless'), ['secret guest']);
  });

  test('resumes a suspended binding, which its former user cannot take back', async (t) => {
    const { channel, operator, publishBoth } = await subscribe(t, 'resumed');
    await limit('resumed', '^news');
    await publishBoth();
    await operator.bindQueue('resumed', 'resumed', 'secret');
    await publishBoth();
    assert.deepEqual(await drain(channel, 'resumed'), ['news', 'secret', 'news']);
    await assert.rejects(channel.bindQueue('resumed', 'resumed', 'secret'), /read access to topic 'secret'/);
  });

  test('succeeds without the metadata log, unless the binding is suspended', async (t) => {
    const { operator } = await subscribe(t, 'stuck');
    await limit('stuck', '^news');
    t.mock.method(parts.metadata, 'propose', () => Promise.reject(new MetadataUnavailable('the disk is full')));
    await operator.bindQueue('stuck', 'stuck', 'news');
    await assert.rejects(operator.on('error', () => {}).bindQueue('stuck', 'stuck', 'secret'));
    assert.deepEqual(await listed('stuck'), ['news stuck', 'secret stuck suspended']);
  });

  test('gives a queue back to a user who is refused it while nodes of the previous release may route', async (t) => {
    const { connection, operator } = await subscribe(t, 'mixed');
    const { view } = parts.metadata;
    const get = view.get.bind(view);
    t.mock.method(view, 'get', (...[table, key]: Parameters<typeof get>) =>
      table === 'cluster' ? { ...get(table, key), featureLevel: 21 } : get(table, key),
    );
    const read = async () => (await connection.createChannel()).on('error', () => {}).get('mixed');
    await limit('mixed', '^news');
    await assert.rejects(read(), /topic 'secret'/);
    await operator.bindQueue('mixed', 'mixed', 'secret');
    assert.deepEqual(await listed('mixed'), ['news mixed', 'secret guest']);
    assert.equal(await read(), false);
  });
});

test('only a user with the right to each of its bindings takes over an MQTT session', async (t) => {
  const { channel: operator } = await channelOf(t, 'guest', ports.amqp, 'guest');
  const names = '^(mqtt-subscription-|amq\\.topic$)';
  const [bob, eve] = [await userWith(api, 'bob', '.*', names), await userWith(api, 'eve', '.*', names)];
  await (await subscriberOf(ports.mqtt!, 'lamp', { ...bob, ...persistent('lamp') })).disconnect();
  await operator.assertExchange('private', 'fanout');
  await operator.bindQueue('mqtt-subscription-lampqos1', 'private', '');
  await send(operator, 'private', 'first');
  for (const clean of [false, true])
    await assert.rejects(connect5(ports.mqtt!, { ...eve, ...persistent('lamp'), clean }), /135/);
  assert.deepEqual(await receiveTexts(await connect5(ports.mqtt!, { ...bob, ...persistent('lamp') }), 1), ['first']);
  await userWith(api, 'eve', '.*');
  assert.equal((await connect5(ports.mqtt!, { ...eve, ...persistent('lamp') })).connack.sessionPresent, true);
});

describe('a user with external rights', () => {
  test('is refused a queue only if its token names other topics of the exchange', async (t) => {
    const signer = new TestSigner();
    const trusting = await startNode({ config: signer.settings });
    t.after(() => trusting.stop());
    const open = async (scope: string) =>
      (await channelOf(t, '', trusting.ports.amqp, await signer.sign({ scope }))).channel.on('error', () => {});
    const deployment = await open('mq.configure:*/* mq.write:*/*/* mq.read:*/*/*');
    await deployment.assertQueue('in', { deadLetterExchange: '', deadLetterRoutingKey: 'out' });
    await deployment.assertQueue('out');
    await deployment.bindQueue('in', 'amq.topic', 'secret');
    await send(deployment, 'amq.topic', 'secret');
    const runtime = await open('mq.read:*/in');
    assert.deepEqual(await drain(runtime, 'in'), ['secret']);
    for (const scope of ['mq.read:*/*', 'mq.read:*/* mq.write:*/*/* mq.read:*/other/news'])
      assert.equal(await (await open(scope)).get('in'), false);
    await assert.rejects(runtime.unbindQueue('in', 'amq.topic', 'secret'), /write access to queue 'in'/);
    const narrow = await open('mq.read:*/*/news');
    assert.equal(await narrow.get('out'), false);
    await assert.rejects(narrow.get('in'), /topic 'secret'/);
    const writer = await open('mq.write:*/in mq.read:*/*/news');
    await writer.unbindQueue('in', 'amq.topic', 'secret');
    assert.equal(await writer.get('in'), false);
  });

  test('keeps its binding beside an internal user of its name, and is asked at its login server', async (t) => {
    const server = await AuthServer.start();
    t.after(() => server.stop());
    const config = { ...server.settings(), 'auth_backends.1': 'internal', 'auth_backends.2': 'http' };
    const other = await startApiNode(t, { config });
    await userWith(other.api, 'anna', '^news');
    const open = async () => (await channelOf(t, 'anna', other.node.ports.amqp, 'other')).channel.on('error', () => {});
    const channel = await open();
    await channel.assertQueue('in');
    await channel.bindQueue('in', 'amq.topic', 'secret');
    const definitions = await other.api.ok('GET', '/api/definitions/%2F');
    await channel.deleteQueue('in');
    await other.api.ok('POST', '/api/definitions/%2F', definitions);
    await send(channel, 'amq.topic', 'secret');
    assert.deepEqual(await drain(channel, 'in'), ['secret']);
    const deny = (text: string) => {
      server.answer = (question) => (question.includes(text) ? 'deny' : 'allow');
      return other.api.ok('POST', '/api/operations/clear_auth_backend_cache', {});
    };
    await deny('resource=topic');
    await assert.rejects((await open()).get('in'), /topic 'secret'/);
    await deny('name=amq.topic');
    assert.equal(await (await open()).get('in'), false);
  });
});
