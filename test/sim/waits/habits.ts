/**
 * The table of all habits. It begins with those of a greedy tenant, each of which causes one kind of shortage or wait.
 */
import { ENTRY_BYTES } from '../../../node/broker/base/limits.ts';
import { type Habit, link, served, times } from './habit.ts';
import { HONEST_HABITS } from './honest-habits.ts';
import { BYSTANDER, HOUR_MS, type JobQueue } from './job-ledger.ts';
import { FREE_LIMIT_BYTES } from './sim-drive.ts';
import { JOB_BYTES, KIB, MIB, SMALL_DISK_BYTES, SMALL_MEMORY_BYTES } from './sizes.ts';
import { Caller, Producer, Purger, Responder, Worker } from './tenants.ts';
import type { WaitWorld } from './wait-world.ts';

const FAIR = { 'message-group-by': 'header:key', 'message-group-order': 'fair' };
const HOURLY = { ...FAIR, 'message-group-rate': 1, 'delivery-rate-period': HOUR_MS };
const LONG_RETRIES = { ...FAIR, 'delayed-retry-type': 'all', 'delayed-retry-min': HOUR_MS };
const DEDUPLICATED = { 'message-deduplication': true };
const AT_LEAST_ONCE = { 'dead-letter-strategy': 'at-least-once', overflow: 'reject-publish' };
/** Enough jobs to raise the alarm of a small disk. */
const BACKLOG = { bytes: JOB_BYTES, count: (1.5 * SMALL_DISK_BYTES) / JOB_BYTES, unconfirmedMax: 4 };
/** More small jobs than any shrunk limit allows. */
const MANY = { bytes: 100, count: 120, unconfirmedMax: 10 };
/** Small jobs with new keys, from the healing on. */
const NEW_KEYS = { bytes: 100, everyMs: 400, afterHealingMs: 0, keyOf: (index: number) => `new ${index}` };

/**
 * Plans customers that get one job an hour. Some come before the last fault, and new ones after it. They have a second job,
 * but in a shortage only 15 do. More waiting groups could fill the smallest share, and later jobs then wait for them (limits.md).
 */
function hourlyCustomers(world: WaitWorld, count: number, isShort: boolean): JobQueue {
  const queue = served(world, 'hourly', HOURLY);
  const secondCount = isShort ? Math.min(count, 15) : count;
  new Producer(world, queue, { ...MANY, count: count + secondCount, keyOf: (index) => `old ${index % count}` });
  new Producer(world, queue, NEW_KEYS);
  return queue;
}

export const HABITS = {
  /** A backlog without workers raises the disk alarm. */
  backlog: {
    fills: 'disk',
    limits: ['windowBytesMax', 'unwrittenBytesMax', 'keptBytesMax'],
    plan(world) {
      new Producer(world, world.addQueue('backlog'), { ...BACKLOG, unconfirmedMax: 30 });
    },
  },
  /** The backlog of a queue with a TTL raises the disk alarm before its jobs are due. */
  'due-letters': {
    fills: 'disk',
    plan(world, random) {
      const delay = world.addQueue('delay', { 'message-ttl': 4000 + random.below(2000) });
      link(delay, served(world, 'work'));
      new Producer(world, delay, { ...BACKLOG, unconfirmedMax: 30, afterHealingMs: 0 });
    },
  },
  /** Workers publish a result before they acknowledge, while their backlog holds the disk alarm. */
  results: {
    fills: 'disk',
    plan(world, random) {
      const [work, results] = [world.addQueue('work'), served(world, 'results')];
      new Producer(world, work, BACKLOG);
      times(1 + random.below(3), () => new Worker(world, work, { results, afterHealingMs: 3000 }));
    },
  },
  /** The copies of one message are larger than the disk. An operator then purges a queue. */
  fanout: {
    fills: 'disk',
    replicas: ['single'],
    nodeCount: 1,
    plan(world, random) {
      const queues = times(20 + random.below(10), () => world.addQueue('copy'));
      const bytes = Math.floor((2 * (SMALL_DISK_BYTES + FREE_LIMIT_BYTES)) / queues.length);
      const fanout = world.addFanout(queues);
      new Producer(world, queues[0]!, { bytes, count: 1, fanout, isOversized: true, afterHealingMs: 0 });
      new Purger(world, queues[0]!, { afterHealingMs: 5000 });
    },
  },
  /** Other programs fill the disks. One backlog is then consumed, and another one purged. */
  'foreign-files': {
    fills: 'disk',
    plan(world, _random, isShort) {
      const [work, purged] = [world.addQueue('work'), world.addQueue('purged')];
      for (const queue of [work, purged]) new Producer(world, queue, { ...BACKLOG, count: 20 });
      new Worker(world, work, { afterHealingMs: 2000 });
      new Purger(world, purged, { afterHealingMs: 4000 });
      world.onHealed.push(() => {
        world.jobs.isDiskTaken = isShort;
        for (const { drive } of isShort ? world.servingHosts : []) drive.foreignBytes = drive.freeBytes;
      });
    },
  },
  /** Many queues have a few unacknowledged jobs each. */
  unacknowledged: {
    fills: 'memory',
    limits: ['windowsBytesMax'],
    nodeCount: 1,
    plan(world, random) {
      const count = 3 + random.below(2);
      times(Math.ceil((1.3 * SMALL_MEMORY_BYTES) / (count * JOB_BYTES)), () => {
        const queue = world.addQueue('slow');
        new Producer(world, queue, { bytes: JOB_BYTES, count: count + 1, everyMs: 1000 });
        new Worker(world, queue, { prefetch: count, thinkMs: HOUR_MS });
      });
    },
  },
  /** Many idle queues with a length limit have one large message each. */
  'first-messages': {
    fills: 'memory',
    nodeCount: 1,
    plan(world, random) {
      const count = 20 + random.below(10);
      const how = { bytes: Math.floor((1.5 * SMALL_MEMORY_BYTES) / count), count: 1 };
      for (let i = 0; i < count; i++)
        new Producer(world, world.addQueue('idle', { 'max-length': 10 }), { ...how, afterHealingMs: 150 * i });
    },
  },
  /** A client does not read its direct replies. */
  'unread-replies': {
    fills: 'memory',
    plan(world, random) {
      const queue = world.addQueue('requests');
      const bytes = (1 + random.below(4)) * JOB_BYTES;
      new Responder(world, queue, { bytes, count: (2 * SMALL_MEMORY_BYTES) / bytes });
      new Caller(world, queue, { readBytesPerMs: 0, afterHealingMs: 0 });
    },
  },
  /** Workers without a prefetch read slowly or not at all. */
  'slow-readers': {
    fills: 'memory',
    plan(world, random) {
      for (const readBytesPerMs of [0, 20 + random.below(100)]) {
        const queue = world.addQueue('unread');
        new Producer(world, queue, { ...BACKLOG, count: 60 });
        new Worker(world, queue, { prefetch: 0, readBytesPerMs });
      }
    },
  },
  /** Clients send large messages slowly. The bystander has a large one too. */
  'slow-senders': {
    fills: 'memory',
    limits: ['clientBytesMax'],
    nodeCount: 1,
    plan(world, random) {
      const queue = served(world, 'uploads');
      const how = { bytes: 2 * MIB, count: 1, sendBytesPerMs: 45 + random.below(15), afterHealingMs: 0 };
      times(6 + random.below(5), () => new Producer(world, queue, how));
      const large = { bytes: 3 * JOB_BYTES, count: 1, afterHealingMs: 1000 };
      new Producer(world, served(world, 'large', {}, BYSTANDER), large);
    },
  },
  /** Many clients send large messages at once. */
  'large-messages': {
    fills: 'memory',
    nodeCount: 1,
    plan(world, random) {
      const queue = world.addQueue('large');
      new Worker(world, queue, { thinkMs: 500 });
      const how = { bytes: 2 * MIB + random.below(MIB), count: 1, afterHealingMs: 0 };
      times(12 + random.below(8), () => new Producer(world, queue, how));
    },
  },
  /** A worker rejects many jobs at once. Its batch fits into the share of its queue. */
  rejections: {
    fills: 'memory',
    limits: ['deadLettersMax', 'deadLetterBytesMax'],
    plan(world) {
      const queue = world.addQueue('rejected');
      link(queue, served(world, 'dead'));
      for (const bytes of [100, JOB_BYTES / 2]) new Producer(world, queue, { ...MANY, bytes, count: 60 });
      const batchCount = Math.min(60, Math.floor(world.sizes.sharedBytesMax / ENTRY_BYTES / 4));
      new Worker(world, queue, { prefetch: 0, batchCount, thinkMs: 0, outcomeOf: () => 'reject' });
    },
  },
  /** Rejected jobs return through one or two further queues, all with limits. The workers fail for a while. */
  'retry-loop': {
    fills: null,
    plan(world, random, isShort) {
      const limited = () => ({ ...AT_LEAST_ONCE, ...(isShort && { 'max-length': 2 + random.below(20) }) });
      const work = world.addQueue('work', limited());
      const delay = () => world.addQueue('retry', { ...limited(), 'message-ttl': 200 + random.below(800) });
      const circle = [work, ...times(1 + random.below(2), delay)];
      for (const [i, queue] of circle.entries()) link(queue, circle[(i + 1) % circle.length]!);
      new Producer(world, work, { bytes: 100, count: isShort ? 600 : 30, everyMs: 30 });
      const outcomeOf = () => (world.nowMs < world.jobs.healedAtMs + 4000 ? 'reject' : 'ack');
      times(1 + random.below(2), () => new Worker(world, work, { prefetch: 1 + random.below(5), outcomeOf }));
    },
  },
  /** A producer keeps the target of dead letters full. */
  'busy-target': {
    fills: null,
    plan(world, random, isShort) {
      const work = world.addQueue(
        'work',
        isShort ? { 'max-length': 2 + random.below(8), overflow: 'reject-publish' } : {},
      );
      const delay = world.addQueue('delay', { ...AT_LEAST_ONCE, 'message-ttl': 2000 });
      link(delay, work);
      new Producer(world, delay, { ...MANY, count: 50 });
      new Producer(world, work, { bytes: 100, everyMs: isShort ? 40 : 300 });
      new Worker(world, work, { prefetch: 1, thinkMs: 200 });
    },
  },
  /** Dead letters wait for many queues, whose node restarts. */
  'many-targets': {
    fills: 'memory',
    nodeCount: 3,
    replicas: ['single'],
    plan(world, random, isShort) {
      const delay = world.addQueue('delay', { 'message-ttl': 1000 });
      const targets = times(40 + random.below(20), () => served(world, 'work'));
      link(delay, ...targets);
      delay.home = world.nodes[0]!;
      for (const target of targets) target.home = world.nodes[1]!;
      const keyOf = (index: number): string => targets[index % targets.length]!.name;
      const how = { ...MANY, bytes: 2 * KIB, count: 12 * targets.length, fanout: world.addFanout([delay]), keyOf };
      world.lastFaults.push(async () => {
        world.after(2000, () => new Producer(world, delay, how).begin(false));
        if (isShort) await world.restart([world.nodes[1]!], 7000);
      });
    },
  },
  /** Groups run once an hour, and a single node restarts. */
  'hourly-restart': {
    fills: null,
    nodeCount: 1,
    plan(world, _random, isShort) {
      if (!isShort) return;
      hourlyCustomers(world, 2, isShort);
      world.lastFaults.push(() => world.restart(world.nodes, 500));
    },
  },
  /** Many groups have had their job of this hour, and their leader fails. */
  'hourly-failover': {
    fills: null,
    nodeCount: 3,
    plan(world, _random, isShort) {
      const queue = hourlyCustomers(world, 60, isShort);
      world.lastFaults.push(() => world.restart([world.leadingNode(queue)], 500));
    },
  },
  /** Many groups have had their job of this hour, and new ones come. */
  'resting-groups': {
    fills: null,
    limits: ['sharedBytesMax', 'ownAsideMax', 'restsMax'],
    nodeCount: 3,
    plan: (world, _random, isShort) => void hourlyCustomers(world, 60, isShort),
  },
  /** All jobs of one group fail, and wait for an hour. Other groups follow. */
  'failing-import': {
    fills: null,
    limits: ['queueAsideMax', 'ownAsideMax'],
    plan(world) {
      const queue = world.addQueue('jobs', LONG_RETRIES);
      new Producer(world, queue, { ...MANY, keyOf: () => 'import' });
      new Producer(world, queue, NEW_KEYS);
      new Worker(world, queue, { outcomeOf: ({ key }) => (key === 'import' ? 'requeue' : 'ack') });
    },
  },
  /** A fair queue without workers has many groups. A few jobs of the bystander wait for their retries. */
  'idle-groups': {
    fills: null,
    limits: ['sharedBytesMax', 'ownAsideMax'],
    bystanderCount: 5,
    plan(world) {
      new Producer(world, world.addQueue('idle', FAIR), { ...MANY, keyOf: String });
      const queue = world.addQueue('retries', LONG_RETRIES, BYSTANDER);
      new Producer(world, queue, NEW_KEYS);
      new Worker(world, queue, { outcomeOf: ({ key }) => (/^new [0-3]$/.test(key) ? 'requeue' : 'ack') });
    },
  },
  /** A few groups have a backlog, and their jobs fail once or twice. */
  'short-retries': {
    fills: null,
    limits: ['sharedBytesMax', 'ownAsideMax'],
    plan(world, random) {
      const queue = world.addQueue('jobs', { ...FAIR, 'delayed-retry-type': 'all', 'delayed-retry-min': 100 });
      new Producer(world, queue, { ...MANY, keyOf: () => `${random.below(4)}` });
      const outcomeOf = () => (random.oneIn(3) ? 'requeue' : 'ack');
      times(2, () => new Worker(world, queue, { thinkMs: 20, outcomeOf }));
    },
  },
  /** One in 25 small jobs waits for an hour. */
  'sparse-retries': {
    fills: 'memory',
    plan(world, _random, isShort) {
      const queue = world.addQueue('jobs', LONG_RETRIES);
      new Producer(world, queue, { bytes: 2 * KIB, count: 2500, unconfirmedMax: 250, keyOf: (i) => `${i % 25}` });
      const outcomeOf = ({ id }: { id: number }) => (isShort && id % 25 === 0 ? 'requeue' : 'ack');
      new Worker(world, queue, { prefetch: 50, outcomeOf, afterHealingMs: 0 });
    },
  },
  /** Workers keep many jobs. The worker of the bystander acknowledges in batches. */
  batches: {
    fills: null,
    limits: ['sharedBytesMax', 'ownAsideMax'],
    bystanderCount: 2,
    nodeCount: 1,
    plan(world) {
      const kept = world.addQueue('kept');
      new Producer(world, kept, MANY);
      new Worker(world, kept, { prefetch: 0, thinkMs: HOUR_MS });
      const queue = world.addQueue('batches', {}, BYSTANDER);
      new Producer(world, queue, { bytes: 100, everyMs: 400 });
      new Worker(world, queue, { batchCount: 2 });
    },
  },
  /** An import has more keys than a queue can keep, and ends with duplicates. */
  'many-keys': {
    fills: null,
    limits: ['sharedBytesMax', 'ownAsideMax', 'keysMax'],
    plan(world) {
      const queue = world.addQueue('keyed', DEDUPLICATED);
      new Producer(world, queue, { ...MANY, keyOf: (index) => String(Math.min(index, 100)) });
      new Producer(world, queue, NEW_KEYS);
    },
  },
  /** A backlog with keys gets a new leader, whose disk reads slowly. A new key may wait for a second. */
  'unread-keys': {
    fills: 'memory',
    plan(world, _random, isShort) {
      const queue = world.addQueue('keyed', DEDUPLICATED);
      new Producer(world, queue, { bytes: JOB_BYTES, count: 80, unconfirmedMax: 4, keyOf: String });
      new Producer(world, queue, { ...NEW_KEYS, count: 5, patienceMs: 3000 });
      world.lastFaults.push(() => {
        for (const { drive } of isShort ? world.servingHosts : []) drive.readBytesPerMs = KIB / 2;
        return world.restart([world.leadingNode(queue)], 500);
      });
    },
  },
  ...HONEST_HABITS,
} satisfies Record<string, Habit>;

export type HabitName = keyof typeof HABITS;
export const HABIT_NAMES = Object.keys(HABITS) as readonly HabitName[];
