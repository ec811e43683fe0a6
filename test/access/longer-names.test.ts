/** `{username}` separates two users only if both of their rules use it for the key. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { rowKey } from '../../cluster/metadata/definitions.ts';
import { InternalPermissions } from '../../node/access/internal-permissions.ts';
import { binding } from '../cluster/builders.ts';
import { userWith } from '../plugins/mqtt/support/sessions.ts';
import { TestView } from './support/test-view.ts';
import { startWithdrawals } from './support/withdrawals.ts';

const { api, channelOf, publish } = await startWithdrawals();
const OWN = '^{username}\\.';

test('a key belongs to the longer name only if the rule of that user allows it through {username}', () => {
  const cases = [
    ['orders', OWN, 'orders.export', ['.*', '.*'], ['orders.export.x'], []],
    ['orders', OWN, 'orders.export', ['^orders\\.export\\.', ''], ['orders.export.x'], []],
    ['orders', OWN, 'orders.export', ['^replies\\.{username}$', '^({username}|orders)\\.'], ['orders.export.x'], []],
    ['orders', '^orders\\.', 'orders.export', [OWN, OWN], ['orders.export.x'], []],
    ['orders', OWN, 'orders.export', [OWN, ''], ['orders.exports.x', 'orders.x.orders.export.y'], ['orders.export.x']],
    ['orders', OWN, 'orders.export', ['.*', OWN], ['orders.#'], ['orders.export.#']],
    ['bob@a.com', OWN, 'bob@a.com.au', [OWN, OWN], ['bob@a.com.x'], ['bob@a.com.au.x']],
    ['ann', '^{username}-', 'ann-lee', ['^{username}-', ''], ['ann-x', 'ann-leek'], ['ann-lee-x']],
    ['lee', '\\.{username}$', 'ann.lee', ['\\.{username}$', ''], ['to.lee', 'to.joann.lee'], ['to.ann.lee']],
    ['zoë', OWN, 'zoë.ü+', [OWN, OWN], ['zoë.üü.x'], ['zoë.ü+.x']],
    ['ann', OWN, 'ann.lee', ['^{username}\\.{client_id}$', ''], ['ann.lee'], ['ann.lee.phone']],
    ['ann', '^({username}|all)\\.', 'ann.lee', ['\\.{username}$', ''], ['all.ann.lee'], []],
    ['ann', '^{username}', 'ann.#', ['^{username}', ''], ['ann.#'], []],
  ] as const;
  for (const [user, pattern, other, [write, read], allowed, refused] of cases) {
    const view = new TestView();
    view.permitTopic(user, '/', 'x', pattern, pattern);
    view.permitTopic(user, '/', 'elsewhere', pattern, pattern);
    view.permitTopic(other, '/', 'x', write, read);
    const rights = new InternalPermissions(view, assert.fail).rightsOf(user);
    const keys = [...allowed, ...refused];
    for (const kind of ['write', 'read'] as const) {
      const allowedOn = (exchange: string) =>
        keys.filter((key) => rights.isTopicAllowed('/', exchange, kind, key, null));
      assert.deepEqual([allowedOn('x'), allowedOn('elsewhere')], [allowed, keys], `${user} beside ${other}: ${write}`);
    }
  }
});

test('users are separated in whichever order they join a fleet', () => {
  for (const order of [
    ['ann', 'ann.lee'],
    ['ann.lee', 'ann'],
  ]) {
    const view = new TestView();
    for (let i = 0; i < 10; i++) view.permitTopic(`device${i}`, '/', 'x', OWN, OWN);
    const permissions = new InternalPermissions(view, assert.fail);
    const ownerForAnn = () => permissions.longerOwnerOf(binding({ user: 'ann', source: 'x' }), 'ann.lee.x');
    for (const user of order) {
      assert.equal(ownerForAnn(), null);
      view.permitTopic(user, '/', 'x', OWN, OWN);
      const key = rowKey(user, '/', 'x');
      permissions.onChanges([
        { table: 'topicPermissions', key, before: null, after: view.get('topicPermissions', key) },
      ]);
    }
    assert.equal(ownerForAnn(), 'ann.lee');
  }
});

for (const [user, other] of [
  ['orders', 'orders.export'],
  ['bob@example.com', 'bob@example.com.au'],
] as const) {
  test(`a binding of ${user} gets the keys of ${other} until both rules use {username}, as explain route says`, async (t) => {
    await userWith(api, user, OWN);
    const { channel } = await channelOf(t, user);
    await channel.assertQueue(user);
    await channel.bindQueue(user, 'amq.topic', `${user}.#`);
    const key = `${other}.x`;
    const explained = (query = '') =>
      api.ok('GET', `/api/explain/route/%2F/amq.topic?routing_key=${key}&queue=${user}${query}`);
    for (const [rule, isRouted] of [
      ['.*', true],
      [OWN, false],
      ['^export\\.', true],
    ] as const) {
      await userWith(api, other, rule);
      await publish('amq.topic', key, 'text');
      assert.equal((await channel.get(user, { noAck: true })) !== false, isRouted, rule);
      const { queues, findings } = await explained();
      assert.deepEqual(queues, isRouted ? [user] : []);
      const text = JSON.stringify(findings);
      assert.equal(text.includes(`belongs to user '${other}'`), !isRouted, text);
      assert.doesNotMatch(text, /does not match/);
      const asPublisher = JSON.stringify(await explained(`&user=${user}`));
      assert.equal(/may not publish[^}]*belongs to user/.test(asPublisher), !isRouted, asPublisher);
    }
  });
}
