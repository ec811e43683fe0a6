/** Findings about a queue that lacks room in the account name who holds it, and never advise a higher prefetch. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { explainQueue } from '../../../node/admin/explain/queue/explain-queue.ts';
import { NO_WORK } from '../../../node/broker/queue/inspection/queue-status.ts';
import type { WorkStatus } from '../../../node/broker/queue/queue.ts';
import type { AsideLimit } from '../../../node/broker/queue/queue-share.ts';
import { consumer, healthy, numbers } from './queue-states.ts';

const MAIL = { name: 'mail', count: 250 };
const STOPPED = { consumerCount: 1, first: { tag: 'c1', connection: 'X', unsettled: 100 } };

function findingsOf(work: Partial<WorkStatus>, ready = 400) {
  const consumers = [consumer({ prefetch: 500, unsettled: 100, oldestMs: 5000, stalledMs: 5000 })];
  return explainQueue({ ...healthy, consumers, numbers: numbers({ ready, work: { ...NO_WORK, ...work } }) }).findings;
}

const HOLDERS: readonly (readonly [what: string, limit: AsideLimit, text: RegExp])[] = [
  ['one other queue', { culprit: MAIL }, /queue 'mail' has filled/],
  ['a queue of another vhost', { culprit: { ...MAIL, name: null } }, /a queue of another vhost has filled/],
  [
    'many queues',
    { culprit: MAIL, crowd: { queueCount: 800, queueBytes: 5e7, connectionBytes: 0 } },
    /800 queues have filled.*the largest is queue 'mail', with 250/,
  ],
  [
    'connections',
    { culprit: null, crowd: { queueCount: 0, queueBytes: 0, connectionBytes: 5e7 } },
    /connections have filled.*open transactions/,
  ],
  ['the queue itself', { culprit: null }, /this queue has (filled|reached)/],
];

for (const [what, limit, text] of HOLDERS) {
  test(`explain queue: the account is held by ${what}`, () => {
    const findings = findingsOf({ consumerShare: { ...STOPPED, ...limit } });
    assert.equal(findings.map(({ code }) => code).join(), 'consumer-share');
    assert.match(JSON.stringify(findings), text);
    assert.match(JSON.stringify(findings), /connection X: 100 unacknowledged.*A higher prefetch does not help/);
    assert.match(JSON.stringify(findingsOf({ heldBy: 'set-aside', asideLimit: limit })), text);
  });
}

test('explain queue: a stopped consumer of an empty queue is no finding', () => {
  const findings = findingsOf({ consumerShare: { ...STOPPED, culprit: MAIL } }, 0);
  assert.equal(findings.map(({ code }) => code).join(), 'delivering');
});
