/** Mail that the node receives. */
import assert from 'node:assert/strict';
import { createServer } from 'node:http';
import { createServer as createTcpServer } from 'node:net';
import { test } from 'node:test';
import { setTimeout as delay } from 'node:timers/promises';
import { connect as connectTls } from 'node:tls';
import { AnswerCache, type Question } from '../../../node/access/answer-cache.ts';
import { serve } from '../../plugin-host/tasks/connector.ts';
import { version1 } from '../../support/proxy-headers.ts';
import { eventually } from '../../support/wait-for.ts';
import { amqpClient } from '../management/objects/support.ts';
import { auth, certificates, MAIL, rcpt, SmtpClient, startEmail } from './support.ts';

test('a mail becomes a persistent message, and each refusal has its code and is counted', async (t) => {
  const keys = { max_size: 200_000, 'email_domains.none.test': 'none', 'email_domains.match.test': 'amq.match' };
  const { port, get, channel, countOf, node } = await startEmail(t, keys, {
    'prometheus.tcp.port': 0,
    'prometheus.tcp.ip': '127.0.0.1',
  });
  const client = await SmtpClient.after(t, port, auth());
  assert.equal(await client.send('subject: Grüße\r\nX-Other: 1\r\n\r\n..dot', ['in@EXAMPLE.com']), 250);
  const { content, fields, properties } = await get();
  assert.deepEqual(
    [`${content}`, fields.routingKey, properties.contentType, properties.deliveryMode, properties.headers],
    [
      'subject: Grüße\r\nX-Other: 1\r\n\r\n.dot\r\n',
      'in@example.com',
      'message/rfc822',
      2,
      { Subject: 'Grüße', 'smtp-from': 'anna@example.org', 'smtp-peer': '127.0.0.1', 'smtp-to': 'in@example.com' },
    ],
  );
  for (const address of ['in@other.test', 'unbound@example.com', 'in@[127.0.0.1]', 'postmaster']) {
    assert.deepEqual(await client.say(MAIL, rcpt(address), 'DATA', 'RSET'), [250, 550, 503, 250], address);
  }
  assert.deepEqual(await client.say(MAIL, rcpt('in@none.test'), 'RSET'), [250, 451, 250], 'a missing exchange');

  for (const bytes of [200_001, 1_000_000]) assert.equal(await client.send('x'.repeat(bytes - 2)), 552);
  assert.deepEqual(await client.say(`${MAIL} SIZE=200001`), [552]);
  assert.equal(await client.send('x'.repeat(199_998)), 250);
  assert.equal(`${(await get()).content}`, `${'x'.repeat(199_998)}\r\n`);

  await channel.assertQueue('small', { maxLength: 1, overflow: 'reject-publish' });
  await channel.bindQueue('small', 'amq.match', '', { Subject: 'yes' });
  for (const [subject, code] of [
    ['no', 550],
    ['yes', 250],
    ['yes', 451],
  ]) {
    assert.equal(await client.send(`Subject: ${subject}`, ['a@match.test']), code);
  }

  await channel.bindQueue('in', 'amq.topic', '#');
  const many = Array.from({ length: 101 }, (_, index) => rcpt(`${index}@example.com`));
  assert.deepEqual((await client.say(MAIL, ...many, 'DATA', '.')).slice(-4), [250, 452, 354, 250]);
  assert.equal(await countOf(), 100);
  const metrics = await (await fetch(`http://127.0.0.1:${node.ports.prometheus}/metrics`)).text();
  assert.deepEqual(
    metrics.match(/^smtp_replies_total.*DATA.*/gm),
    [
      [250, 4],
      [552, 2],
      [550, 1],
      [451, 1],
    ].map(([code, count]) => `smtp_replies_total{code="${code}",command="DATA"} ${count}`),
  );
});

test('logins, permissions and connection limits apply in the vhost of each recipient', async (t) => {
  const { port, control, node, countOf } = await startEmail(t, { 'email_domains.shop.test': 'shop/amq.fanout' });
  const stranger = await SmtpClient.after(t, port);
  const wrong = auth('guest', 'wrong');
  assert.deepEqual(await stranger.say('STARTTLS', MAIL, wrong, wrong, wrong), [500, 530, 535, 535, 421]);

  for (const line of ['add_vhost shop', 'add_user anna pw', 'set_permissions -p shop guest .* .* .*'])
    await control(line);
  const { channel: shop } = await amqpClient(node.ports.amqp, 'shop');
  await shop.assertQueue('in');
  await shop.bindQueue('in', 'amq.fanout', '');
  const anna = await SmtpClient.after(t, port);
  assert.deepEqual(await anna.say(auth('anna', 'pw')), [535]);
  await control('set_permissions -p shop anna .* ^other .*');
  assert.deepEqual(await anna.say(auth('anna', 'pw'), MAIL, rcpt(), rcpt('a@shop.test')), [235, 250, 550, 550]);
  await control('delete_user anna');
  assert.equal(await anna.code(), 421);

  const guest = await SmtpClient.after(t, port, auth());
  assert.equal(await guest.send('both', ['in@example.com', 'a@shop.test']), 250);
  assert.deepEqual([await countOf(), (await shop.checkQueue('in')).messageCount], [1, 1]);
  const names = async () => new Set((await control('-s list_connections protocol name')).out.match(/^smtp.*/gm)).size;
  assert.equal(await names(), 2);
  await control('set_user_limits guest {"max-connections":4}');
  assert.deepEqual(await (await SmtpClient.after(t, port)).say(auth()), [454]);
  await guest.say('QUIT');
  await eventually(0, names);
});

test('a login backend that does not answer causes temporary codes, and one that denies permanent codes', async (t) => {
  // The test does not wait until the node gives up a question.
  const { get } = AnswerCache.prototype;
  t.mock.method(AnswerCache.prototype, 'get', function (this: AnswerCache, question: Question) {
    return get.call(this, { ...question, patienceMs: 0 });
  });
  let faulty = { path: '', status: 0 };
  const backend = createServer(({ url = '' }, response) =>
    url.startsWith(`/${faulty.path}?`) ? response.writeHead(faulty.status).end('deny') : response.end('allow'),
  );
  const url = `http://127.0.0.1:${await serve(t, backend)}`;
  const paths = ['user', 'vhost', 'resource', 'topic'].map((path) => [`auth_http.${path}_path`, `${url}/${path}`]);
  const backends = { 'auth_backends.1': 'internal', 'auth_backends.2': 'http', 'auth_http.http_method': 'get' };
  const { port } = await startEmail(t, {}, { ...backends, ...Object.fromEntries(paths) });
  for (const [path, status, codes] of [
    ['user', 503, [454]],
    ['user', 200, [535]],
    ['vhost', 503, [454]],
    ['vhost', 200, [535]],
    ['resource', 503, [235, 250, 451]],
    ['resource', 200, [235, 250, 550]],
    ['topic', 503, [235, 250, 451]],
    ['topic', 200, [235, 250, 550]],
  ] as const) {
    faulty = { path, status };
    const client = await SmtpClient.after(t, port);
    const [login, sender, recipient] = await client.say(auth(`${path}-${status}`, 'pw'), MAIL, rcpt());
    assert.deepEqual(login === 235 ? [login, sender, recipient] : [login], codes, `${path} ${status}`);
  }
});

test('an LDAP server that does not answer causes a temporary code', async (t) => {
  const silent = createTcpServer((socket) => socket.destroy());
  const ldap = { 'auth_ldap.servers.1': '127.0.0.1', 'auth_ldap.port': await serve(t, silent) };
  const { port } = await startEmail(t, {}, { 'auth_backends.1': 'internal', 'auth_backends.2': 'ldap', ...ldap });
  const client = await SmtpClient.after(t, port);
  assert.deepEqual(await client.say(auth('anna', 'pw')), [454]);
});

test('without logins, clients act as the default user, from the address in the PROXY header', async (t) => {
  const keys = { server_auth: false, proxy_protocol: true };
  for (const [user, codes] of [
    [{}, [250, 421]],
    [{ default_user: 'mail', default_pass: 'pw' }, [250, 250]],
  ] as const) {
    const { port, control } = await startEmail(t, { ...keys, ...user });
    await control('add_user mail pw');
    await control('set_permissions mail ^$ amq.topic ^$');
    const client = new SmtpClient(t, port);
    client.socket.write(version1('TCP4 192.0.2.1 192.0.2.2 50000 2525'));
    assert.equal(await client.code(), 220);
    assert.deepEqual(await client.say('EHLO test', MAIL), codes);
  }
});

test("STARTTLS uses the operator's certificate, and discards commands from before the handshake", async (t) => {
  const { authority, config } = certificates();
  const { port, control, node } = await startEmail(
    t,
    { server_starttls: true, 'listeners.ssl.1': '127.0.0.1:0' },
    config,
  );
  const plain = await SmtpClient.after(t, port);
  assert.deepEqual(await plain.say(auth(), `STARTTLS\r\nEHLO inserted\r\n${auth()}`), [538, 220]);
  const trust = { host: '127.0.0.1', ca: authority.cert };
  const secure = new SmtpClient(t, connectTls({ socket: plain.socket, ...trust }));
  assert.deepEqual(await secure.say(MAIL, 'EHLO test', MAIL, 'STARTTLS', auth()), [503, 250, 530, 503, 235]);
  assert.equal(await secure.send('secret'), 250);
  assert.match((await control('-s list_connections protocol ssl')).out, /^smtp\ttrue$/m);

  const implicit = new SmtpClient(t, connectTls({ port: node.portOf('smtp/ssl')!, ...trust }));
  assert.deepEqual([await implicit.code(), ...(await implicit.say('EHLO test', auth()))], [220, 250, 235]);
  await node.stop();
  assert.equal(await secure.next(), '421 plugin rabbitmq_email has stopped');
});

test('with STARTTLS but no certificate, the port stays closed', async (t) => {
  const { port, warnings } = await startEmail(t, { server_starttls: true });
  assert.equal(port, null);
  assert.match(JSON.stringify(warnings()), /SMTP is not served.*ssl_options/);
});

test('mails wait during an alarm, within the limit for unfinished messages', async (t) => {
  const limits = { max_message_size: 100_000, 'warren.unfinished_content_bytes': 100_000 };
  const { port, alarms, control, countOf } = await startEmail(t, { max_size: 90_000 }, limits);
  const [large, small] = [await SmtpClient.after(t, port, auth()), await SmtpClient.after(t, port, auth())];
  alarms.set('memory', true);
  const largeReply = large.send('x'.repeat(80_000));
  await eventually(true, async () => (await control('-s list_connections state')).out.includes('blocked'));
  const smallReply = small.send('x'.repeat(30_000));
  assert.deepEqual([await largeReply, await countOf()], [421, 0]);
  alarms.set('memory', false);
  assert.deepEqual([await smallReply, await countOf()], [250, 1]);

  const broken = await SmtpClient.after(t, port, auth(), MAIL, rcpt(), 'DATA');
  broken.socket.end('x'.repeat(80_000));
  await eventually(1, async () => (await control('-s list_connections protocol')).out.match(/smtp/g)?.length);
  assert.deepEqual([await small.send('x'.repeat(85_000)), await countOf()], [250, 2], 'half a mail is discarded');
});

test('a silent client is disconnected', async (t) => {
  const client = new SmtpClient(t, (await startEmail(t, { idle_timeout: 20 })).port);
  assert.deepEqual([await client.code(), await client.next()], [220, '421 Timeout - closing connection']);
});

test('a pause of the node does not count as the silence of a client', async (t) => {
  const client = await SmtpClient.after(t, (await startEmail(t, { idle_timeout: 1000 })).port);
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 1100);
  await delay(1); // the timers have run
  assert.deepEqual(await client.say('NOOP'), [250]);
});
