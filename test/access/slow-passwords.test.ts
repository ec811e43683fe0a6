/** The cost of PBKDF2 passwords, and the logins that wait for their hashes. */
import assert from 'node:assert/strict';
import { createHook } from 'node:async_hooks';
import { type TestContext, test } from 'node:test';
import { PBKDF2_ALGORITHM } from '../../cluster/metadata/definitions.ts';
import { SlowPasswords } from '../../node/access/backends/slow-passwords.ts';
import { newPasswordHash } from '../../node/access/password-hash.ts';
import type { Operable } from '../../node/wiring/node-options.ts';
import { startApiNode } from '../plugins/management/support/api.ts';

const stored = await newPasswordHash('secret', PBKDF2_ALGORITHM);
const open = (coreCount = 2) => new SlowPasswords({ monotonicMs: () => 0 }, coreCount);

/** Counts the computations in the thread pool, and how many ran at once. */
function computations(t: TestContext) {
  const running = new Set<number>();
  const seen = { count: 0, atOnceMax: 0 };
  const hook = createHook({
    init(id, type) {
      if (type !== 'PBKDF2REQUEST') return;
      seen.count++;
      seen.atOnceMax = Math.max(seen.atOnceMax, running.add(id).size);
    },
    before: (id) => void running.delete(id),
  }).enable();
  t.after(() => hook.disable());
  return seen;
}

test('a crowd costs one computation for each password, and one runs at a time on two cores', async (t) => {
  const [passwords, seen] = [open(), computations(t)];
  const given = Array.from({ length: 1000 }, (_, i) => (i % 2 === 0 ? 'secret' : 'wrong'));
  const changed = newPasswordHash('other', PBKDF2_ALGORITHM);
  const results = await Promise.all(given.map((password) => passwords.check(password, stored, {})));
  assert.deepEqual(
    results,
    given.map((password) => password === 'secret'),
  );
  assert.equal(await passwords.check('secret', await changed, {}), false);
  assert.deepEqual(seen, { count: 4, atOnceMax: 1 });
});

test('four cores compute three passwords at once, of which the thread pool takes one', async (t) => {
  const [passwords, seen] = [open(4), computations(t)];
  let threadCount = 0;
  const onWorker = (): void => void threadCount++;
  process.on('worker', onWorker);
  t.after(() => process.off('worker', onWorker));
  const given = ['guess', 'secret', 'wrong', 'secret', 'guess'];
  const results = await Promise.all(given.map((password) => passwords.check(password, stored, {})));
  assert.deepEqual([results, seen.count, threadCount], [[false, true, false, true, false], 1, 2]);
});

test('nothing is computed for a token, or for a client that has left the line', async (t) => {
  const [passwords, seen] = [open(), computations(t)];
  const results = await Promise.all([
    passwords.check('secret', stored, {}),
    passwords.check('guess', stored, { hasLeft: () => true }),
    passwords.check(`eyA.b.${'c'.repeat(43)}`, stored, {}),
  ]);
  assert.deepEqual([results, seen.count], [[true, null, false], 1]);
});

test('a login gives up after ten seconds in the line', async (t) => {
  t.mock.timers.enable({ apis: ['setTimeout'] });
  const passwords = open();
  const results = Promise.all([passwords.check('secret', stored, {}), passwords.check('guess', stored, {})]);
  t.mock.timers.tick(10_000);
  assert.deepEqual(await results, [true, null]);
});

test('10,000 results are remembered', async (t) => {
  const [passwords, seen, quick] = [open(), computations(t), await newPasswordHash('secret', null)];
  await passwords.check('secret', stored, {});
  for (let i = 1; i < 10_000; i++) await passwords.check(`guess ${i}`, quick, {});
  assert.deepEqual([await passwords.check('secret', stored, {}), seen.count], [true, 1]);
  await passwords.check('one more', quick, {});
  assert.deepEqual([await passwords.check('secret', stored, {}), seen.count], [true, 2]);
});

test('a user who is deleted during the computation does not log in', async (t) => {
  const { promise: operable, resolve: onOperable } = Promise.withResolvers<Operable>();
  await startApiNode(t, { testing: { onOperable } });
  const { parts, admin } = await operable;
  await admin.users.add('ada', { password: null, passwordHash: stored.passwordHash });
  const access = parts.access.forProtocol('amqp091');
  // The line of the thread pool keeps the login waiting until the user is gone.
  void newPasswordHash('other', PBKDF2_ALGORITHM);
  const login = access.authenticate('ada', 'secret', '127.0.0.1');
  await admin.users.delete('ada');
  assert.deepEqual(await login, { type: 'refused', reason: "user 'ada' does not exist" });
});
