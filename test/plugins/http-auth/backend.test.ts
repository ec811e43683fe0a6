/**
 * The HTTP backend: the requests are those that a RabbitMQ 3.13.7 sent to a recording server for the same client, and a
 * slow answer delays only the channel that needs it.
 */

import assert from 'node:assert/strict';
import dns from 'node:dns';
import { after, before, beforeEach, test } from 'node:test';
import { whenDecided } from '../../../node/access/access.ts';
import { hashPassword } from '../../../node/access/password-hash.ts';
import { startNode } from '../../../node/index.ts';
import { AuthServer, HANG_UP } from '../../access/support/auth-server.ts';
import { classicSettings, openTestAccess } from '../../access/support/test-access.ts';
import { TestView } from '../../access/support/test-view.ts';
import { startBroker, type TestBroker } from '../../support/broker/broker.ts';
import { connect } from '../../support/raw-client/connect.ts';
import { RawStompClient } from '../../support/stomp/client.ts';
import { HAS_STOMP } from '../../support/stomp/presence.ts';
import { soonerThan } from '../../support/wait-for.ts';
import { HttpPublisher, pathOf } from '../http-publish/support/client.ts';
import { RawMqttClient } from '../mqtt/support/client.ts';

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
  const text = "ACCESS_REFUSED - configure access to queue 'secret' in vhost '/' refused for user 'curious'";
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
  assert.match(notes[0]!, /^the login server .*: http:\/\/127\.0\.0\.1:\d+\/user: connect ECONNREFUSED/);
  assert.doesNotMatch(notes.join(), /secret/);
});

test('a login is refused if there is no connection within auth_http.connection_timeout', async (t) => {
  t.mock.method(dns, 'lookup', () => {}); // never answers
  const { access, notes } = await openTestAccess(new TestView(), {
    ...server.settings(),
    'auth_http.user_path': 'http://auth.invalid/user',
    'auth_http.connection_timeout': '50',
  });
  assert.equal((await soonerThan(15_000, access.authenticate('anna', 'secret', '::1'))).type, 'refused');
  assert.match(notes[0]!, /no connection within 50 ms/);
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

test('a comma in an answer does not separate tags', async () => {
  const { access } = await openTestAccess(new TestView(), server.settings());
  server.answer = () => 'allow a,administrator b\n';
  const login = await access.authenticate('anna', 'secret', '::1');
  assert.ok(login.type === 'accepted');
  assert.deepEqual(login.tags, ['a,administrator', 'b']);
});

test('the server learns the client id of MQTT in every question, and the vhost of a login that names one', async (t) => {
  const config = {
    ...server.settings(),
    ...classicSettings('[{rabbitmq_mqtt, [{ignore_colons_in_username, true}]}].'),
  };
  const node = await startNode({ mqtt: true, stomp: true, httpPublish: true, config });
  t.after(() => node.stop());
  const login = { clientId: 'lamp', username: '0a:1b', password: Buffer.from('p') };
  const device = await RawMqttClient.connect(node.ports.mqtt!, login);
  await device.publish('a/b', '1', { qos: 1 });
  device.destroy();
  const who = 'username=0a%3A1b&vhost=%2F';
  const variables = 'variable_map.client_id=lamp&variable_map.username=0a%3A1b&variable_map.vhost=%2F';
  assert.deepEqual(server.questions.splice(0), [
    'GET /user?username=0a%3A1b&password=p&vhost=%2F&client_id=lamp',
    `GET /vhost?${who}&ip=127.0.0.1&tags=&client_id=lamp`,
    `GET /resource?${who}&resource=exchange&name=amq.topic&permission=write&tags=&client_id=lamp`,
    `GET /topic?${who}&resource=topic&name=amq.topic&permission=write&tags=&routing_key=a.b&${variables}`,
  ]);
  if (HAS_STOMP) (await RawStompClient.connect(node.ports.stomp!, { login: 's', passcode: 'p' })).destroy();
  const publisher = new HttpPublisher(node.ports.httpPublish!, 'h', 'p');
  await publisher.send('POST', pathOf('amq.direct', 'key')).finally(() => publisher.close());
  assert.deepEqual(
    server.questions.filter((question) => question.includes('/user')),
    [...(HAS_STOMP ? ['GET /user?username=s&password=p&vhost=%2F'] : []), 'GET /user?username=h&password=p&vhost=%2F'],
  );
});

test('cached logins and permissions of one client id or vhost do not apply to another one', async () => {
  const cached = { ...server.settings(), 'auth_backends.1': 'cache', 'auth_cache.cached_backend': 'http' };
  const { access } = await openTestAccess(new TestView(), cached);
  const outcome = async (vhost: string, clientId: string) => {
    const login = await access.authenticate('anna', 'secret', '::1', { vhost, clientId });
    return login.type === 'refused' ? 'refused' : whenDecided(() => login.rights.isAllowed('/', 'read', 'queue', 'q'));
  };
  server.answer = (question) => (/client_id=door|vhost=b|resource.*client_id=fan/.test(question) ? 'deny' : 'allow');
  assert.deepEqual(
    [await outcome('a', 'lamp'), await outcome('a', 'door'), await outcome('b', 'lamp'), await outcome('a', 'fan')],
    [true, 'refused', 'refused', false],
  );
});

test("as an authz backend, the server gets the password and the user's tags, and adds no tags", async () => {
  const view = new TestView();
  view.addUser('anna', hashPassword('secret'), ['monitoring']);
  server.answer = (question) => (question.includes('/user') ? 'allow administrator' : 'allow');
  const variants = [
    { 'auth_backends.1.authz': 'http' },
    { 'auth_backends.1.authz': 'cache', 'auth_cache.cached_backend': 'http' },
    { 'auth_backends.1': 'cache', 'auth_cache.cached_backend': 'internal', 'auth_cache.cached_backend.authz': 'http' },
  ];
  for (const variant of variants) {
    const { access } = await openTestAccess(view, { ...server.settings(), 'auth_backends.1': 'internal', ...variant });
    const login = await access.authenticate('anna', 'secret', '::1');
    assert.ok(login.type === 'accepted');
    assert.deepEqual(login.tags, ['monitoring']);
    await whenDecided(() => login.rights.mayEnterVhost('a'));
    assert.deepEqual(server.questions.splice(0), [
      'GET /user?username=anna&password=secret',
      'GET /vhost?username=anna&vhost=a&ip=%3A%3A1&tags=monitoring',
    ]);
  }
});

test('a redirect is followed with the same question, but only within the origin and not for ever', async (t) => {
  const other = await AuthServer.start();
  t.after(() => other.stop());
  const { access, notes } = await openTestAccess(new TestView(), server.settings('post'));
  const cases = [
    ['301 /moved', 'accepted', /^$/],
    [`308 ${server.url}/moved`, 'accepted', /^$/],
    ['303 /moved', 'refused', /status 303/],
    ['302 /user', 'refused', /more than 5 redirects/],
    [`307 ${other.url}/moved?secret`, 'refused', /redirects to http:[/\d.:]+, expected the same origin/],
  ] as const;
  for (const [redirect, expected, note] of cases) {
    server.answer = (question) => (question === 'POST /moved username=anna&password=secret' ? 'allow' : redirect);
    assert.equal((await access.authenticate('anna', 'secret', '::1')).type, expected);
    assert.match(notes.splice(0).join(), note);
  }
  assert.deepEqual(other.questions, []);
});
