/** Findings about queues that hold messages back, and the advice that other findings must not give for them. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { explainQueue } from '../../../node/admin/explain/queue/explain-queue.ts';
import type { QueueState } from '../../../node/admin/explain/queue/queue-state.ts';
import { NO_WORK } from '../../../node/broker/queue/inspection/queue-status.ts';
import type { WorkStatus } from '../../../node/broker/queue/queue.ts';
import { consumer, healthy, numbers, settings } from './queue-states.ts';

const work = (change: Partial<WorkStatus>, ready = 100) => ({
  numbers: numbers({ ready, work: { ...NO_WORK, ...change } }),
});
const holding = (oldestMs: number, unsettled = 1, stalledMs: number | null = null) => ({
  consumers: [consumer({ unsettled, oldestMs, stalledMs })],
});
const paused = { ...work({ heldBy: 'paused' }), isPaused: true };
const rate = { ...work({ heldBy: 'rate' }), ...settings({ rate: { count: 5, periodMs: 1000 } }) };
const hot = work({ blocked: 100, hotGroup: { key: 'k', blocked: 90, consumer: { tag: 'c1', connection: 'X' } } });
const SLOW = 'warning slow-acknowledgement';

const FAIR = {
  by: 'routing-key',
  header: null,
  concurrency: 5,
  isFair: true,
  rate: { count: 5, periodMs: 1000 },
  intervalMs: 200,
  maxLength: Infinity,
  own: new Map(),
  hasMaxLength: false,
} as const;
const situations: readonly (readonly [what: string, Partial<QueueState>, findings: string, text: RegExp])[] = [
  ['a pause without consumers', { ...paused, consumers: [] }, 'warning paused,note no-consumers', /resume_queue/],
  ['a pause with x-expires', { ...paused, ...settings({ expiresMs: 1 }) }, 'warning paused', /delivers none/],
  [
    'a pause at the length limit',
    { ...paused, ...settings({ maxLength: 9 }) },
    'problem full,warning paused',
    /Resume the queue, or/,
  ],
  ['a rate with busy consumers', { ...rate, ...holding(10, 50) }, 'note delivery-rate', /enough for 20 seconds/],
  ['a rate with a stuck consumer', { ...rate, ...holding(90_000, 50) }, `${SLOW},note delivery-rate`, /90 seconds/],
  ['max-unacked', { ...work({ heldBy: 'max-unacked' }), ...holding(10) }, 'note max-unacked', /raise max-unacked/],
  [
    'max-unacked with a stuck consumer',
    { ...work({ heldBy: 'max-unacked' }), ...holding(90_000, 1, 90_000) },
    `problem max-unacked,${SLOW}`,
    /"Stuck".*close-connection/,
  ],
  [
    'a large message behind unread ones',
    { numbers: numbers({ ready: 1, loanWait: { limit: 'vhost', holders: ['X', 'Y'] } }) },
    'warning large-unread',
    /connection Y has not read.*warrenctl close_connection \\"X/,
  ],
  [
    'a large message for a consumer that may be busy',
    { numbers: numbers({ ready: 1, loanWait: { limit: 'queue-ahead', holders: [] } }) },
    'note large-unread',
    /other clients of this queue.*memory is for idle consumers/,
  ],
  ['a busy group', { ...hot, ...holding(10) }, 'note group-blocked', /90 of them in group 'k'/],
  ['a group behind a large prefetch', { ...hot, ...holding(100_000, 50, 1000) }, 'note group-blocked', /90 of them/],
  ['a stuck group', { ...hot, ...holding(90_000) }, `warning group-blocked,${SLOW}`, /close-connection/],
  [
    'the share beside a stuck queue',
    work({ heldBy: 'set-aside', asideLimit: { culprit: { name: 'mail', count: 9000 } } }),
    'warning set-aside-share',
    /queue 'mail' has filled/,
  ],
  [
    'the share beside a queue of another vhost',
    work({ heldBy: 'set-aside', asideLimit: { culprit: { name: null, count: 9000 } } }),
    'warning set-aside-share',
    /a queue of another vhost has filled/,
  ],
  [
    'a queue at the limit that delivers its retries',
    work({ asideLimit: { culprit: null }, delayed: 9000 }),
    'warning set-aside-limit,note retry-waiting,note delivering',
    /this queue has reached the limit/,
  ],
  [
    'the rate of groups',
    { ...work({ blocked: 9, blockedByRate: 9 }, 9), ...settings({ groups: FAIR }) },
    'note group-rate',
    /9 messages wait because each group gets at most 5 messages in/,
  ],
  ['paused groups', work({ blocked: 9, blockedByPause: 9 }, 9), 'note group-paused', /resume_message_group/],
  [
    'turns',
    { ...work({ groupsInTurn: 3 }), ...settings({ groups: FAIR }) },
    'note group-turns,note delivering',
    /3 groups take turns/,
  ],
  ['crashed workers', work({ heldBy: 'crashes' }), 'warning crash-trials', /one by one/],
  ['a changed key', work({ heldBy: 'regrouping' }), 'note regrouping', /has changed/],
  [
    'too many retries',
    work({ heldBy: 'set-aside', delayed: 100_000 }),
    'warning set-aside-limit,note retry-waiting',
    /"Held back".*why the messages fail/,
  ],
  [
    'retries without consumers',
    { ...work({ delayed: 1, nextDelayedAtMs: 5000 }, 0), consumers: [] },
    'warning no-consumers,note retry-waiting',
    /due in 5 seconds/,
  ],
  [
    'a limit that retries fill',
    { ...work({ delayed: 9 }, 0), ...settings({ maxLength: 9 }) },
    'problem full,note retry-waiting,note delivering',
    /9 of 9 .*why its messages fail, or/,
  ],
];

for (const [what, change, expected, text] of situations) {
  test(`explain queue: ${what}`, () => {
    const { findings } = explainQueue({ ...healthy, ...change });
    assert.equal(findings.map(({ severity, code }) => `${severity} ${code}`).join(), expected);
    assert.match(JSON.stringify(findings), text);
    assert.doesNotMatch(JSON.stringify(findings), /add consumers/i);
  });
}
