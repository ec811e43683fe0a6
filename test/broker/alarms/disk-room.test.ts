/** A node divides its free disk space, and other nodes count the bytes that they send to it. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { DiskAccount, type Holder, LISTED_MAX, shareDisk } from '../../../node/broker/alarms/disk-room.ts';
import { PeerAlarms } from '../../../node/broker/alarms/peer-alarms.ts';
import type { Queue } from '../../../node/broker/queue/queue.ts';
import type { DiskRoom } from '../../../proto/peer/member-frames.ts';

const GIB = 2 ** 30;
const HOLDERS: Holder[] = [
  { id: 1, vhost: 'greedy', bytes: 5000 },
  { id: 2, vhost: 'greedy', bytes: 10 },
  { id: 3, vhost: 'modest', bytes: 30 },
];

function shared(freeBytes: number, limitBytes = 400, holders = HOLDERS): DiskRoom | null {
  return shareDisk({ freeBytes, limitBytes, isLow: freeBytes < limitBytes, check() {} }, () => holders);
}

function queueOf({ id, vhost }: Holder, unansweredBytes = 0) {
  return { definition: { id, vhost }, unansweredBytes } as Queue & { unansweredBytes: number };
}

for (const [name, freeBytes, rooms] of [
  ['without an alarm, a message may take all space above the limit', 1400, [1000, 1000, 1000]],
  ['in the first eighth, only the large queue has no room', 380, [0, 40, 90]],
  ['in the second eighth, only a nearly empty queue of the large vhost would have room', 340, [0, 0, 70]],
  ['in the second quarter, only the small vhost has room', 280, [0, 0, 40]],
  ['a vhost counts as large if little room is left', 240, [0, 0, 0]],
  ['below half of the limit, nothing is shared', 200, [null, null, null]],
] as const) {
  test(name, () => {
    const room = shared(freeBytes);
    const account = new DiskAccount(() => room);
    assert.deepEqual(
      HOLDERS.map((holder) => account.roomFor(queueOf(holder), false)),
      rooms,
    );
  });
}

test('many backlogs that grow together leave room for an empty queue of their vhost', () => {
  const backlogs = Array.from({ length: 300 }, (_, id) => ({ id, vhost: '/', bytes: 1000 }));
  const empty = { id: 300, vhost: '/', bytes: 0 };
  let freeBytes = 399_999;
  const account = new DiskAccount(() => shared(freeBytes, 400_000, [...backlogs, empty]));
  for (; account.roomFor(queueOf(backlogs[0]!), false)! > 0; freeBytes -= backlogs.length)
    for (const backlog of backlogs) backlog.bytes++;
  assert.ok(account.roomFor(queueOf(empty), false)! > 20_000);
});

test('only the task of an exchange may move a message into a large queue of that exchange', () => {
  const clock = { monotonicMs: () => 0, wallMs: () => 0 };
  const alarms = new PeerAlarms({ nodeId: 'a', clock, deadlines: { set() {} } });
  const room = shared(380);
  alarms.set({ nodeId: 'a', name: 'rabbit@a', kind: 'disc' }, { memory: false, disk: true }, () => room);
  const queue = { definition: { ...HOLDERS[0], leader: 'a' } } as unknown as Queue;
  const store = { queue, isGone: false, findStore: null };
  const exchange = { ...store, findStore: () => store };
  assert.deepEqual(
    [alarms.reasonFor(exchange, 'task'), alarms.reasonFor(exchange, 'client'), alarms.reasonFor(store, 'task')],
    [null, 'low on disk', 'low on disk'],
  );
});

for (const [name, rooms, minInSync, expected] of [
  ['passes a replica that the queue can do without', [900, 900, 10], 2, null],
  ['passes a leader that can be replaced', [10, 900, 900], 2, null],
  ['waits for a replica that the minimum needs', [900, 900, 10], 3, 'low on disk on node c'],
  ['waits if only one replica has room', [900, 10, 10], 2, 'low on disk on node b'],
  ['waits for the second copy', [900, 10], 1, 'low on disk on node b'],
] as const) {
  test(`without an alarm, a message that does not fit ${name}`, () => {
    const clock = { monotonicMs: () => 0, wallMs: () => 0 };
    const alarms = new PeerAlarms({ nodeId: 'own', clock, deadlines: { set() {} } });
    const inSync = rooms.map((kilobytes, i) => {
      const [nodeId, room] = ['abc'[i]!, { bytes: 1000 * kilobytes, largeVhosts: [], largeQueues: [] }];
      alarms.set({ nodeId, name: nodeId, kind: 'disc' }, { memory: false, disk: false }, () => room);
      return nodeId;
    });
    const queue = { definition: { ...HOLDERS[0], leader: 'a', replication: { inSync, minInSync } } };
    const send = () =>
      alarms.reasonFor({ queue: queue as unknown as Queue, isGone: false, findStore: null }, 'client', 100_000, true);
    assert.equal(send(), expected);
    assert.notEqual(send(), null, 'the next one waits for a report of the small disk');
  });
}

test('a limit that exceeds the free space by 1 GiB blocks everything', () => {
  assert.equal(shared(900 * GIB, 901 * GIB), null);
});

test('a vhost with too many large queues for a report keeps its room, and its largest queues are named', () => {
  const many = Array.from({ length: LISTED_MAX + 1 }, (_, i) => ({ id: 10 + i, vhost: 'many', bytes: 100 + i }));
  const largeVhosts = [
    { name: 'greedy', bytes: 40 },
    { name: 'many', bytes: 40 },
  ];
  const largeQueues = [
    1,
    ...many
      .slice(2)
      .map(({ id }) => id)
      .reverse(),
  ];
  assert.deepEqual(shared(380, 400, [...many, ...HOLDERS]), { bytes: 90, largeVhosts, largeQueues });
});

test('a message stays charged across reports until its queue has answered', () => {
  let room = shared(1400);
  const account = new DiskAccount(() => room);
  const queue = queueOf(HOLDERS[1]!, 600);
  account.charge(queue, 600);
  const roomAfterReport = () => {
    room = shared(1400);
    return account.roomFor(queue, false);
  };
  assert.deepEqual([account.roomFor(queue, false), roomAfterReport()], [400, 400]);
  queue.unansweredBytes = 0;
  assert.equal(roomAfterReport(), 1000);
});
