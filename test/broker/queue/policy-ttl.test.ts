/** A TTL that a policy gives to a queue which already has messages. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { TestBench } from '../../support/queues/test-bench.ts';

const TTL_MS = 10_000;
const HOUR_MS = 3_600_000;
const BACKLOG = 500;

/** Returns a queue with old messages, most of them only on disk. It finds `policy` at each restart. */
function longQueue(policy: Record<string, unknown> = {}): TestBench {
  const bench = new TestBench({ policy, limits: { windowBytesMax: 5000 } });
  for (let i = 0; i < BACKLOG; i++) {
    bench.publish(`old ${i}`, { isPersistent: true });
    if (i % 10 === 9) bench.settle();
  }
  bench.advance(HOUR_MS);
  return bench;
}

function apply(bench: TestBench, policy: Record<string, unknown>): void {
  bench.queue.onDefinition(bench.queue.definition, policy);
  bench.settle();
}

function readyAfter(bench: TestBench, ms: number): number {
  bench.settle();
  bench.advance(ms);
  bench.settle();
  return bench.queue.readyCount;
}

test('151: waiting messages expire one TTL after the policy was applied, and newer ones at their own time', () => {
  for (const before of [{}, { 'message-ttl': 2 * HOUR_MS }]) {
    const bench = longQueue(before);
    apply(bench, { 'message-ttl': TTL_MS, 'message-ttl-since': bench.clock.wallMs(), 'dead-letter-exchange': 'x' });
    bench.advance(1000);
    bench.publish('new', { isPersistent: true });
    assert.equal(readyAfter(bench, TTL_MS - 1001), BACKLOG + 1);
    assert.equal(readyAfter(bench, 1), 1);
    assert.equal(readyAfter(bench, 999), 1);
    assert.equal(readyAfter(bench, 1), 0);
    assert.equal(bench.deadLetters.deaths.filter(({ reason }) => reason === 'expired').length, BACKLOG + 1);
  }
});

test('a restart neither postpones nor advances the expiry', () => {
  const policy = {};
  const bench = longQueue(policy);
  apply(bench, Object.assign(policy, { 'message-ttl': TTL_MS, 'message-ttl-since': bench.clock.wallMs() }));
  bench.advance(4000);
  bench.restart();
  assert.equal(readyAfter(bench, TTL_MS - 4001), BACKLOG);
  assert.equal(readyAfter(bench, 1), 0);
});

test('the TTL of a policy without a recorded time counts from the start of the queue', () => {
  const policy = {};
  const bench = longQueue(policy);
  Object.assign(policy, { 'message-ttl': TTL_MS });
  bench.restart();
  assert.equal(readyAfter(bench, TTL_MS - 1), BACKLOG);
  assert.equal(readyAfter(bench, 1), 0);
});

test('an old policy that applies for less than its TTL, while another one is replaced, removes nothing', () => {
  const bench = longQueue();
  apply(bench, { 'message-ttl': TTL_MS, 'message-ttl-since': bench.clock.wallMs() - HOUR_MS });
  assert.equal(readyAfter(bench, TTL_MS - 1), BACKLOG);
  apply(bench, {});
  assert.equal(readyAfter(bench, HOUR_MS), BACKLOG);
});

test('changes of other settings do not postpone the expiry', () => {
  const bench = longQueue();
  const policy = { 'message-ttl': TTL_MS, 'message-ttl-since': bench.clock.wallMs() };
  apply(bench, policy);
  bench.advance(TTL_MS - 1);
  apply(bench, { ...policy, 'max-length': 1000 });
  assert.equal(readyAfter(bench, 1), 0);
});
