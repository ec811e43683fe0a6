/** The parts of the LDAP backend that need no directory server. test/clients-apt/ldap.test.ts tests the other parts. */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { type AddressInfo, createServer } from 'node:net';
import { test } from 'node:test';
import { parseErlangTerm } from '../../../node/config/classic/erlang-terms.ts';
import { compileQuery, type Directory } from '../../../node/plugins/ldap/queries.ts';
import { fillDn, userVariables } from '../../../node/plugins/ldap/templates.ts';
import { openTestAccess } from '../../access/support/test-access.ts';
import { TestView } from '../../access/support/test-view.ts';

const broken: Directory = {
  find: () => Promise.reject(new Error('down')),
  valuesOf: async () => ['one', 'two'],
  lacks: async () => true,
};

function evaluate(query: string, directory = broken): Promise<boolean> {
  const variables = { username: '.*', user_dn: 'uid=a', name: 'orders', permission: 'read' };
  return compileQuery(parseErlangTerm(`${query}.`)!)(
    { directory, variables, groupBase: '', onUnknown: () => {} },
    true,
  );
}

test('a user name can not change the structure of a DN', () => {
  const cases = [
    [`uid=\${username},o=x`, 'a,ou=admins+cn=b', 'uid=a\\,ou\\=admins\\+cn\\=b,o=x'],
    [`uid=\${username}`, '#a\\\0 ', 'uid=\\#a\\\\\\00\\ '],
    [`uid=\${username}`, `$&\${username}`, `uid=$&\${username}`],
    [`\${username}`, 'uid=a,o=x', 'uid=a,o=x'],
    [`\${ad_user}@\${ad_domain}`, 'corp\\anna', 'anna@corp'],
  ] as const;
  for (const [pattern, user, dn] of cases) assert.equal(fillDn(pattern, userVariables(user)), dn);
});

test('queries combine constants, texts and attributes', async () => {
  const cases = [
    [`{'and', [{constant, true}, {'not', {constant, false}}]}`, true],
    [`{'and', [{constant, false}, {exists, "o=unasked"}]}`, false],
    [`{'or', [{constant, false}, {constant, true}]}`, true],
    ['{for, [{permission, write, {constant, false}}, {name, <<"orders">>, {constant, true}}]}', true],
    ['{for, [{permission, write, {constant, true}}]}', false],
    [`{'not', {for, [{permission, write, {constant, false}}]}}`, false],
    [`{'not', {for, [{permission, read, {constant, false}}]}}`, true],
    ['{for, [{client_id, x, {constant, false}}, {permission, read, {constant, true}}]}', false],
    [`{equals, {attribute, "\${user_dn}", "cn"}, "two"}`, true],
    [`{equals, "\${name}", "order"}`, false],
    [`{match, {string, "\${name}"}, {string, "^ord"}}`, true],
    [`{match, "\${name}", "^\${username}"}`, false],
  ] as const;
  for (const [query, expected] of cases) assert.equal(await evaluate(query), expected, query);
});

test('negating a failed query grants no permission, and endlessly nested groups make a query fail', async () => {
  await assert.rejects(evaluate(`{'not', {in_group, "cn=banned"}}`), /down/);
  let count = 0;
  const endless = { ...broken, find: async () => [`cn=${count++}`] };
  await assert.rejects(evaluate('{in_group_nested, "cn=top"}', endless), /1000 or more groups/);
});

test('an invalid query prevents the start', async () => {
  const cases = [
    ['{member_of, "x"}', /queries.vhost_access: expected one of constant, .* found member_of/],
    ['{in_group}', /expected a word or a string, found nothing/],
    ['{constant, yes}', /expected true or false/],
    ['{constant', /expected ',' or '}'/],
  ] as const;
  for (const [query, expected] of cases) {
    const settings = {
      'auth_backends.1': 'ldap',
      'auth_ldap.servers.1': 'ldap.invalid',
      'auth_ldap.queries.vhost_access': query,
    };
    await assert.rejects(openTestAccess(new TestView(), settings), expected);
  }
});

test('with a silent server, logins time out, also while they wait for a connection', async (t) => {
  const server = createServer((socket) => socket.on('error', () => {}).resume());
  await once(server.listen(0, '127.0.0.1'), 'listening');
  t.after(() => server.close());
  const { access } = await openTestAccess(new TestView(), {
    'auth_backends.1': 'ldap',
    'auth_ldap.servers.1': '127.0.0.1',
    'auth_ldap.port': String((server.address() as AddressInfo).port),
    'auth_ldap.timeout': '50',
    'auth_ldap.connection_pool_size': '1',
  });
  const logins = Array.from({ length: 3 }, () => access.authenticate('anna', 'secret', '::1'));
  const reasons = (await Promise.all(logins)).map(
    (result) => result.type === 'refused' && result.reason.split(': ').at(-1),
  );
  assert.deepEqual([...new Set(reasons)], ['no answer within 50 ms', 'no free connection within 50 ms']);
});
