/**
 * The limit for password attempts: ten at once per address, then one every five seconds. Repeating an attempt
 * does not count.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { LoginLimit, networkOf } from '../../node/admin/login-limit.ts';

const clock = { nowMs: 0, monotonicMs: () => clock.nowMs, wallMs: () => 0 };
const newLimit = (): LoginLimit => new LoginLimit(clock, Buffer.from('salt'));

function guessMany(limit: LoginLimit, address: string, count: number, word = 'guess'): number {
  let tried = 0;
  for (let i = 0; i < count; i++) if (limit.guess(address, `${word} ${i}`) === 0) tried++;
  return tried;
}

test('each address has ten attempts at once, then one every five seconds', () => {
  const limit = newLimit();
  assert.equal(guessMany(limit, '10.0.0.1', 1000), 10);
  assert.equal(limit.guess('10.0.0.1', 'one more'), 5000);
  assert.equal(limit.guess('10.0.0.2', 'one more'), 0);
  clock.nowMs += 4000;
  assert.equal(limit.guess('10.0.0.1', 'one more'), 1000);
  clock.nowMs += 1000;
  assert.equal(limit.guess('10.0.0.1', 'one more'), 0);
  assert.equal(limit.guess('10.0.0.1', 'another'), 5000);
  clock.nowMs += 3_600_000;
  assert.equal(guessMany(limit, '10.0.0.1', 1000, 'later'), 10);
});

test('repeating an earlier login does not count, whatever else is tried from the same address', () => {
  const limit = newLimit();
  assert.equal(limit.guess('10.0.0.1', 'an old password'), 0);
  for (let minute = 0; minute < 60; minute++) {
    guessMany(limit, '10.0.0.1', 100, `minute ${minute}`);
    assert.equal(limit.guess('10.0.0.1', 'an old password'), 0);
    clock.nowMs += 60_000;
  }
});

test('attempts are counted per IPv4 address, and per IPv6 network of 64 bits', () => {
  const networks: readonly (readonly [address: string, network: string])[] = [
    ['10.1.2.3', '10.1.2.3'],
    ['::ffff:10.1.2.3', '::ffff:10.1.2.3'],
    ['2001:db8:1:2:3:4:5:6', '2001:db8:1:2'],
    ['2001:db8:1:2::6', '2001:db8:1:2'],
    ['2001:db8::6', '2001:db8:0:0'],
    ['2001:db8::', '2001:db8:0:0'],
    ['::1', '0:0:0:0'],
    ['fe80::1%eth0', 'fe80:0:0:0'],
  ];
  for (const [address, network] of networks) assert.equal(networkOf(address), network, address);
});
