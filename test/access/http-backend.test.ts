/**
 * The HTTP backend: the requests are those that a RabbitMQ 3.13.7 sent to a recording server for the same client, and a
 * slow answer delays only the channel that needs it.
 */
import assert from 'node:assert/strict';
import { after, before, beforeEach, test } from 'node:test';
import { whenDecided } from '../../node/access/access.ts';
import { startBroker, type TestBroker } from '../support/broker/broker.ts';
import { connect } from '../support/raw-client/connect.ts';
import { AuthServer, HANG_UP } from './support/auth-server.ts';
import { openTestAccess } from './support/test-access.ts';
import { TestView } from './support/test-view.ts';

let server: AuthServer;
let broker: TestBroker;

before(async () => {
  server = await AuthServer.start();
  broker = await startBroker({ isOwn: true, settings: server.settings() });
});
after(async () => {
  await broker.stop();
  server.stop();
});
beforeEach(() => {
  server.questions.length = 0;
  server.answer = () => 'allow';
});

test('the requests are those of RabbitMQ', async () => {
  server.answer = (question) => (question.includes('/user') ? 'allow administrator  monitoring' : 'allow');
  const client = await connect(broker.address, { user: 'al ice', password: 'p&w' });
  const channel = await client.openChannel();
  await channel.declareQueue({ queue: 'q 1' });
  await channel.bind('q 1', 'amq.topic', 'a.b');
  channel.publish({ exchange: 'amq.topic', routingKey: 'x.y', body: '1' });
  channel.publish({ exchange: '', routingKey: 'q 1', body: '1' });
  assert.equal((await channel.mustGet('q 1')).body.toString(), '1');
  await client.close();
  const who = 'username=al+ice&vhost=%2F';
  const tags = 'tags=administrator+monitoring';
  const variables = 'variable_map.username=al+ice&variable_map.vhost=%2F';
  assert.deepEqual(server.questions, [
    'GET /user?username=al+ice&password=p%26w',
    `GET /vhost?${who}&ip=127.0.0.1&${tags}`,
    `GET /resource?${who}&resource=queue&name=q+1&permission=configure&${tags}`,
    `GET /resource?${who}&resource=queue&name=q+1&permission=write&${tags}`,
    `GET /resource?${who}&resource=exchange&name=amq.topic&permission=read&${tags}`,
    `GET /topic?${who}&resource=topic&name=amq.topic&permission=read&${tags}&routing_key=a.b&${variables}`,
    `GET /resource?${who}&resource=exchange&name=amq.topic&permission=write&${tags}`,
    `GET /topic?${who}&resource=topic&name=amq.topic&permission=write&${tags}&routing_key=x.y&${variables}`,
    `GET /resource?${who}&resource=exchange&name=amq.default&permission=write&${tags}`,
    `GET /resource?${who}&resource=queue&name=q+1&permission=read&${tags}`,
  ]);
});

test('while a permission is fetched, its channel waits in order, and other channels continue', async () => {
  const client = await connect(broker.address, { user: 'slow', password: 'x' });
  const [waiting, other] = [await client.openChannel(), await client.openChannel()];
  await waiting.declareQueue({ queue: 'held' });
  await other.declareQueue({ queue: 'free' });
  server.answer = (question) => (question.includes('amq.default') ? null : 'allow');
  waiting.publishTo('held', 'first', 'second', 'x'.repeat(150_000));
  await server.asked('amq.default');
  assert.equal((await other.inspect('free')).messages, 0);
  server.answerHeld('allow');
  assert.deepEqual(
    (await waiting.drain('held')).map((body) => body.length),
    [5, 6, 150_000],
  );
  assert.equal(server.questions.filter((question) => question.includes('amq.default')).length, 1);
  await client.close();
});

test('a large message waits for its permission, too', async () => {
  const client = await connect(broker.address, { user: 'large', password: 'x' });
  const channel = await client.openChannel();
  await channel.declareQueue({ queue: 'large' });
  server.answer = (question) => (question.includes('amq.default') ? null : 'allow');
  channel.publishTo('large', 'x'.repeat(300_000), 'small');
  await server.asked('amq.default');
  server.answerHeld('allow');
  assert.deepEqual(
    (await channel.drain('large')).map((body) => body.length),
    [300_000, 5],
  );
  await client.close();
});

test('access is refused if the server denies it or gives no valid answer', async () => {
  for (const answer of ['deny', '', 'allowed', 'error']) {
    server.answer = () => answer;
    await assert.rejects(connect(broker.address, { user: `denied ${answer}`, password: 'x' }), answer);
  }
  server.answer = (question) => (question.includes('name=secret') ? 'deny' : 'allow');
  const client = await connect(broker.address, { user: 'curious', password: 'x' });
  const channel = await client.openChannel();
  const text = "ACCESS_REFUSED - access to queue 'secret' in vhost '/' refused for user 'curious'";
  await channel.refused('queue.declare', { queue: 'secret' }, 403, text);
  await client.close();
});

test('a client cannot connect to a vhost that the server denies', async () => {
  server.answer = (question) => (question.includes('/vhost') ? 'deny' : 'allow');
  await assert.rejects(connect(broker.address, { user: 'outside', password: 'x' }));
});

test('with POST, the parameters are a form; without a server, logins are refused and the log says why', async () => {
  const post = await openTestAccess(new TestView(), server.settings('post'));
  assert.equal((await post.access.authenticate('anna', 'secret', '::1')).type, 'accepted');
  assert.deepEqual(server.questions, ['POST /user username=anna&password=secret']);
  const gone = await AuthServer.start();
  const settings = gone.settings();
  gone.stop();
  const { access, notes } = await openTestAccess(new TestView(), settings);
  assert.equal((await access.authenticate('anna', 'secret', '::1')).type, 'refused');
  assert.match(notes[0]!, /^authentication: http:\/\/127\.0\.0\.1:\d+\/user: connect ECONNREFUSED/);
  assert.doesNotMatch(notes.join(), /secret/);
});

test('answers are used for a limited time, then publishers are checked again', async () => {
  const { access, answers, clock, changes } = await openTestAccess(new TestView(), {
    ...server.settings(),
    'auth_cache.cache_ttl': '10000',
  });
  const login = await access.authenticate('anna', 'secret', '::1');
  assert.ok(login.type === 'accepted');
  const isAllowed = () => login.rights.isAllowed('/', 'read', 'queue', 'q');
  assert.equal(await whenDecided(isAllowed), true);
  server.answer = () => 'deny';
  clock.nowMs += 4999;
  answers.sweep();
  assert.equal(isAllowed(), true);
  clock.nowMs += 1;
  answers.sweep();
  assert.equal(changes.count, 1);
  assert.equal(await whenDecided(isAllowed), false);
  server.answer = () => 'allow';
  answers.clear();
  assert.equal(await whenDecided(isAllowed), true);
  answers.stop();
});

test('a request is repeated if the server closes a reused connection, but not if it closes a new one', async () => {
  const { access } = await openTestAccess(new TestView(), server.settings());
  const answers = ['allow', HANG_UP, 'allow', HANG_UP, HANG_UP];
  server.answer = () => answers.shift() ?? 'allow';
  for (const expected of ['accepted', 'accepted', 'refused']) {
    assert.equal((await access.authenticate('anna', 'secret', '::1')).type, expected);
  }
});

test('an answer above 64 KiB refuses the login, and so does one that does not come in time', async () => {
  const cases = [
    ['allow'.padEnd(65_537), '600000', /longer than 65536 bytes/],
    [null, '50', /no answer within 50 ms/],
  ] as const;
  for (const [answer, timeout, note] of cases) {
    const { access, notes } = await openTestAccess(new TestView(), {
      ...server.settings(),
      'auth_http.request_timeout': timeout,
    });
    server.answer = () => answer;
    assert.equal((await access.authenticate('anna', 'secret', '::1')).type, 'refused');
    assert.match(notes.join(), note);
  }
});
