/**
 * Some authentication servers, such as LDAP, ignore case and extra spaces in user names. All spellings of a name must
 * then count as the same user.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { MetadataClient } from '../../cluster/metadata-client.ts';
import { noRights, type Rights } from '../../node/access/access.ts';
import type { OpenAccess } from '../../node/access/open-access.ts';
import { LoginOperations } from '../../node/admin/access/login-operations.ts';
import type { ClientConnection } from '../../node/broker/front-end/front-end.ts';
import { Churn } from '../../node/broker/sessions/churn.ts';
import { BrokerConnectionRegistry } from '../../node/broker/sessions/connection-registry.ts';
import { AuthServer } from './support/auth-server.ts';
import { openTestAccess } from './support/test-access.ts';
import { TestView } from './support/test-view.ts';

const SPELLINGS = ['anna lee', 'Anna Lee', ' anna  lee ', '\uff41nna lee', 'an\u00adna\tlee'];
const OTHER_USER = 'annalee';

async function openAccess(context: { after(cleanUp: () => void): void }) {
  const server = await AuthServer.start();
  context.after(() => server.stop());
  return (await openTestAccess(new TestView(), { ...server.settings(), 'loopback_users.anna lee': 'true' })).access;
}

test('loopback_users applies to every spelling of a name that another server knows', async (t) => {
  const access = await openAccess(t);
  for (const user of SPELLINGS) {
    assert.equal((await access.authenticate(user, 'secret', '192.0.2.1')).type, 'refused', user);
    assert.equal((await access.authenticate(user, 'secret', '127.0.0.1')).type, 'accepted', user);
  }
  assert.equal((await access.authenticate(OTHER_USER, 'secret', '192.0.2.1')).type, 'accepted');
});

test('revoking a login closes the connections of every spelling, except for users of other backends', async (t) => {
  const access = await openAccess(t);
  const connections = new BrokerConnectionRegistry(new Churn());
  const closed: string[] = [];
  // The fakes have only the members that a revocation uses.
  const add = (user: string, rights: Rights): void => {
    const connection = { identity: { user, rights, vhost: '/' }, close: () => closed.push(user) };
    connections.add(connection as unknown as ClientConnection);
  };
  const logins = new LoginOperations({
    nodeId: 'a',
    metadata: { catchUp: () => null } as MetadataClient,
    access: { revoke: async (_user) => {} } as OpenAccess,
    connections,
    questions: null,
  });
  for (const user of [...SPELLINGS, OTHER_USER]) {
    const login = await access.authenticate(user, 'secret', '127.0.0.1');
    assert.ok(login.type === 'accepted');
    add(user, login.rights);
  }
  add('ANNA LEE', noRights);
  assert.deepEqual(await logins.answer({ action: 'revoke', user: 'anna lee' }), { closed: SPELLINGS.length });
  assert.deepEqual(closed, SPELLINGS);
});
