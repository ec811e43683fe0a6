/** The LDAP backend against OpenLDAP. The groups `shop` and `admins` contain each other; anna is in `shop`. */
import assert from 'node:assert/strict';
import { once, setMaxListeners } from 'node:events';
import { copyFileSync } from 'node:fs';
import { type AddressInfo, connect, createServer } from 'node:net';
import { after, test } from 'node:test';
import amqp from 'amqplib';
import { Attribute, Change, Client } from 'ldapts';
import { whenDecided } from '../../node/access/access.ts';
import { expectClientsToSurvive } from '../access/support/outage.ts';
import { classicSettings, openTestAccess } from '../access/support/test-access.ts';
import { TestView } from '../access/support/test-view.ts';
import { startApiNode } from '../plugins/management/support/api.ts';
import { TestAuthority } from '../support/certificates.ts';
import { soonerThan } from '../support/wait-for.ts';
import { Slapd } from './slapd.ts';

type Settings = Readonly<Record<string, string>>;

const person = (dn: string, sn: string) => `dn: ${dn},o=test\nobjectClass: person\nsn: ${sn}\nuserPassword: secret`;
const group = (cn: string, ...members: string[]) =>
  [`dn: cn=${cn},o=test`, 'objectClass: groupOfNames', ...members.map((member) => `member: cn=${member},o=test`)].join(
    '\n',
  );

const slapd = new Slapd([
  person('cn=anna', 'Adler'),
  person('cn=bert', 'Twin'),
  person('cn=Doe\\, Jürgen', 'Twin'),
  person('cn=below,cn=anna', 'Below'),
  group('shop', 'anna', 'admins'),
  group('admins', 'shop'),
  group('others', 'bert'),
  group('hidden', 'anna'),
  group('veiled', 'anna'),
  'dn: cn=away,o=test\nobjectClass: referral\nobjectClass: extensibleObject\nref: ldap://ldap.invalid/cn=away,o=test',
]);
await slapd.start();
const stopping = new AbortController();
setMaxListeners(100, stopping.signal);
after(() => {
  stopping.abort();
  return slapd.stop();
});

const account = (key: string): Settings => ({ [`${key}.user_dn`]: 'cn=bert,o=test', [`${key}.password`]: 'secret' });
const caFile = { 'ssl_options.cacertfile': slapd.authority.certFile };

function settingsOf(port: number, own: Settings): Settings {
  const all = {
    'servers.1': '127.0.0.1',
    port: String(port),
    user_dn_pattern: `cn=\${username},o=test`,
    timeout: '60000',
    ...own,
  };
  const settings = Object.fromEntries(Object.entries(all).map(([key, text]) => [`auth_ldap.${key}`, text]));
  return { 'auth_backends.1': 'ldap', ...settings };
}

/** Returns a function that logs in and gives `accepted TAGS`, or the reason for the refusal. */
async function open(own: Settings = {}) {
  const { access } = await openTestAccess(new TestView(), settingsOf(slapd.port, own), stopping.signal);
  return async (user: string, password: string | null = 'secret'): Promise<string> => {
    const result = await (password === null
      ? access.authenticateProven(user, '::1')
      : access.authenticate(user, password, '::1'));
    return result.type === 'refused' ? result.reason : ['accepted', ...result.tags].join(' ');
  };
}

test('only the right password is accepted, also when many logins share one connection', async () => {
  const login = await open({ connection_pool_size: '1' });
  const cases = [
    ['anna', 'secret', /^accepted/],
    ['anna', 'wrong', /refused the name or password/],
    ['anna', '', /empty name or password/],
    ['Doe, Jürgen', 'secret', /^accepted/],
    ['below,cn=anna', 'secret', /refused the name or password/],
    ['anna', null, /needs auth_ldap.other_bind/],
  ] as const;
  await Promise.all(
    cases.map(async ([user, password, expected]) => assert.match(await login(user, password), expected)),
  );
});

test('a whole DN can be the user name, but not the name of a SASL mechanism', async () => {
  const login = await open({ user_dn_pattern: `\${username}` });
  assert.equal(await login('cn=anna,o=test'), 'accepted');
  assert.match(await login('EXTERNAL'), /refused the name or password/);
});

test('the DN is searched before or after the bind, and the name is never a filter', async () => {
  const lookup = {
    user_dn_pattern: `\${username}`,
    dn_lookup_base: 'o=test',
    'queries.tags': '[{shop, {in_group, "cn=shop,o=test"}}]',
  };
  const before = await open({
    ...lookup,
    dn_lookup_attribute: 'sn',
    ...account('dn_lookup_bind'),
    ...account('other_bind'),
  });
  assert.equal(await before('Adler'), 'accepted shop');
  assert.equal(await before('Adler', null), 'accepted shop');
  assert.match(await before('Adler', 'wrong'), /refused the name or password/);
  assert.match(await before('Twin'), /2 entries/);
  for (const name of ['Adl*', 'x)(cn=anna']) assert.match(await before(name), /0 entries/);
  const afterwards = await open({ ...lookup, dn_lookup_attribute: 'cn', user_bind_pattern: `cn=\${username},o=test` });
  assert.equal(await afterwards('anna'), 'accepted shop');
});

test('queries read entries, attributes and nested groups', async () => {
  const queries = [
    '{direct, {in_group, "cn=admins,o=test"}}',
    '{nested, {in_group_nested, "CN=Admins, o=test"}}',
    '{other, {in_group_nested, "cn=others,o=test", "member", single_level}}',
    `{parent, {exists, "cn=below,\${user_dn}"}}`,
    `{twin, {equals, {attribute, "\${user_dn}", "SN"}, "Twin"}}`,
  ];
  const login = await open({ group_lookup_base: 'o=test', 'queries.tags': `[${queries.join()}]` });
  assert.equal(await login('anna'), 'accepted nested parent');
  assert.equal(await login('bert'), 'accepted other twin');
});

test('an unknown result is not true, nor is its negation, and it does not affect other queries', async () => {
  const member = (cn: string, kind = 'in_group') => `{${kind}, "cn=${cn},o=test"}`;
  const cases = [
    [`{'not', ${member('others')}}`, true],
    [`{'not', ${member('others', 'in_group_nested')}}`, true],
    [`{'not', ${member('admins', 'in_group_nested')}}`, false],
    [`{'not', {equals, {attribute, "\${user_dn}", "description"}, "banned"}}`, true],
    [`{'not', {equals, {attribute, "cn=veiled,o=test", "member"}, "\${user_dn}"}}`, false],
    ...['hidden', 'veiled', 'missing', 'away'].flatMap((cn) => [
      [member(cn), false],
      [`{'not', ${member(cn)}}`, false],
      [`{'not', ${member(cn, 'in_group_nested')}}`, false],
      [`{'or', [${member(cn)}, ${member('shop')}]}`, true],
      [`{'not', {'or', [${member(cn)}, {constant, false}]}}`, false],
      [`{'not', {'and', [${member(cn)}, {constant, false}]}}`, true],
    ]),
    [`{'not', ${member('hidden', 'exists')}}`, false],
  ];
  for (const [query, isTrue] of cases) {
    const login = await open({ group_lookup_base: 'o=test', 'queries.tags': `[{a, ${query}}, {b, {constant, true}}]` });
    assert.equal(await login('anna'), isTrue ? 'accepted a b' : 'accepted b', String(query));
  }
});

test('if the search finds no entry, the DN of the pattern is used', async () => {
  const lookup = {
    dn_lookup_attribute: 'sn',
    dn_lookup_base: 'o=test',
    'queries.tags': '[{shop, {in_group, "cn=shop,o=test"}}]',
  };
  for (const searcher of [{}, account('dn_lookup_bind')]) {
    const login = await open({ ...lookup, ...searcher, ...account('other_bind') });
    assert.equal(await login('anna'), 'accepted shop');
    assert.match(await login('anna', 'wrong'), /refused the name or password/);
    assert.equal(await login('anna', null), 'accepted shop');
    assert.match(await login('nobody', null), /'cn=nobody,o=test' cannot be read/);
  }
});

test('the refusal of a locked account is final', async (t) => {
  // Answers the bind with result 19 (constraintViolation). The fifth byte is the id of the message.
  const locking = createServer((socket) =>
    socket
      .on('error', () => {})
      .once('data', (bind: Buffer) => socket.end(Buffer.of(48, 12, 2, 1, bind[4]!, 97, 7, 10, 1, 19, 4, 0, 4, 0))),
  );
  await once(locking.listen(slapd.port, '127.0.0.2'), 'listening');
  t.after(() => locking.close());
  const login = await open({ 'servers.0': '127.0.0.2' });
  for (const _attempt of [1, 2]) assert.match(await login('anna'), /refused the name or password.*result 19/);
});

test('queries get the vhost and the client id of a login', async () => {
  const settings = classicSettings(`[{rabbit, [{auth_backends, [ldap]}]}, {rabbitmq_auth_backend_ldap, [
    {servers, ["127.0.0.1"]}, {port, ${slapd.port}}, {timeout, infinity}, {user_dn_pattern, "cn=\${username},o=test"},
    {tag_queries, [{local, {in_group, "cn=\${vhost},o=test"}}]},
    {vhost_access_query, {equals, "\${client_id}", "lamp"}},
    {resource_access_query, {for, [{client_id, <<"lamp">>, {constant, true}}]}},
    {topic_access_query, {equals, "\${routing_key}", "\${variable_map.username}.\${variable_map.client_id}"}}]}].`);
  const { access } = await openTestAccess(new TestView(), settings, stopping.signal);
  for (const clientId of ['lamp', 'door']) {
    const login = await access.authenticate('anna', 'secret', '::1', { vhost: 'shop', clientId });
    assert.ok(login.type === 'accepted');
    const answers = await whenDecided(() => [
      login.rights.mayEnterVhost('shop'),
      login.rights.isAllowed('shop', 'read', 'queue', 'q'),
      login.rights.isTopicAllowed('shop', 'amq.topic', 'write', 'anna.lamp', clientId),
    ]);
    assert.deepEqual([login.tags, answers], [['local'], Array(3).fill(clientId === 'lamp')]);
  }
});

test("LDAPS and StartTLS verify the server's certificate and name", async () => {
  for (const tls of [{ use_ssl: 'true', port: String(slapd.tlsPort) }, { use_starttls: 'true' }]) {
    const loginWith = async (options: Settings) => (await open({ ...tls, ...options }))('anna');
    assert.equal(await loginWith(caFile), 'accepted');
    assert.match(await loginWith({}), /certificate/);
    assert.match(await loginWith({ ...caFile, 'ssl_options.sni': 'other.invalid' }), /does not match/);
    assert.match(
      await loginWith({ ...caFile, 'ssl_options.sni': 'other.invalid', 'ssl_options.hostname_verification': 'none' }),
      /does not match/,
    );
    assert.equal(await loginWith({ 'ssl_options.verify': 'verify_none' }), 'accepted');
  }
});

test('the second server is used if the first one fails', async (t) => {
  const failing = createServer((socket) => socket.destroy());
  await once(failing.listen(slapd.port, '127.0.0.2'), 'listening');
  t.after(() => failing.close());
  assert.equal(await (await open({ 'servers.0': '127.0.0.2' }))('anna'), 'accepted');
});

test('an unused connection is closed after auth_ldap.idle_timeout', async (t) => {
  const proxy = createServer((socket) => socket.pipe(connect(slapd.port, '127.0.0.1')).pipe(socket));
  await once(proxy.listen(0, '127.0.0.1'), 'listening');
  t.after(() => proxy.close());
  const closed = once(proxy, 'connection').then(([socket]) => once(socket, 'close'));
  const port = String((proxy.address() as AddressInfo).port);
  assert.equal(await (await open({ port, timeout: '3000', idle_timeout: '3000' }))('anna'), 'accepted');
  await soonerThan(300_000, closed);
});

test('logins work again after a restart of the server', async () => {
  const logins = [await open(), await open({ use_starttls: 'true', ...caFile })];
  for (const login of logins) assert.equal(await login('anna'), 'accepted');
  await slapd.stop();
  await slapd.start();
  for (const login of logins) assert.equal(await login('anna'), 'accepted');
});

test('a renewed authority is used without a restart', async () => {
  const { certFile } = TestAuthority.create();
  const login = await open({ use_starttls: 'true', 'ssl_options.cacertfile': certFile });
  assert.match(await login('anna'), /certificate/);
  copyFileSync(slapd.authority.certFile, certFile);
  assert.equal(await login('anna'), 'accepted');
});

for (const trouble of ['is down', 'hangs']) {
  test(`running clients continue while the server ${trouble}, and end when it refuses their password`, async (t) => {
    const own = new Slapd([person('cn=anna', 'Adler'), group('shop', 'anna')]);
    await own.start();
    t.after(() => own.stop());
    const isMember = '{in_group, "cn=shop,o=test"}';
    await expectClientsToSurvive(t, {
      settings: settingsOf(own.port, {
        timeout: '1500',
        'queries.resource_access': isMember,
        'queries.topic_access': isMember,
        'queries.tags': `[{management, ${isMember}}]`,
      }),
      server: `127.0.0.1:${own.port}`,
      begin: () => (trouble === 'hangs' ? own.setFrozen(true) : own.stop()),
      end: () => (trouble === 'hangs' ? own.setFrozen(false) : own.start()),
      async revoke() {
        const client = new Client({ url: `ldap://127.0.0.1:${own.port}` });
        const modification = new Attribute({ type: 'userPassword', values: ['other'] });
        await client.bind('cn=anna,o=test', 'secret');
        await client.modify('cn=anna,o=test', new Change({ operation: 'replace', modification }));
        await client.unbind();
      },
    });
  });
}

test('a login and each query bind once, also for a user in 100 groups', async (t) => {
  const teams = Array.from({ length: 100 }, (_, i) => group(`team${i}`, 'anna'));
  const own = new Slapd([person('cn=anna', 'Adler'), ...teams, group('all', 'team99')]);
  await own.start();
  t.after(() => own.stop());
  const { mock } = t.mock.method(Client.prototype, 'bind');
  const isMember = '{in_group_nested, "cn=all,o=test"}';
  const queries = { 'queries.tags': `[{a, ${isMember}}]`, 'queries.resource_access': isMember };
  const settings = settingsOf(own.port, { group_lookup_base: 'o=test', ...queries });
  const { access } = await openTestAccess(new TestView(), settings, stopping.signal);
  const login = await access.authenticate('anna', 'secret', '::1');
  assert.ok(login.type === 'accepted');
  assert.deepEqual([login.tags, mock.callCount()], [['a'], 1]);
  const isAllowed = () => login.rights.mayEnterVhost('/') && login.rights.isAllowed('/', 'write', 'exchange', 'x');
  assert.deepEqual([await whenDecided(isAllowed), mock.callCount()], [true, 2]);
});

test('the queries of advanced.config decide what clients of a node may do', async (t) => {
  const config = classicSettings(`[
    {rabbit, [{auth_backends, [rabbit_auth_backend_ldap]}, {default_vhost, <<"shop">>}]},
    {rabbitmq_auth_backend_ldap, [
      {servers, ["127.0.0.1"]}, {port, ${slapd.port}}, {timeout, infinity},
      {user_dn_pattern, "cn=\${username},o=test"},
      {other_bind, {"cn=bert,o=test", "secret"}},
      {vhost_access_query, {in_group, "cn=\${vhost},o=test"}},
      {resource_access_query, {for, [
        {resource, queue, {match, {string, "\${name}"}, {string, "^\${username}\\\\."}}},
        {resource, exchange, {constant, true}}]}},
      {topic_access_query, {'not', {equals, "\${routing_key}", "private"}}},
      {tag_queries, [{management, {in_group, "cn=shop,o=test"}}]}]}].`);
  const { api, amqpUrl } = await startApiNode(t, { config });
  const connect = (user: string) => amqp.connect(`${amqpUrl.replace('//', `//${user}:secret@`)}/shop`);
  await assert.rejects(connect('bert'));
  const anna = await connect('anna');
  const channel = async () => (await anna.createChannel()).on('error', () => {});
  await (await channel()).assertQueue('anna.orders');
  await (await channel()).bindQueue('anna.orders', 'amq.topic', 'public');
  await assert.rejects((await channel()).assertQueue('anna-orders'), /403/);
  await assert.rejects((await channel()).bindQueue('anna.orders', 'amq.topic', 'private'), /403/);
  await anna.close();
  assert.deepEqual((await api.as('anna', 'secret').ok('GET', '/api/whoami')).tags, ['management']);
  assert.equal((await api.as('bert', 'secret').request('GET', '/api/whoami')).status, 401);
});
