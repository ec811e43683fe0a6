/** The first finding of `explain queue`, or the finding with a given code, in each situation of a queue. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Severity } from '../../../node/admin/explain/finding.ts';
import { tooFewCopies } from '../../../node/admin/explain/queue/explain-copies.ts';
import { explainQueue } from '../../../node/admin/explain/queue/explain-queue.ts';
import type { ConsumerState, DeadLetterTarget, QueueState } from '../../../node/admin/explain/queue/queue-state.ts';
import { consumer, healthy, numbers, settings } from './queue-states.ts';

const MINUTE = 60_000;

function letters(change: Partial<DeadLetterTarget> = {}): Pick<QueueState, 'deadLetter'> {
  return {
    deadLetter: { exchange: 'dlx', routingKey: 'k', exists: true, queues: ['dead'], cycle: null, ...change },
  };
}

const replica = (nodeName: string, isInSync: boolean, isRunning: boolean) => ({ nodeName, isInSync, isRunning });

function tooFew(...followers: readonly ReturnType<typeof replica>[]) {
  const rows = [replica('rabbit@a', true, true), ...followers].map((row, place) => ({
    ...row,
    isLeader: place === 0,
    isMarked: false,
    synced: null,
    lag: null,
  }));
  return tooFewCopies(healthy, { rows }, { policy: null, definition: {} });
}

const full = consumer({ unsettled: 50, oldestMs: 3000, stalledMs: 3000 });
const totals = { published: 100, acknowledged: 0, expired: 0, deadLettered: 0, deadLettersLost: 0 };
const neverAcknowledged = numbers({ totals });
const stuck = { ...full, oldestMs: MINUTE, stalledMs: MINUTE };

const situations: readonly (readonly [
  what: string,
  change: Partial<QueueState>,
  Severity,
  code: string,
  sentence: string,
])[] = [
  ['nothing is wrong', {}, 'note', 'delivering', '1 consumer can take messages; 100 are ready.'],
  [
    'one limit is nearly reached and the other one is reached',
    settings({ maxLength: 105, maxBytes: 5000 }),
    'problem',
    'full',
    'The queue is full: 5000 of 5000 bytes. With each new message, the oldest one is deleted.',
  ],
  [
    'nobody consumes',
    { consumers: [] },
    'problem',
    'no-consumers',
    '100 messages wait, and the queue has no consumers.',
  ],
  [
    'nobody has consumed for a few seconds',
    { consumers: [], numbers: numbers({ ready: 1, oldestReadyMs: 4000 }) },
    'warning',
    'no-consumers',
    '1 message waits, and the queue has no consumers.',
  ],
  [
    'nobody consumes an empty queue',
    { consumers: [], numbers: numbers({ ready: 0 }) },
    'note',
    'no-consumers',
    'The queue has no consumers and no messages to deliver.',
  ],
  [
    'all consumers are at their prefetch',
    { consumers: [stuck, { ...stuck, consumerTag: 'c2', connection: 'Y', oldestMs: 14 * MINUTE }] },
    'problem',
    'prefetch',
    '2 consumers, each with 50 of 50 messages unacknowledged; the oldest for 14 minutes by connection Y.',
  ],
  [
    'a consumer at its prefetch acknowledges quickly',
    { consumers: [{ ...full, oldestMs: 20 }] },
    'note',
    'prefetch',
    '1 consumer, with 50 of 50 messages unacknowledged; the oldest for 20 ms by connection X.',
  ],
  [
    'a consumer works through a large prefetch',
    { consumers: [{ ...full, oldestMs: 50_000, stalledMs: 1000 }] },
    'note',
    'prefetch',
    '1 consumer, with 50 of 50 messages unacknowledged; the oldest for 50 seconds by connection X.',
  ],
  [
    'a client holds a message from basic.get',
    { consumers: [], numbers: numbers({ ready: 0, unsettled: 1, taken: { count: 1, oldestMs: MINUTE } }) },
    'warning',
    'taken',
    'Clients hold 1 unacknowledged message from basic.get or from a cancelled consumer; the oldest for 1 minute.',
  ],
  [
    'a worker needs half a minute for each job',
    {
      numbers: numbers({ totals: { ...totals, acknowledged: 1 } }),
      consumers: [{ ...full, oldestMs: 25 * MINUTE, stalledMs: 30_000 }],
    },
    'note',
    'prefetch',
    '1 consumer, with 50 of 50 messages unacknowledged; the oldest for 25 minutes by connection X.',
  ],
  [
    'a busy worker has forgotten a message',
    { consumers: [{ ...full, oldestMs: 50 * MINUTE }] },
    'warning',
    'slow-acknowledgement',
    '1 consumer has kept a message without acknowledging it; the oldest for 50 minutes by connection X.',
  ],
  [
    'a consumer at its prefetch runs the first job of its queue',
    { numbers: neverAcknowledged, consumers: [{ ...full, oldestMs: 30_000, stalledMs: 30_000 }] },
    'note',
    'prefetch',
    '1 consumer, with 50 of 50 messages unacknowledged; the oldest for 30 seconds by connection X.',
  ],
  [
    'the prefetch limits differ, and the age of one delivery is unknown',
    { consumers: [full, consumer({ prefetch: 1, unsettled: 1 })] },
    'note',
    'prefetch',
    '2 consumers, each with as many unacknowledged messages as its prefetch allows; the oldest for 3 seconds by connection X.',
  ],
  [
    'a receiver gives no credit',
    { consumers: [consumer({ noCreditMs: 5 * MINUTE })] },
    'problem',
    'no-credit',
    'The receiver of connection X has given no credit for 5 minutes.',
  ],
  [
    'a receiver is late with its credit',
    { numbers: neverAcknowledged, consumers: [consumer({ noCreditMs: 5000 })] },
    'note',
    'no-credit',
    'The receiver of connection X has given no credit for 5 seconds.',
  ],
  [
    'one receiver gives no credit, and another one is busy',
    { consumers: [consumer({ noCreditMs: 3 }), consumer({ noCreditMs: 5 * MINUTE })] },
    'note',
    'no-credit',
    'The receiver of connection X has given no credit for 5 minutes.',
  ],
  [
    'a receiver gives no credit, and another consumer is stuck',
    { consumers: [stuck, consumer({ noCreditMs: 5 * MINUTE })] },
    'problem',
    'no-credit',
    'The receiver of connection X has given no credit for 5 minutes.',
  ],
  [
    'the client does not read',
    { consumers: [consumer({ isOpen: false, stalledMs: MINUTE })] },
    'problem',
    'consumer-paused',
    'No consumer can take more messages now: the channel has reached its global prefetch, or the client has not read its socket.',
  ],
  [
    'a busy worker has reached its global prefetch',
    { consumers: [consumer({ isOpen: false, prefetch: 0, unsettled: 8, oldestMs: 16_000, stalledMs: 2000 })] },
    'note',
    'consumer-paused',
    'No consumer can take more messages now: the channel has reached its global prefetch, or the client has not read its socket.',
  ],
  [
    'one of two clients does not read',
    { consumers: [consumer({ isOpen: false, stalledMs: MINUTE }), consumer()] },
    'note',
    'consumer-paused',
    '1 of 2 consumers cannot take more messages now: the channel has reached its global prefetch, or the client has not read its socket.',
  ],
  [
    'a consumer is slow',
    { consumers: [consumer({ unsettled: 1, oldestMs: 5 * MINUTE })] },
    'warning',
    'slow-acknowledgement',
    '1 consumer has kept a message without acknowledging it; the oldest for 5 minutes by connection X.',
  ],
  [
    'a consumer is near its timeout',
    { consumers: [consumer({ unsettled: 1, oldestMs: 25 * MINUTE, timeoutMs: 30 * MINUTE })] },
    'warning',
    'consumer-timeout',
    "In 5 minutes, the channel of consumer 'c1' is closed, because it has kept a message for too long.",
  ],
  [
    'a consumer without prefetch has everything',
    { consumers: [consumer({ prefetch: 0, unsettled: 20_000 }), consumer()] },
    'warning',
    'no-prefetch',
    'A consumer without a prefetch limit has taken most messages: other consumers cannot share the work.',
  ],
  [
    'only one consumer is active',
    {
      ...settings({ isSingleActive: true }),
      consumers: [consumer(), consumer({ consumerTag: 'c2', isActive: false })],
    },
    'note',
    'single-active-consumer',
    "Only consumer 'c1' of connection X gets messages: the queue has a single active consumer.",
  ],
  [
    'the queue is full and drops',
    { ...settings({ maxLength: 100 }), origins: { 'x-max-length': "max-length of policy 'p'" } },
    'problem',
    'full',
    'The queue is full: 100 of 100 messages. With each new message, the oldest one is deleted.',
  ],
  [
    'the queue is full and rejects',
    settings({ maxBytes: 5000, overflow: 'reject-publish' }),
    'problem',
    'full',
    'The queue is full: 5000 of 5000 bytes. New messages are rejected: publishers with confirms get basic.nack, others lose them.',
  ],
  [
    'the queue is nearly full',
    { ...settings({ maxLength: 110 }), ...letters() },
    'warning',
    'full',
    "The queue is nearly full: 100 of 110 messages. When it is full, the oldest one goes to exchange 'dlx'.",
  ],
  [
    'messages expire at once',
    { ...settings({ messageTtlMs: 0 }), consumers: [] },
    'warning',
    'message-ttl',
    'Messages that wait longer than 0 ms are deleted. Without a free consumer, every message expires at once.',
  ],
  [
    'messages expire',
    { ...settings({ messageTtlMs: MINUTE }), ...letters() },
    'note',
    'message-ttl',
    "Messages that wait longer than 1 minute are dead-lettered to exchange 'dlx'.",
  ],
  [
    'the queue expires and is not used',
    { ...settings({ expiresMs: 30 * MINUTE }), consumers: [] },
    'warning',
    'expires',
    'The queue is deleted with its messages after 30 minutes without consumers, declarations and basic.get.',
  ],
  [
    'the dead-letter exchange is missing',
    letters({ exists: false }),
    'warning',
    'dead-letter-exchange-missing',
    "Dead letters wait in this queue while there is room: the dead-letter exchange 'dlx' does not exist in vhost '/'.",
  ],
  [
    'the dead-letter exchange of at-most-once is missing',
    { ...settings({ deadLetterStrategy: 'at-most-once' }), ...letters({ exists: false }) },
    'problem',
    'dead-letter-exchange-missing',
    "Dead letters are lost: the dead-letter exchange 'dlx' does not exist in vhost '/'.",
  ],
  [
    'nothing is bound to the dead-letter exchange',
    letters({ queues: [] }),
    'warning',
    'dead-letters-unroutable',
    "Dead letters wait in this queue while there is room: exchange 'dlx' has no queue for them.",
  ],
  [
    'the bindings of the dead-letter exchange match none of its letters',
    letters({ queues: [], isFilter: true }),
    'problem',
    'dead-letters-unroutable',
    "Dead letters are lost: exchange 'dlx' has no queue for them.",
  ],
  [
    'at-least-once has no route',
    { ...settings({ deadLetterStrategy: 'at-least-once' }), ...letters({ queues: [] }) },
    'problem',
    'dead-letters-stuck',
    "Dead letters stay in this queue: exchange 'dlx' has no queue for them.",
  ],
  [
    'dead letters wait for a route',
    { numbers: numbers({ deadLettersWaitFor: "a route from exchange 'dlx' with routing key 'k'" }) },
    'warning',
    'dead-letters-held',
    "Dead letters wait for a route from exchange 'dlx' with routing key 'k'.",
  ],
  [
    'dead letters come back',
    letters({ cycle: ['q', 'retry', 'q'] }),
    'warning',
    'dead-letter-cycle',
    "Dead letters come back to this queue: 'q' -> 'retry' -> 'q'.",
  ],
  [
    'no node leads the queue',
    { leader: null, numbers: null, replicas: [replica('rabbit@b', true, false), replica('rabbit@c', false, true)] },
    'problem',
    'no-leader',
    'The queue has no leader: it cannot take or deliver messages.',
  ],
  [
    'the leader does not answer',
    { numbers: null, consumers: [] },
    'problem',
    'leader-down',
    "The node that leads the queue, 'rabbit@a', does not answer: the queue cannot take or deliver messages.",
  ],
  [
    'the only copy of an MQTT session does not answer',
    { name: 'mqtt-subscription-pumpqos1', numbers: null, consumers: [] },
    'problem',
    'session-down',
    "The session of MQTT client 'pump' has its only copy on 'rabbit@a', which does not answer.",
  ],
  [
    'most replicas are missing',
    { missingCopies: [tooFew(replica('rabbit@b', true, false), replica('rabbit@c', true, false))] },
    'problem',
    'minority',
    'Too few replicas are running: the queue takes messages but does not confirm them.',
  ],
  [
    'a new leader waits for a second complete replica',
    { numbers: null, missingCopies: [tooFew(replica('rabbit@b', false, true))] },
    'problem',
    'minority',
    'Too few replicas are complete: the queue takes messages but does not confirm them.',
  ],
  [
    'one replica is missing',
    { replicas: [replica('rabbit@a', true, true), replica('rabbit@b', false, false)] },
    'warning',
    'replicas-missing',
    "1 of 2 replicas of the queue is on a node that does not run: 'rabbit@b'.",
  ],
  [
    'a replica in sync is on a node that does not run',
    { replicas: [replica('rabbit@a', true, true), replica('rabbit@b', true, false)] },
    'problem',
    'confirms-waiting',
    "The queue takes messages but does not confirm them: it waits for 'rabbit@b'.",
  ],
  [
    'a replica is filled',
    { replicas: [replica('rabbit@a', true, true), replica('rabbit@b', false, true)] },
    'warning',
    'replicas-filling',
    "The replicas on 'rabbit@b' do not have all messages yet.",
  ],
  [
    'its definition is invalid',
    { definitionProblem: "invalid arg 'x-max-length'" },
    'problem',
    'invalid-definition',
    'The definition of the queue is invalid. Clients cannot declare it again with the same arguments.',
  ],
  [
    'publishers are faster than the disk',
    { numbers: numbers({ state: 'flow' }) },
    'warning',
    'publishers-paused',
    'Publishers of the queue are throttled: messages arrive faster than they are stored.',
  ],
  [
    'a node has an alarm',
    {
      alarms: [
        { nodeName: 'rabbit@a', alarms: ['memory'] },
        { nodeName: 'rabbit@b', alarms: [] },
      ],
    },
    'warning',
    'alarm',
    "Publishers on 'rabbit@a' are blocked by a resource alarm.",
  ],
  [
    'nothing ever arrived',
    {
      numbers: numbers({
        ready: 0,
        totals: { published: 0, acknowledged: 0, expired: 0, deadLettered: 0, deadLettersLost: 0 },
      }),
    },
    'note',
    'nothing-published',
    'No message has arrived in the queue since its leader started.',
  ],
  [
    'two policies apply',
    {
      policies: [
        { name: 'p', isOperator: false, whyNot: null },
        { name: 'o', isOperator: true, whyNot: null },
        { name: 'other', isOperator: false, whyNot: "its pattern '^x' does not match the name" },
      ],
    },
    'note',
    'policy',
    "Policy 'p' and operator policy 'o' apply to the queue. Where both set a limit, the stricter value counts.",
  ],
  [
    'a user may only read',
    {
      permission: {
        user: 'bob',
        patterns: { configure: '^$', write: '^x', read: '.*' },
        configure: false,
        write: false,
        read: true,
      },
    },
    'warning',
    'permission',
    "User 'bob' can consume from it and purge it (read).",
  ],
];

for (const [what, change, severity, code, sentence] of situations) {
  test(`explain queue when ${what}`, () => {
    const { findings } = explainQueue({ ...healthy, ...change });
    const finding = findings.find((candidate) => candidate.code === code);
    assert.deepEqual([finding?.severity, finding?.sentence], [severity, sentence]);
    // Problems come first and have advice. A healthy queue has only notes.
    if (severity === 'problem') assert.equal(findings[0]!.severity, 'problem');
    if (severity !== 'note') assert.notEqual(finding?.advice, '');
    if (severity === 'note')
      assert.deepEqual(
        findings.filter((other) => other.severity !== 'note'),
        [],
      );
  });
}

test('a stream is explained by its lag and its retention, and never as full or as waiting for a consumer', () => {
  const retention = { maxAgeMs: null, maxBytes: 1000, segmentBytes: null, filterBytes: 16, initialOffset: 0 };
  const stream: QueueState = {
    ...healthy,
    ...settings({ maxBytes: 1000 }),
    type: 'stream',
    retention,
    numbers: numbers({ oldestReadyMs: 60 * MINUTE, stream: { firstOffset: 5, diskBytes: 5000 } }),
  };
  const behind = (lag: number, change: Partial<ConsumerState> = {}) =>
    consumer({ stream: { offset: 7, lag }, ...change });
  const cases: readonly (readonly [Partial<QueueState>, warnings: readonly string[]])[] = [
    [{ consumers: [] }, []],
    [{ consumers: [behind(99_999)] }, []],
    [{ consumers: [behind(3, { unsettled: 50 }), behind(100_000, { isActive: false })] }, []],
    [
      { consumers: [behind(1), behind(100_000, { consumerTag: 'c2' })] },
      ["The slowest consumer, 'c2', is 100000 messages behind."],
    ],
    [
      { retention: { ...retention, maxBytes: null } },
      ['The stream has no retention: it grows until the disk alarm blocks all publishers.'],
    ],
  ];
  for (const [change, warnings] of cases) {
    const { findings } = explainQueue({ ...stream, ...change });
    assert.deepEqual(
      findings.filter(({ severity }) => severity !== 'note').map(({ sentence }) => sentence),
      warnings,
    );
  }
});

test('the evidence names the policy that sets the limit of a full queue', () => {
  const change = { ...settings({ maxLength: 100 }), origins: { 'x-max-length': "max-length of policy 'p'" } };
  const { findings } = explainQueue({ ...healthy, ...change });
  assert.deepEqual(findings[0]?.evidence, ["limit set by max-length of policy 'p'"]);
});

test('the advice for a mirrored queue with one of two nodes says that consumers may wait for the other', () => {
  assert.match(
    tooFew(replica('rabbit@b', true, false)).advice ?? '',
    /Bring back 'rabbit@b'\. If the consumers get no/,
  );
});

test('the advice for waiting dead letters says whether only an operator can end their wait, and names the command', () => {
  for (const [deadLettersWaitFor, needsOperator] of [
    ["a route from exchange 'dlx'", true],
    ["queue 'dead' in vhost '/' (too small)", true],
    ["queue 'dead' in vhost '/' (deleted)", true],
    ["queue 'dead' in vhost '/' (full)", false],
  ] as const) {
    const { findings } = explainQueue({ ...healthy, numbers: numbers({ deadLettersWaitFor }) });
    const { advice } = findings.find(({ code }) => code === 'dead-letters-held')!;
    assert.equal(advice.startsWith('Only an operator'), needsOperator);
    assert.match(advice, /warrenctl purge_queue -p \/ q$/);
  }
});

test('a quorum queue with too few replicas gets no advice that needs a commit', () => {
  const rows = [
    replica('rabbit@a', true, true),
    replica('rabbit@b', true, false),
    replica('rabbit@c', false, true),
  ].map((row, place) => ({ ...row, isLeader: place === 0, isMarked: false, synced: null, lag: null }));
  const queue = { ...healthy, type: 'quorum', consumers: [], numbers: { ...healthy.numbers!, ready: 5 } } as const;
  const { findings } = explainQueue({
    ...queue,
    missingCopies: [tooFewCopies(queue, { rows }, { policy: null, definition: {} })],
    alarms: [{ nodeName: 'rabbit@c', alarms: ['disk'] }],
  });
  assert.match(findings[0]!.sentence, /cannot confirm, deliver or purge/);
  assert.doesNotMatch(findings.map(({ advice }) => advice).join(), /consumer|purge_queue/);
});
