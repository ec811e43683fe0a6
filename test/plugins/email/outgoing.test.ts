/** Mail that the node sends to a relay of the test. */
import assert from 'node:assert/strict';
import { type TestContext, test } from 'node:test';
import type { Options } from 'amqplib';
import { eventually, waitFor } from '../../support/wait-for.ts';
import { certificates, type Keys, startEmail, startRelay } from './support.ts';

/** Dead letters go to the queue `in`. A single requeue would cause one. */
async function startSending(context: TestContext, keys: Keys) {
  const started = await startEmail(context, keys);
  const { channel, admin } = started;
  const quorum = { 'x-queue-type': 'quorum', 'x-delivery-limit': 0 };
  await channel.assertQueue('out', { deadLetterExchange: '', deadLetterRoutingKey: 'in', arguments: quorum });
  await channel.bindQueue('out', 'amq.fanout', '');
  const send = (to: string, options: Options.Publish = {}) =>
    channel.publish('amq.fanout', to, Buffer.from(to), options);
  const shows = (pattern: RegExp) =>
    eventually(true, async () => pattern.test(JSON.stringify(await admin.tasks.list({}))));
  return { ...started, send, shows };
}

test('4xx is retried while other mail is sent, and only a 5xx about the mail is dead-lettered', async (t) => {
  const { keys, mails, refusals } = await startRelay(t);
  const { send, get, countOf, shows } = await startSending(t, { ...keys, client_sender: 'bounces' });
  const cases = [
    ['RCPT', 'grey@a.test', '450 try later'],
    ['DATA', 'busy@a.test', '451 try later'],
    ['RCPT', 'far@a.test', '554 5.7.1 <far@a.test>: Relay access denied'],
    ['RCPT', 'sender@a.test', '550 5.1.1 <sender@a.test>: User unknown in relay recipient table'],
    ['DATA', 'spam@a.test', '554 5.7.1 spam'],
  ] as const;
  for (const [step, to, reply] of cases) {
    refusals.set(`${step} ${to}`, reply);
    send(to);
  }
  send('a@a.test,b@a.test');
  send('anna', { headers: { Subject: 'Hello' }, CC: 'other@a.test' });
  await waitFor(() => mails.length === 1);
  assert.deepEqual([mails[0]!.from, mails[0]!.to], ['bounces@example.com', 'anna@example.com']);
  assert.match(mails[0]!.content, /Subject: Hello\r\nFrom: noreply@example.com\r\n.*\r\n\r\nanna\r\n$/s);
  refusals.clear();
  await shows(/"sent":4/);
  assert.deepEqual(mails.map(({ to }) => to).sort(), ['anna@example.com', 'busy@a.test', 'far@a.test', 'grey@a.test']);
  await eventually(3, countOf);
  for (const to of ['sender@a.test', 'spam@a.test', 'a@a.test,b@a.test']) assert.equal(`${(await get()).content}`, to);
});

test('refused mails of any size block no other mail, and are sent when the relay takes them', async (t) => {
  const { keys, mails, refusals } = await startRelay(t);
  const { channel, send, shows, countOf } = await startSending(t, keys);
  const large = ['a', 'b', 'c', 'd', 'e'].map((name) => `${name}@far.test`);
  for (const to of large) {
    refusals.set(`RCPT ${to}`, to < 'c' ? '450 4.2.0 greylisted' : '554 5.7.1 Relay access denied');
    // A multipart body is not encoded, which is faster.
    channel.publish('amq.fanout', to, Buffer.alloc(9 << 20, `${to.repeat(90)}\n`), { contentType: 'multipart/mixed' });
  }
  send('anna');
  await waitFor(() => mails.length === 1);
  await shows(/"state":"failed"/);
  refusals.delete('RCPT e@far.test');
  for (const to of large.slice(0, -1)) refusals.set(`RCPT ${to}`, '550 5.1.1 unknown');
  await shows(/"state":"running".*"sent":2,.*"rejected":4,.*"deferred":0/);
  assert.ok(mails[1]!.content.length > 9 << 20 && mails[1]!.content.includes('e@far.test'.repeat(90)));
  await eventually([4, 0], async () => [await countOf(), await countOf('out')]);
});

test('a mail above the size limit of the relay is dead-lettered, and one without an answer is overtaken', async (t) => {
  const { keys, mails, refusals } = await startRelay(t, { disabledCommands: ['STARTTLS'], size: 1000 });
  const { send, shows, get, countOf } = await startSending(t, keys);
  refusals.set('RCPT slow@a.test', 'silence');
  send('large@a.test', { headers: { Subject: 'x '.repeat(1000) } });
  send('slow@a.test');
  send('anna');
  await shows(/"state":"running".*"sent":1,.*"rejected":1,"relay_faults":0/);
  await eventually(1, countOf);
  assert.deepEqual([`${(await get()).content}`, mails[0]!.to], ['large@a.test', 'anna@example.com']);
});

test('retry_timeout applies to a refused mail, but not to a fault of the relay', async (t) => {
  const { keys, mails, refusals } = await startRelay(t);
  const { send, shows, countOf } = await startSending(t, { ...keys, retry_timeout: 0 });
  refusals.set('RCPT grey@a.test', '450 try later');
  send('grey@a.test');
  await shows(/retry_timeout has passed: 450 try later/);
  for (const [step, reply] of [
    ['RCPT a@a.test', '421 closing'],
    ['RCPT a@a.test', '530 who are you'],
    ['MAIL', '550 suspended'],
  ] as const) {
    refusals.set(step, reply);
    send('a@a.test');
    await shows(new RegExp(reply));
  }
  await shows(/\bfailed\b/);
  refusals.clear();
  await waitFor(() => mails.length === 3);
  await shows(/\brunning\b/);
  assert.equal(await countOf(), 1);
});

test('the password goes only to a relay with a trusted certificate', { concurrency: true }, async (t) => {
  const {
    authority,
    server: { key, cert },
  } = certificates();
  const login = { relay_user: 'warren', relay_password: 'secret' };
  const trusted = { ...login, relay_cacertfile: authority.certFile };
  const cases = [
    ['STARTTLS', { key, cert }, trusted, null],
    ['implicit TLS', { key, cert, secure: true }, { ...trusted, relay_tls: 'implicit' }, null],
    ['wrong password', { key, cert }, { ...trusted, relay_password: 'wrong' }, /Invalid login: 535/],
    ['unknown authority', { key, cert }, login, /certificate/],
    ['no TLS', undefined, trusted, /STARTTLS/],
  ] as const;
  await Promise.all(
    cases.map(([name, options, own, error]) =>
      t.test(name, async (t) => {
        const { keys, mails } = await startRelay(t, options);
        const { send, shows, countOf } = await startSending(t, { ...keys, ...own });
        send('a@a.test');
        await shows(error ?? /"sent":1/);
        assert.deepEqual(
          mails.map(({ user, isTls }) => [user, isTls]),
          error === null ? [['warren', true]] : [],
        );
        await eventually(error === null ? 0 : 1, () => countOf('out'));
      }),
    ),
  );
});
