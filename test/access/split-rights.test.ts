/** Logins in which a token authenticates the user and another backend provides the permissions. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { noRights, type Rights } from '../../node/access/access.ts';
import type { Backend } from '../../node/access/backends/backend.ts';
import { askInOrder } from '../../node/access/backends/chain.ts';

function backendWith(rights: Rights): Backend {
  const accept: Backend['authenticate'] = async ({ user }) => ({ type: 'accepted', user, tags: [], rights });
  return { authenticate: accept, authorise: accept };
}

// Closing connections at the expiry is not enough, because a transfer of messages has no connection.
test('the permissions of the other backend end when the token expires', async () => {
  const clock = { nowMs: 999, monotonicMs: () => 0, wallMs: () => clock.nowMs };
  const yes = (): boolean => true;
  const entry = {
    origin: { name: 'a+b', authn: 'a', authz: 'b' },
    name: 'oauth2, internal',
    authentication: backendWith({ ...noRights, expiresAtMs: 1000 }),
    authorisation: backendWith({ ...noRights, mayEnterVhost: yes, isAllowed: yes, isTopicAllowed: yes }),
  };
  const login = await askInOrder([entry], { user: 'anna', password: 'token', peerAddress: '::1' }, clock);
  assert.ok(login.type === 'accepted');
  const answers = (): boolean[] => [
    login.rights.mayEnterVhost('/'),
    login.rights.isAllowed('/', 'read', 'queue', 'q'),
    login.rights.isTopicAllowed('/', 'amq.topic', 'write', 'key', null),
  ];
  assert.deepEqual(answers(), [true, true, true]);
  clock.nowMs = 1000;
  assert.deepEqual(answers(), [false, false, false]);
});
