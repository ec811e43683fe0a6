/** When a queue counts as empty, and how many messages have moved. The listed queues are answers of RabbitMQ 3.13.7 and 4.2.5. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { statusLines } from '../../../node/plugins/migration/command.ts';
import {
  causeOf,
  type Evidence,
  LAG_MS,
  type Verdict,
  verdictOf,
  Watch,
} from '../../../node/plugins/migration/evidence.ts';
import type { Status } from '../../../node/plugins/migration/status.ts';
import { type ListedQueue, sightingOf } from '../../../node/plugins/migration/survey.ts';
import { Tally } from '../../../node/plugins/migration/tally.ts';

const name = { vhost: '/', name: 'q' };
const classic = { ...name, type: 'classic', state: 'running', node: 'a' };
const replies = { ...classic, auto_delete: true, durable: false };
const members = ['a', 'b', 'c'];
const quorum = { ...classic, type: 'quorum', leader: 'a', members, online: members };
const totals = (messages: number, messages_ready = 0, messages_unacknowledged = 0) => ({
  ...name,
  messages,
  messages_ready,
  messages_unacknowledged,
});
const ZERO = totals(0);
const textOf = (verdict: Verdict) =>
  Object.values({ ...verdict, reason: '' })
    .join(' ')
    .trim();

type Case = readonly [string, ListedQueue | null, typeof name | undefined, Partial<Evidence>, string];
for (const [title, queue, counts, changes, expected] of [
  ['an empty classic queue', classic, ZERO, { quietMs: 0, steadyMs: -1 }, 'empty'],
  ['a classic queue that was counted before its last change', classic, ZERO, { quietMs: -1 }, 'early'],
  ['a classic queue with messages', classic, totals(5, 5), {}, 'filled 5 uncopied'],
  ['a queue whose consumer is frozen', classic, totals(7, 0, 7), {}, 'filled 7 unacknowledged'],
  ['a queue on a dead node', { ...classic, state: 'down' }, undefined, {}, 'unknown down'],
  ['a queue in a stopped virtual host', { ...classic, state: 'stopped' }, ZERO, {}, 'unknown down'],
  ['a queue that only the definitions have', name, undefined, {}, 'unknown down'],
  ['a mirrored queue that was promoted between two requests', classic, undefined, {}, 'unknown uncounted'],
  ['a queue without figures', classic, name, {}, 'unknown uncounted'],
  ['a reply queue with messages', replies, totals(5, 5), {}, 'filled 5 uncopied'],
  ['a reply queue that may be promoted', { ...replies, state: 'down' }, undefined, { steadyMs: 0 }, 'early'],
  ['a reply queue that has died with its node', replies, undefined, {}, 'empty'],
  [
    'a durable auto-delete queue on a dead node',
    { ...replies, durable: true, state: 'down' },
    ZERO,
    {},
    'unknown down',
  ],
  ['an empty quorum queue', quorum, ZERO, {}, 'empty'],
  ['a quorum queue without one follower', { ...quorum, online: ['a', 'c'] }, ZERO, {}, 'empty'],
  ['a quorum queue with a new leader', quorum, ZERO, { steadyMs: LAG_MS - 1 }, 'early'],
  ['a quorum queue that has just had messages', quorum, ZERO, { quietMs: LAG_MS - 1 }, 'early'],
  ['a quorum queue without a leader', { ...quorum, state: 'down' }, ZERO, {}, 'unknown down'],
  ['a running quorum queue whose leader is dead', { ...quorum, online: ['b', 'c'] }, ZERO, {}, 'unknown down'],
  ['a running quorum queue without a majority', { ...quorum, online: ['a'] }, ZERO, {}, 'unknown down'],
  ['a quorum queue with dead letters', quorum, totals(90), {}, 'filled 90 delayed'],
  ['a deleted queue', null, undefined, {}, 'empty'],
  ['a queue that has just disappeared', null, undefined, { steadyMs: 0 }, 'early'],
  ['a transient queue of a dead node', null, undefined, { downNodes: ['a'] }, 'unknown vanished'],
] satisfies Case[]) {
  test(`${title}: ${expected}`, () => {
    const sighting = queue && sightingOf(queue, counts);
    assert.equal(
      textOf(verdictOf({ sighting, downNodes: [], quietMs: LAG_MS, steadyMs: LAG_MS, ...changes })),
      expected,
    );
  });
}

test('the figure of a quorum queue counts only after a tick of the same leader', () => {
  const watch = new Watch();
  const leaders = ['a', 'a', 'b', 'b', null, null];
  const verdicts = leaders.map((leader, step) => {
    const queues = leader === null ? [] : [sightingOf({ ...quorum, leader }, ZERO)];
    watch.add({ queues, downNodes: [] }, step * LAG_MS, step * LAG_MS);
    return watch.verdictOf(name).kind;
  });
  assert.deepEqual(verdicts, ['early', 'empty', 'early', 'empty', 'early', 'empty']);
});

test('the number of moved messages survives the death of a run, and grows with later messages', () => {
  const stored = new Tally(null, 'warren').rowOf(300, 1000, false);
  const next = new Tally(stored, 'warren'); // the first run has moved 200 more
  assert.equal(next.rowOf(100, 500, false).count, 400);
  assert.equal(next.rowOf(500, 500, true).count, 1000);
  assert.equal(next.rowOf(507, 507, true).count, 1007);
  assert.equal(new Tally(stored, 'source').rowOf(5, 5, true).count, 5);
});

test('messages that expire or disappear do not count as moved', () => {
  const tally = new Tally(null, 'warren');
  const stored = tally.rowOf(0, 1000, false);
  assert.equal(tally.rowOf(600, 600, true).count, 600);
  const next = new Tally(stored, 'warren');
  next.lose('q');
  assert.deepEqual(next.rowOf(10, 10, true), { side: 'warren', count: 10, total: 10, inStreams: 0, gone: ['q'] });
  next.find('q');
  assert.deepEqual(next.gone, []);
});

test('status begins with a summary, and stays short', () => {
  const many = <Item>(item: Item) => Array.from({ length: 300 }, () => item);
  const application = { name: 'shop', user: 'app', vhost: '/', host: 'h', protocol: '', connections: 1, problem: null };
  const queue = { ...name, direction: 'none', on_source: 0, is_unknown: true, error: 'it is down on a' };
  const status = {
    phase: 'moving',
    source: 'http://old',
    source_error: null,
    totals: { left: 700, moved: 0, unknown_queues: 300 },
    vhosts: many({ name: '/', phase: 'relaying', pause_seconds: 1, held: 0, error: null }),
    queues: many(queue),
    applications: many(application),
    relayed: many(application),
  } as unknown as Status;
  const lines = statusLines(status);
  assert.deepEqual(lines.slice(1, 3), [
    'Warren serves 0 of 300 virtual hosts. Messages: 0 moved, at least 700 left; 300 queues cannot be counted.',
    'Applications: 300 on the old broker, 300 relayed.',
  ]);
  assert.ok(lines.length < 60 && lines.includes("  'q'  unknown: it is down on a"), lines.join('\n'));
  assert.match(statusLines({ ...status, source_error: 'refused' })[1]!, /of the old broker are unknown\.$/);
});

for (const [fault, cause] of [
  ['Cannot reach http://old:15672 (connect ECONNREFUSED): check the host and the port', 'silent'],
  ["the broker's node has missed a heartbeat in vhost 'shop'", 'silent'],
  ["ACCESS_REFUSED - access to queue 'heartbeat' in vhost '/' refused for user 'mover'", 'failed'],
] as const) {
  test(`the fault "${fault}" gets the advice for the cause ${cause}`, () => assert.equal(causeOf(fault), cause));
}
