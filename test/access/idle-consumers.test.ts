/** The login server is asked about a consumer only when there is a message for it, and the last answer is too old. */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { describe, type TestContext, test } from 'node:test';
import { setTimeout as delay, setImmediate } from 'node:timers/promises';
import amqp from 'amqplib';
import rhea from 'rhea';
import { AnswerCache } from '../../node/access/answer-cache.ts';
import { GROWTH_MAX, QUICK_MS } from '../../node/access/growing-limit.ts';
import { CHECKS_AT_ONCE, HOLD_MS_MAX } from '../../node/access/read-guards.ts';
import { SystemClock } from '../../proto/base/time/clock.ts';
import { ReasonCode } from '../../proto/mqtt/errors.ts';
import { startApiNode } from '../plugins/management/support/api.ts';
import { disconnectReason } from '../plugins/mqtt/support/logged-node.ts';
import { persistent, receiveTexts, subscriberOf } from '../plugins/mqtt/support/sessions.ts';
import { RawStreamClient } from '../plugins/stream/raw-client.ts';
import { RawStompClient } from '../support/stomp/client.ts';
import { eventually, waitFor } from '../support/wait-for.ts';
import { AuthServer } from './support/auth-server.ts';

const host = '127.0.0.1';
const TTL_MS = 1000;
const DEVICE = { username: 'anna', password: Buffer.from('pw') };
/** The subject of these tests is that nothing happens while real time passes. */
const idle = () => delay(1.5 * TTL_MS);

async function start(t: TestContext) {
  const server = await AuthServer.start();
  t.after(() => server.stop());
  const backends = { 'auth_backends.1': 'internal', 'auth_backends.2': 'http', 'auth_cache.cache_ttl': TTL_MS };
  const config = { ...server.settings(), ...backends };
  const { node, api } = await startApiNode(t, { mqtt: true, stomp: true, stream: true, config });
  const channelOf = async (username: string, password: string) => {
    const connection = await amqp.connect({ hostname: host, port: node.ports.amqp, username, password });
    t.after(() => connection.close().catch(() => {})); // the node may have stopped
    return connection.on('error', () => {}).createConfirmChannel();
  };
  const operator = await channelOf('guest', 'guest');
  const queue = async (name: string, type = 'classic'): Promise<void> => {
    await operator.assertQueue(name, { arguments: { 'x-queue-type': type } });
    await operator.bindQueue(name, 'amq.topic', 'news');
  };
  const publish = (...texts: readonly string[]): Promise<void> => {
    for (const text of texts) operator.publish('amq.topic', 'news', Buffer.from(text));
    return operator.waitForConfirms();
  };
  return { server, ports: node.ports, api, operator, queue, publish, channel: await channelOf('anna', 'pw') };
}

describe('with a login server', { concurrency: true }, () => {
  test('idle consumers cause no request, and a withdrawn right ends them before their next message', async (t) => {
    const { server, ports, api, operator, queue, publish, channel } = await start(t);
    const names = ['a091', 'a10', 'stomp', 'http', 'no-ack', 'auto'];
    for (const name of names) await queue(name);
    await queue('quorum', 'quorum');
    await queue('log', 'stream');
    const received: unknown[] = [];
    await channel.consume('a091', (message) => received.push(message));
    for (const name of ['no-ack', 'quorum']) await channel.consume(name, (it) => received.push(it), { noAck: true });
    const options = { host, port: ports.amqp, reconnect: false, username: 'anna', password: 'pw' };
    const connection = rhea
      .create_container()
      .connect(options)
      .on('disconnected', () => {});
    t.after(() => connection.close());
    const receiver = connection.open_receiver('/queues/a10').on('message', (it) => received.push(it));
    await once(receiver, 'receiver_open');
    const stomp = await RawStompClient.connect(ports.stomp!, { login: 'anna', passcode: 'pw' });
    await stomp.request('SUBSCRIBE', { id: 1, destination: '/amq/queue/stomp', ack: 'client' });
    await stomp.request('SUBSCRIBE', { id: 2, destination: '/amq/queue/auto' });
    const device = await subscriberOf(ports.mqtt!, 'news', { ...DEVICE, ...persistent('device') });
    const stream = await RawStreamClient.connect(ports.stream!, { user: 'anna', password: 'pw' });
    await stream.subscribe(1, 'log');
    const headers = { authorization: `Basic ${btoa('anna:pw')}`, accept: 'text/event-stream' };
    const events = await fetch(`http://${host}:${api.port}/api/consume/%2F/http`, { headers });

    await idle(); // for renewals that the subscriptions have begun
    server.questions.length = 0;
    server.answer = (question) => (question.includes('permission=read') ? 'deny' : 'allow');
    await idle();
    assert.deepEqual(server.questions, []);

    const ended = Promise.all([once(channel, 'error'), once(receiver, 'receiver_error')]);
    await publish('private');
    assert.match(String((await ended)[0]), /403.*read access to queue/);
    assert.match(await stomp.error(), /read access to queue/);
    assert.equal(await disconnectReason(device), ReasonCode.notAuthorized);
    assert.match(await stream.closing(), /read access to queue 'log'/);
    assert.doesNotMatch(await events.text(), /private/);
    assert.deepEqual(received, []);
    for (const name of [...names, 'quorum', 'mqtt-subscription-deviceqos1']) {
      await eventually(1, async () => (await operator.checkQueue(name)).messageCount);
    }
  });

  test('the stored offset of a stream does not pass the message that a denial has held back', async (t) => {
    const { server, ports, api, queue, publish } = await start(t);
    await queue('log', 'stream');
    const subscribe = async (login: string, passcode: string) => {
      const client = await RawStompClient.connect(ports.stomp!, { login, passcode });
      const tracking = { 'x-stream-automatic-offset-tracking': true };
      await client.request('SUBSCRIBE', { id: 'job', destination: '/amq/queue/log', ...tracking });
      return client;
    };
    const revoked = await subscribe('anna', 'pw');
    await publish('read');
    assert.deepEqual(await revoked.bodies(1), ['read']);
    await idle();
    server.answer = () => 'deny';
    await publish('held');
    assert.match(await revoked.error(), /read access to queue/);
    await eventually(0, async () => (await api.ok('GET', '/api/queues/%2F/log')).consumers);
    const next = await subscribe('guest', 'guest');
    await publish('later');
    assert.deepEqual(await next.bodies(1), ['held']);
  });

  for (const [state, answer] of [
    ['allows', 'allow'],
    ['is missing behind its proxy', '404 '],
    ['hangs', null],
  ] as const) {
    test(`consumers get their messages in order while the server ${state}`, async (t) => {
      const { server, ports, api, operator, publish, channel } = await start(t);
      await operator.assertQueue('temporary', { autoDelete: true, durable: false });
      await operator.bindQueue('temporary', 'amq.topic', 'news');
      const received: string[] = [];
      await channel.consume('temporary', (message) => received.push(String(message?.content)), { noAck: true });
      const device = await subscriberOf(ports.mqtt!, 'news', DEVICE);
      server.answer = () => answer;
      await idle();
      const texts = Array.from({ length: 200 }, (_, index) => String(index));
      await publish(...texts);
      assert.deepEqual(await receiveTexts(device, texts.length), texts);
      await eventually(texts, () => received);
      await eventually(0, async () => (await api.ok('GET', '/api/queues/%2F/temporary')).messages);
    });
  }

  test('a queue for all dead letters costs no question about the bindings of other queues', async (t) => {
    const { server, operator, channel } = await start(t);
    await operator.assertQueue('dead');
    await operator.assertQueue('work', { deadLetterExchange: '', deadLetterRoutingKey: 'dead' });
    await channel.bindQueue('work', 'amq.topic', 'key');
    const askedKeys = () => new Set(server.questions.flatMap((it) => /routing_key=([^&]*)/.exec(it)?.[1] ?? []));
    await idle();
    server.questions.length = 0;
    await channel.get('dead');
    assert.deepEqual(askedKeys(), new Set());
    await channel.get('work');
    assert.deepEqual(askedKeys(), new Set(['key']));
  });

  test('an UNSUBSCRIBE behind an ACK passes no message to a revoked user', async (t) => {
    const { server, ports, operator, queue, publish } = await start(t);
    await queue('q');
    const stomp = await RawStompClient.connect(ports.stomp!, { login: 'anna', passcode: 'pw' });
    await stomp.request('SUBSCRIBE', { id: 1, destination: '/amq/queue/q', ack: 'client', 'prefetch-count': 1 });
    await publish('read');
    const { headers } = await stomp.next('MESSAGE');
    server.answer = () => 'deny';
    await idle();
    await publish('private');
    stomp.socket.write(`ACK\nid:${headers['ack']}\n\n\0UNSUBSCRIBE\nid:1\nreceipt:end\n\n\0`);
    await stomp.next('RECEIPT');
    await eventually(1, async () => (await operator.checkQueue('q')).messageCount);
  });

  test('a cancel returns the message that waits for the server to its queue', async (t) => {
    const { server, operator, queue, publish, channel } = await start(t);
    await queue('q');
    const received: string[] = [];
    const { consumerTag } = await channel.consume('q', (it) => received.push(String(it?.content)), { noAck: true });
    server.answer = () => null;
    await idle();
    await publish('held');
    await channel.cancel(consumerTag);
    await eventually(1, async () => (await operator.checkQueue('q')).messageCount);
    assert.deepEqual(received, []);
  });
});

function guardsOf(t: TestContext) {
  const answers = new AnswerCache(new SystemClock(), 3_600_000, () => {});
  t.after(() => answers.stop());
  const waiting: ((isAllowed: boolean) => void)[] = [];
  const ask = () => new Promise<boolean>((resolve) => waiting.push(resolve));
  const checkOf = (text: string) => () =>
    void answers.get({ text, loginAtMs: -1, server: { isSilent: false }, patienceMs: 0, ask });
  const create = (text: string, onOpen = () => {}) => answers.guards.create(() => [checkOf(text)], onOpen);
  return { answers, waiting, create, checkOf };
}

for (const [speed, answerMs, atOnceMax] of [
  ['slow', QUICK_MS, CHECKS_AT_ONCE],
  ['quick', QUICK_MS - 1, GROWTH_MAX * CHECKS_AT_ONCE],
] as const) {
  test(`a message for many consumers asks a ${speed} server ${atOnceMax} questions at once`, async (t) => {
    const { answers, waiting, create } = guardsOf(t);
    const guards = Array.from({ length: 600 }, (_, index) => create(String(index)));
    assert.ok(guards.every((guard) => guard.admits()));
    t.mock.timers.enable({ apis: ['setTimeout', 'setInterval'] });
    answers.expire();
    assert.ok(!guards.some((guard) => guard.admits()));
    const counts: number[] = [];
    for (let left = guards.length; left > 0; left -= counts.at(-1)!) {
      // Checks pause when they have used their share of a turn.
      for (let turn = 0; turn < 20 || waiting.length === 0; turn++) await setImmediate();
      counts.push(waiting.length);
      t.mock.timers.tick(answerMs);
      for (const answer of waiting.splice(0)) answer(true);
    }
    assert.deepEqual([counts[0], Math.max(...counts)], [CHECKS_AT_ONCE, atOnceMax]);
  });
}

test('a consumer waits for its turn while the server answers, and at most a second for a silent one', async (t) => {
  const { answers, waiting, create } = guardsOf(t);
  const guards = Array.from({ length: 200 }, (_, index) => create(String(index)));
  const admitted = () => guards.filter((guard) => guard.admits()).length;
  t.mock.timers.enable({ apis: ['setTimeout', 'setInterval'] });
  answers.expire();
  for (let checked = 0; checked < 3 * CHECKS_AT_ONCE; checked += CHECKS_AT_ONCE) {
    assert.equal(admitted(), checked);
    while (waiting.length < CHECKS_AT_ONCE) await setImmediate();
    t.mock.timers.tick(HOLD_MS_MAX - 1);
    for (const answer of waiting.splice(0)) answer(true);
    while (waiting.length < CHECKS_AT_ONCE) await setImmediate();
  }
  assert.equal(admitted(), 3 * CHECKS_AT_ONCE);
  t.mock.timers.tick(HOLD_MS_MAX);
  assert.equal(admitted(), 200);
});

test('each answer of a check has its own second', async (t) => {
  const { answers, waiting, checkOf } = guardsOf(t);
  const parts = ['exchange', 'topic', 'other topic'].map(checkOf);
  const check = (): void => {
    for (const part of parts) part();
  };
  const guard = answers.guards.create(() => [check], t.mock.fn());
  t.mock.timers.enable({ apis: ['setTimeout', 'setInterval'] });
  answers.expire();
  assert.ok(!guard.admits());
  for (const _ of parts) {
    while (waiting.length === 0) await setImmediate();
    t.mock.timers.tick(HOLD_MS_MAX - 1);
    assert.ok(!guard.admits());
    waiting.shift()!(true);
  }
  while (!guard.admits()) await setImmediate();
});

test('a check during which an answer has turned into a denial is repeated', async (t) => {
  const { answers, waiting, create } = guardsOf(t);
  const guard = create('any key');
  answers.expire();
  assert.ok(!guard.admits());
  while (waiting.length === 0) await setImmediate();
  answers.guards.expire();
  waiting.shift()!(true);
  while (guard.progress !== null) await setImmediate();
  const { mock } = t.mock.method(answers.guards, 'enqueue');
  guard.admits();
  assert.equal(mock.callCount(), 1);
});

test('consumers with a thousand bindings do not hold the delivery of another one', async (t) => {
  const { answers, waiting, create, checkOf } = guardsOf(t);
  const checks = Array.from({ length: 1000 }, (_, index) => checkOf(String(index)));
  const guards = [
    ...Array.from({ length: 16 }, () => answers.guards.create(() => checks, assert.fail)),
    create('other'),
  ];
  answers.expire();
  assert.ok(!guards.some((guard) => guard.admits()));
  let count = 0;
  for (; count < 100 && !guards.at(-1)!.admits(); count++) {
    while (waiting.length === 0) await setImmediate();
    waiting.shift()!(true);
  }
  assert.ok(count < 20, `it waits for ${count} answers`);
  answers.guards.holding.clear();
});

test('a consumer with a thousand bindings asks several questions at once, and waits for all answers', async (t) => {
  const { answers, waiting, checkOf } = guardsOf(t);
  const checks = Array.from({ length: 1000 }, (_, index) => checkOf(String(index)));
  const guard = answers.guards.create(
    () => checks,
    () => {},
  );
  answers.expire();
  assert.ok(!guard.admits());
  await waitFor(() => waiting.length === CHECKS_AT_ONCE);
  const late = waiting.shift()!;
  for (let count = 1; count <= checks.length - 8; count++) {
    while (waiting.length === 0) await setImmediate();
    waiting.shift()!(true);
  }
  await setImmediate();
  assert.ok(!guard.admits());
  late(true);
  while (!guard.admits()) {
    waiting.shift()?.(true);
    await setImmediate();
  }
});

test('a busy consumer does not wait for a check that takes less than a period', async (t) => {
  const { answers, waiting, create } = guardsOf(t);
  const guard = create('busy', assert.fail);
  for (let period = 0; period < 10; period++) {
    answers.guards.period++;
    assert.ok(guard.admits());
    await setImmediate();
    waiting.shift()?.(true);
    while (guard.progress !== null) await setImmediate();
  }
});

test('a busy consumer waits when its last check is too old, and only once for a silent server', async (t) => {
  const { answers, waiting, create } = guardsOf(t);
  const onOpen = t.mock.fn();
  const guard = create('busy', onOpen);
  t.mock.timers.enable({ apis: ['setTimeout', 'setInterval'] });
  answers.guards.period++;
  assert.ok(guard.admits());
  while (waiting.length === 0) await setImmediate();
  answers.guards.period++;
  assert.ok(!guard.admits());
  t.mock.timers.tick(HOLD_MS_MAX);
  assert.equal(onOpen.mock.callCount(), 1);
  for (let period = 0; period < 10; period++) {
    answers.guards.period++;
    assert.ok(guard.admits());
    await setImmediate();
  }
  assert.equal(waiting.length, 1);
  waiting.shift()!(true);
  while (guard.progress !== null) await setImmediate();
  answers.expire();
  assert.ok(!guard.admits());
});
