/** The limits for wrong passwords. The backend of these tests accepts every password that starts with `right`. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { type AuthResult, noRights } from '../../node/access/access.ts';
import { DELAYED_MAX, ENTRIES_MAX, LoginLimit, networkOf } from '../../node/access/login-limit.ts';

const tokenOf = (claims: string): string => `eyJhbGci.${claims}.${'s'.repeat(43)}`;

function setUp() {
  const clock = { nowMs: 0, monotonicMs: () => clock.nowMs, wallMs: () => 0 };
  const delays: number[] = [];
  const limit = new LoginLimit(clock, 'salt', (ms) => {
    delays.push(ms);
    return new Promise((resolve) => setImmediate(resolve));
  });
  /** Returns `accepted`, `refused`, or the time to wait. */
  const login = async (user: string, password: string, address = '10.0.0.1') => {
    const verdict: AuthResult =
      password.startsWith('right') || password === tokenOf('valid')
        ? { type: 'accepted', user, tags: [], rights: noRights }
        : { type: 'refused', reason: 'wrong' };
    const result = await limit.attempt(user, password, address, async () => verdict);
    return result.type === 'accepted' ? 'accepted' : (result.retryAfterMs ?? 'refused');
  };
  return { clock, delays, login };
}

/** Starts all logins at once and counts their outcomes. */
async function inParallel(count: number, login: (index: number) => Promise<string | number>) {
  const counts: Record<string, number> = {};
  for (const outcome of await Promise.all(Array.from({ length: count }, (_, index) => login(index)))) {
    counts[outcome] = (counts[outcome] ?? 0) + 1;
  }
  return counts;
}

test('after ten wrong passwords of a user, even parallel ones, only one is checked every five seconds', async () => {
  const { clock, login } = setUp();
  assert.deepEqual(await inParallel(100, (i) => login('anna', `guess ${i}`)), { refused: 10, 5000: 90 });
  assert.equal(await login(' ANNA', 'another spelling'), 5000);
  clock.nowMs += 4000;
  assert.equal(await login('anna', 'right'), 1000);
  clock.nowMs += 1000;
  assert.equal(await login('anna', 'one more'), 'refused');
  assert.equal(await login('anna', 'and another'), 5000);
  clock.nowMs += 3_600_000;
  assert.deepEqual(await inParallel(11, (i) => login('anna', `later ${i}`)), { refused: 10, 5000: 1 });
});

test('guessing does not affect other addresses, other users, valid tokens or earlier successful logins', async () => {
  const { delays, login } = setUp();
  await login('anna', 'right');
  await inParallel(100, (i) => login('anna', `guess ${i}`));
  await inParallel(100, (i) => login('', tokenOf(`expired${i}`)));
  delays.length = 0;
  assert.equal(await login('anna', 'right', '10.0.0.2'), 'accepted');
  assert.equal(await login('bert', 'right'), 'accepted');
  assert.equal(await login('', tokenOf('valid')), 'accepted');
  assert.equal(await login('anna', 'right'), 'accepted');
  assert.deepEqual(delays, []);
  assert.equal(await login('anna', 'the limit still applies'), 5000);
});

test('correct logins from one address are not limited', async () => {
  const { delays, login } = setUp();
  assert.deepEqual(await inParallel(500, (i) => login(`user ${i}`, 'right')), { accepted: 500 });
  assert.deepEqual(await inParallel(500, (i) => login('device', `right ${i}`)), { accepted: 500 });
  assert.deepEqual(delays, []);
});

test('a program that repeats an old password is delayed, and does not block the new password', async () => {
  const { delays, login } = setUp();
  for (let i = 0; i < 22; i++) assert.equal(await login('anna', 'old'), 'refused');
  assert.equal(await login('anna', 'right'), 'accepted');
  assert.deepEqual(delays, [1000, 1000]);
});

test('the numbers of remembered users and of delayed refusals are limited', async () => {
  const { delays, login } = setUp();
  await inParallel(10, (i) => login('anna', `guess ${i}`));
  await inParallel(ENTRIES_MAX, (i) => login(`user ${i}`, 'guess'));
  assert.equal(delays.length, DELAYED_MAX);
  assert.equal(await login('anna', 'checked again'), 'refused');
});

test('attempts are counted per IPv4 address, and per IPv6 network of 64 bits', () => {
  const networks: readonly (readonly [address: string, network: string])[] = [
    ['10.1.2.3', '10.1.2.3'],
    ['::ffff:10.1.2.3', '10.1.2.3'],
    ['2001:db8:1:2:3:4:5:6', '2001:db8:1:2'],
    ['2001:db8:1:2::6', '2001:db8:1:2'],
    ['2001:db8::6', '2001:db8:0:0'],
    ['2001:db8::', '2001:db8:0:0'],
    ['::1', '0:0:0:0'],
    ['fe80::1%eth0', 'fe80:0:0:0'],
  ];
  for (const [address, network] of networks) assert.equal(networkOf(address), network, address);
});
