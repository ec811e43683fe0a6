/** Addresses, headers and settings, without a node. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { ownPorts, ownSettings } from '../../../node/plugin-host/own-settings.ts';
import { compose } from '../../../node/plugins/email/compose.ts';
import { headersOf } from '../../../node/plugins/email/mail-headers.ts';
import {
  type EmailSettings,
  exchangesOf,
  fields,
  headerNamesOf,
  outboxesOf,
} from '../../../node/plugins/email/settings.ts';
import { addressOf } from '../../../node/plugins/email/syntax.ts';
import { NO_PROPERTIES } from '../../../proto/amqp091/properties.ts';
import { parseClassicConfig } from '../../support/config.ts';

const NO_ENTRIES = { entries: [], shownKeys: new Set<string>(), toJSON: () => ({}) };

async function composed(body: string, headers = {}, own = {}): Promise<string> {
  const properties = { ...NO_PROPERTIES, timestamp: null, messageId: 'id', ...own };
  const mail = await compose({ body: Buffer.from(body), headers, properties }, { from: 'a@a.test', to: 'b@b.test' });
  return `${mail}`;
}

test('a routing key is exactly one address', () => {
  assert.deepEqual(
    ['A.b+c', 'a@Bücher.test'].map((text) => addressOf(text, 'a.test')),
    ['A.b+c@a.test', 'a@xn--bcher-kva.test'],
  );
  for (const text of [
    '',
    'a@',
    'a,b',
    'a@b@c',
    'A <a@b>',
    'a@b\r\nDATA',
    'a\n',
    'a@b/c',
    'a@[::1]',
    'a..b',
    'a'.repeat(250),
  ]) {
    assert.equal(addressOf(text, 'a.test'), null, text);
  }
});

test('no part of a message adds a header or a recipient, or is read as an option', async () => {
  const line = '\r\nBcc: c@c.test';
  const reserved = { FROM: 'c@c.test', Cc: 'c@c.test', 'Resent-To': 'c@c.test', 'x-delivery-count': 1 };
  const headers = { ...reserved, Subject: line, [`X${line}`]: 'a', 'X-Raw': { prepared: true, value: line } };
  const mail = await composed('{"path":"package.json"}', headers, {
    messageId: line,
    contentType: `text/plain;${line}`,
  });
  const [head, body] = mail.split('\r\n\r\n');
  assert.equal(
    head!
      .match(/^[^\s:]+/gm)!
      .sort()
      .join(' '),
    'Content-Transfer-Encoding Content-Type Date From MIME-Version Message-ID Subject To',
  );
  assert.match(head!, /^From: a@a.test$/m);
  assert.equal(body, '{"path":"package.json"}\r\n');
});

test('a body is encoded for its content type', async () => {
  for (const [contentType, body, expectedType, expectedBody] of [
    [null, 'a café', 'text/plain; charset=utf-8', 'a caf=C3=A9\r\n'],
    [null, '', 'text/plain; charset=utf-8', ''],
    ['nonsense', 'abc', 'application/octet-stream', 'YWJj\r\n'],
    ['multipart/mixed; boundary=b', '--b\n\na\r.\r--b--', 'multipart/mixed; boundary=b', '--b\r\n\r\na\r\n.\r\n--b--'],
  ] as const) {
    const mail = await composed(body, {}, { contentType });
    assert.deepEqual(headersOf(Buffer.from(mail), ['content-type', 'message-id']), {
      'Content-Type': expectedType,
      'Message-Id': '<id@a.test>',
    });
    assert.equal(mail.slice(mail.indexOf('\r\n\r\n') + 4), expectedBody);
  }
});

test('headers of a mail are unfolded and decoded', () => {
  for (const [mail, expected] of [
    ['SUBJECT: a\r\n b\r\nSubject: c\r\nCC: d', { Subject: 'a b', Cc: 'd' }],
    ['Subject: =?utf-8?B?w6Q=?=\r\n =?ISO-8859-1?q?=F6_a=0A?=b', { Subject: 'äö a b' }],
    ['Subject: =?unknown?q?a?=', { Subject: '=?unknown?q?a?=' }],
    [`Subject: ${'a'.repeat(2000)}`, { Subject: 'a'.repeat(998) }],
    ['To: a\r\n\r\nSubject: in the body', {}],
    ['\r\nSubject: in the body', {}],
  ] as const) {
    assert.deepEqual(headersOf(Buffer.from(mail), ['subject', 'cc']), expected);
  }
});

test('an invalid setting is refused with its key', () => {
  const defaults = ownSettings(NO_ENTRIES, 'rabbitmq_email', fields) as EmailSettings;
  const valid = { ...defaults, email_queues: { 'a.test': 'a, v%2F1/b' }, relay_host: 'relay' };
  assert.deepEqual(
    outboxesOf(valid).map(({ vhost, name }) => [vhost, name]),
    [
      ['/', 'a'],
      ['v/1', 'b'],
    ],
  );
  for (const change of [
    { email_domains: { '*': 'x' } },
    { email_domains: { a: 'a/b/c' } },
    { email_queues: { a: '%' } },
    { email_headers: 'a:b' },
    { email_from: 'a b' },
    { relay_host: null },
    { relay_tls: 'yes' },
    { relay_password: null, relay_user: 'a' },
  ]) {
    const read = () => [exchangesOf, headerNamesOf, outboxesOf].map((of) => of({ ...valid, ...change }));
    assert.throws(read, new RegExp(`rabbitmq_email.${Object.keys(change)[0]}.*: expected`));
  }
});

test('a listener without settings has its default port', () => {
  assert.deepEqual(
    ownPorts(NO_ENTRIES, 'rabbitmq_email', 'smtp', 2525).map(({ address }) => address.port),
    [2525],
  );
});

test('the classic keys of the original are translated, and the others cause warnings', () => {
  const text = `[{rabbitmq_email, [
    {server_config, [[{port, 25}, {domain, "mx.test"}, {address, {127,0,0,1}}, {family, inet}]]},
    {server_auth, rabbitmq}, {server_starttls, true}, {email_headers, ["subject", "to"]},
    {email_domains, [{<<"a.test">>, {<<"/">>, <<"in">>}}]},
    {email_queues, [{{<<"/">>, <<"a">>}, <<"a.test">>}, {{<<"v">>, <<"b">>}, <<"a.test">>}]},
    {email_filter, [{<<"text">>, undefined}]},
    {client_config, [{relay, "relay.test"}, {ssl, true}, {username, "u"}, {password, "p"}, {retries, 3}]}]}].`;
  const { entries, warnings } = parseClassicConfig(text, 'advanced.config');
  assert.deepEqual(
    entries.map(({ key, text }) => `${key.replace('plugins.rabbitmq_email.', '')}=${text}`),
    [
      'listeners.tcp.1=127.0.0.1:25',
      'server_name=mx.test',
      'server_auth=true',
      'server_starttls=true',
      'email_headers=subject,to',
      'email_domains.a.test=%2F/in',
      'email_queues.a.test=%2F/a,v/b',
      'relay_host=relay.test',
      'relay_tls=implicit',
      'relay_user=u',
      'relay_password=p',
    ],
  );
  assert.match(JSON.stringify(warnings), /server_config.family.*email_filter.*client_config.retries/);
});
