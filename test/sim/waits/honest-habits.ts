/**
 * The habits of ordinary applications that need the same room. No program here is at fault, so none may be closed or
 * refused, and each one that can work must get its jobs.
 *
 * Their sizes are those of a real node with 512 MiB, divided by 13 like the memory of a small node (`sizes.ts`).
 */
import { ENTRY_BYTES } from '../../../node/broker/base/limits.ts';
import { type Habit, served, times } from './habit.ts';
import { BYSTANDER, HOUR_MS } from './job-ledger.ts';
import { JOB_BYTES, KIB, MIB, SMALL_DISK_BYTES } from './sizes.ts';
import { Caller, Producer, Responder, Worker } from './tenants.ts';
import type { WaitWorld } from './wait-world.ts';

/** A job that needs a loan. The loans of a vhost have room for about six. */
const LARGE_JOB_BYTES = 600 * KIB;
const USUAL_ACCOUNT = { sharedBytesMax: 4 * MIB };
/** A worker with one thread, whose job lasts until the life drains. */
const BUSY = { isBlocking: true, thinkMs: HOUR_MS, afterHealingMs: 0 };
/** The account of `held-prefetches`, and what each queue may have in any case. */
const ENTRY_COUNT = 600;
const OWN_COUNT = 2;

function slowSyncs(world: WaitWorld, syncMs: number): void {
  world.onHealed.push(() => {
    for (const { drive } of world.servingHosts) drive.syncMs = syncMs;
  });
}

/** Plans an idle worker that gets a large job between small ones, when the busy workers have theirs. */
function idleWorker(world: WaitWorld, keptCount: number): void {
  const queue = world.addQueue('idle');
  new Worker(world, queue, { prefetch: 4, keptCount });
  new Producer(world, queue, { bytes: 100, count: 12, everyMs: 500, afterHealingMs: 0 });
  new Producer(world, queue, { bytes: LARGE_JOB_BYTES, count: 2, everyMs: 1000, afterHealingMs: 3000 });
}

export const HONEST_HABITS = {
  /** Publishers await the confirm of each large job, and keep the disks busy. The bystander has small scheduled jobs. */
  'steady-publishers': {
    fills: 'memory',
    sizes: { unwrittenBytesMax: JOB_BYTES },
    plan(world, random) {
      slowSyncs(world, 250 + random.below(100));
      const how = { bytes: 2 * JOB_BYTES, count: 12, everyMs: 20 };
      // They begin one after the other. Otherwise, the disk would rest whenever all of them get their confirms.
      for (let i = 4 + random.below(3); i > 0; i--)
        new Producer(world, world.addQueue('uploads'), { ...how, afterHealingMs: 150 * i });
      const queue = served(world, 'scheduled', {}, BYSTANDER);
      queue.patienceMs = 3000;
      new Producer(world, queue, { bytes: 100, count: 10, everyMs: 100, delayMs: 1000, afterHealingMs: 0 });
      world.onHealed.push(() => {
        for (const node of world.nodes) node.wallOffsetMs = 0;
      });
    },
  },
  /** Busy workers of one queue or several have a second large job in their sockets. An idle worker keeps one job, as Celery does for a countdown. */
  'busy-workers': {
    fills: 'memory',
    sizes: USUAL_ACCOUNT,
    plan(world, random) {
      const count = 4 + random.below(2);
      const queueCount = random.oneIn(2) ? count : 1;
      times(queueCount, () => {
        const queue = world.addQueue('busy');
        new Producer(world, queue, { bytes: 750 * KIB, count: (2 * count) / queueCount });
        times(count / queueCount, () => new Worker(world, queue, BUSY));
      });
      idleWorker(world, 1);
    },
  },
  /** Busy workers with automatic acknowledgements have a backlog of large jobs. */
  'busy-auto-ack': {
    fills: 'memory',
    sizes: USUAL_ACCOUNT,
    plan(world, random) {
      times(7 + random.below(2), () => {
        const queue = world.addQueue('busy');
        new Producer(world, queue, { bytes: LARGE_JOB_BYTES, count: 2 });
        new Worker(world, queue, { ...BUSY, isAutoAck: true });
      });
      idleWorker(world, 0);
    },
  },
  /** The consumers of many queues keep their whole prefetch. A batch worker and a queue with retries need twice as many entries. */
  'held-prefetches': {
    fills: 'memory',
    sizes: { sharedBytesMax: ENTRY_COUNT * ENTRY_BYTES, ownAsideMax: OWN_COUNT, queueAsideMax: 50 },
    nodeCount: 1,
    plan(world, random) {
      const prefetch = 2.5 * OWN_COUNT;
      times(ENTRY_COUNT / prefetch - random.below(8), () => {
        const queue = world.addQueue('stuck');
        new Producer(world, queue, { bytes: 100, count: prefetch + 1, unconfirmedMax: prefetch + 1 });
        new Worker(world, queue, { prefetch, thinkMs: HOUR_MS });
      });
      const jobs = { bytes: 100, count: 6 * prefetch, everyMs: 100, afterHealingMs: 1000 };
      const batches = world.addQueue('batches');
      new Producer(world, batches, jobs);
      new Worker(world, batches, { prefetch: 2 * prefetch, batchCount: 2 * prefetch });
      const retries = world.addQueue('retries', { 'delayed-retry-type': 'all', 'delayed-retry-min': HOUR_MS });
      new Producer(world, retries, { ...jobs, keyOf: String });
      new Worker(world, retries, { outcomeOf: ({ key }) => (Number(key) < 2 * prefetch ? 'requeue' : 'ack') });
    },
  },
  /** A client reads its direct replies far more slowly than they are sent. */
  'slow-replies': {
    fills: 'memory',
    sizes: USUAL_ACCOUNT,
    plan(world, random) {
      const queue = world.addQueue('requests');
      const [bytes, count] = [(30 + random.below(20)) * KIB, 150];
      new Responder(world, queue, { bytes, count });
      new Caller(world, queue, { readBytesPerMs: bytes / 250, replyCount: count, afterHealingMs: 0 });
    },
  },
  /** The disks sync slowly, and each publisher has several large jobs without a confirm. */
  'slow-syncs': {
    fills: 'memory',
    sizes: { ...USUAL_ACCOUNT, keptBytesMax: 15 * JOB_BYTES },
    plan(world, random) {
      slowSyncs(world, 150 + random.below(250));
      const queue = world.addQueue('uploads');
      const how = { bytes: LARGE_JOB_BYTES, count: 4, unconfirmedMax: 3, afterHealingMs: 0 };
      times(6, () => new Producer(world, queue, how));
    },
  },
  /** Jobs are rejected or expire, and their dead-letter exchange is missing or has no bindings. They would fill the disk. */
  'letters-to-nowhere': {
    fills: 'disk',
    plan(world, random) {
      const limit = random.oneIn(2) && { 'max-length': 6 + random.below(10) };
      const nowhere = (name: string, policy: object) => {
        const exchange = random.oneIn(2) ? 'missing' : world.addExchange(`unbound-${name}`);
        return world.addQueue(name, { 'dead-letter-exchange': exchange, ...limit, ...policy });
      };
      const rejected = nowhere('rejected', { overflow: 'reject-publish' });
      new Worker(world, rejected, { outcomeOf: () => 'reject' });
      const how = { bytes: JOB_BYTES, everyMs: 100, patienceMs: 5000 };
      for (const queue of [rejected, nowhere('expired', { 'message-ttl': 200 + random.below(300) })]) {
        new Producer(world, queue, { ...how, count: 20 });
        new Producer(world, queue, {
          ...how,
          count: Math.ceil((0.75 * SMALL_DISK_BYTES) / JOB_BYTES),
          afterHealingMs: 0,
        });
      }
    },
  },
} satisfies Record<string, Habit>;
