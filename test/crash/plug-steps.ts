/**
 * Steps that remove a message and add one: transactions, requeues and dead letters. A worker takes jobs and performs the
 * step, while a publisher adds further jobs with confirms. Syncs are slow, and the power fails in a chosen one.
 *
 * After the restart, each confirmed job must be in its queue, or have all its results in theirs.
 */
import assert from 'node:assert/strict';
import type { TestContext } from 'node:test';
import { setTimeout as delay } from 'node:timers/promises';
import { isLongRun } from '../support/case-count.ts';
import type { PluggedNode } from '../support/power/plugged-node.ts';
import { TEARS, type Tear } from '../support/power/power-cut.ts';
import type { RawChannel } from '../support/raw-client/channel.ts';
import { connect } from '../support/raw-client/connect.ts';
import type { Method } from '../support/raw-client/method-codec.ts';
import type { TableObject } from '../support/raw-client/table.ts';
import { numberOf, publishNumbered, untilGone } from './plug-load.ts';

const SYNC_MS = 20;
/** The sync of a step in which the sample cuts the power. A large step has stored its first 4 MiB by then. */
const SAMPLED_SYNC = 3;
const STEP_SYNCS_MAX = 60;
/** Bodies of this size are stored in parts, and a commit takes about 40 of them. */
const LARGE_BYTES = 100_000;
const SMALL_BYTES = 100;
const WORKER_COUNT = 8;
const JOBS = 'jobs';
const RESULTS = ['results', 'other-results'] as const;
/** The number of the job that a worker publishes before its requeues. */
const MARKER = 0;

/** How often each number is in the queue of jobs, and in those of results. The keys are in the order of the queues. */
interface Found {
  readonly jobs: ReadonlyMap<number, number>;
  readonly results: ReadonlyMap<number, number>;
}

export interface Step {
  readonly name: string;
  readonly queueArguments: TableObject;
  /** The jobs that the worker holds when the step begins. */
  readonly heldCount: number;
  readonly jobBytes: number;
  /** The number of results of each job. */
  readonly resultCount: number;
  /** If false, a job may remain beside its copy, or beside some of its results. */
  readonly isAtomic: boolean;
  /** @param begin starts the publisher, and the count of the syncs */
  work(channel: RawChannel, held: readonly Method[], begin: () => void): Promise<void>;
  /** Returns whether the step was complete before the power failed. */
  isComplete(found: Found): boolean;
}

/** Idle workers get new jobs before these are written. */
function workers(type: string): Step {
  return {
    name: `the transactions of ${WORKER_COUNT} workers with ${type} queues`,
    queueArguments: { 'x-queue-type': type },
    heldCount: 0,
    jobBytes: SMALL_BYTES,
    resultCount: 1,
    isAtomic: true,
    async work({ connection }, _held, begin) {
      const channels: RawChannel[] = [];
      while (channels.length < WORKER_COUNT) channels.push(await connection.openChannel());
      for (const channel of channels) {
        await channel.qos(1);
        await channel.call('tx.select');
        await channel.consume(JOBS);
      }
      begin();
      await Promise.all(channels.map(answerJobs));
    },
    isComplete: ({ results }) => results.size >= WORKER_COUNT,
  };
}

async function answerJobs(channel: RawChannel): Promise<never> {
  for (;;) {
    const job = await channel.connection.next(channel.number);
    if (job.name !== 'basic.deliver') continue;
    publishNumbered(channel, RESULTS[0], numberOf(job), SMALL_BYTES);
    channel.ack(job.deliveryTag);
    channel.send('tx.commit');
  }
}

function largeTransaction(type: string, resultCount: number): Step {
  return {
    name: `a transaction with ${resultCount} large results in ${type} queues`,
    queueArguments: { 'x-queue-type': type },
    heldCount: 1,
    jobBytes: SMALL_BYTES,
    resultCount,
    isAtomic: true,
    async work(channel, [job], begin) {
      await channel.call('tx.select');
      for (let i = 0; i < resultCount; i++) publishNumbered(channel, RESULTS[i % 2]!, numberOf(job!), LARGE_BYTES);
      channel.ack(job!.deliveryTag);
      await channel.inspect(JOBS);
      channel.send('tx.commit');
      begin();
    },
    isComplete: ({ results }) => results.size > 0,
  };
}

function requeues(heldCount: number): Step {
  return {
    name: `the requeue of ${heldCount} large messages in a quorum queue`,
    queueArguments: { 'x-queue-type': 'quorum' },
    heldCount,
    jobBytes: LARGE_BYTES,
    resultCount: 0,
    isAtomic: true,
    async work(channel, held, begin) {
      publishNumbered(channel, JOBS, MARKER, SMALL_BYTES);
      channel.nack(held.at(-1)!.deliveryTag, { multiple: true, requeue: true });
      begin();
    },
    isComplete: ({ jobs }) =>
      jobs.has(MARKER) && [...jobs.keys()].indexOf(heldCount) > [...jobs.keys()].indexOf(MARKER),
  };
}

function deadLetters(type: string, heldCount: number): Step {
  return {
    name: `${heldCount} large dead letters of a ${type} queue`,
    queueArguments: { 'x-queue-type': type, 'x-dead-letter-exchange': '', 'x-dead-letter-routing-key': RESULTS[0] },
    heldCount,
    jobBytes: LARGE_BYTES,
    resultCount: 1,
    isAtomic: false,
    async work(channel, held, begin) {
      channel.nack(held.at(-1)!.deliveryTag, { multiple: true, requeue: false });
      begin();
    },
    isComplete: ({ jobs }) => !jobs.has(heldCount),
  };
}

/** The steps on a node without a cluster. */
export const STEPS: readonly Step[] = [
  workers('classic'),
  largeTransaction('quorum', 160),
  requeues(isLongRun ? 120 : 200), // 200 would take more than 30 syncs
  ...(isLongRun ? [workers('quorum'), largeTransaction('classic', 60), deadLetters('classic', 120)] : []),
];

/** The steps in a cluster of two nodes, where a classic queue has one replica, and a quorum queue has two. */
export const CLUSTER_STEPS: readonly Step[] = [
  workers('classic'),
  largeTransaction('classic', 120),
  ...[workers('quorum'), largeTransaction('quorum', 120), requeues(50), deadLetters('quorum', 10)].map((step) => ({
    ...step,
    isAtomic: false,
  })),
];

/**
 * Cuts the power in each sync of a step. The sample takes one.
 * @param nodes the first one has the clients, and loses its power
 */
export async function interruptEachSync(t: TestContext, step: Step, nodes: readonly PluggedNode[]): Promise<void> {
  for (const node of nodes) t.after(() => node.remove());
  if (process.env['WARREN_ORACLE'] === '1') return t.skip('the files of the original are not ours to cut');
  if (nodes[0]!.layer.name !== 'preloaded') return t.skip('needs Linux and a C compiler');
  await Promise.all(nodes.map((node) => node.start()));
  let sync = isLongRun ? 1 : SAMPLED_SYNC;
  while (!(await interrupt(nodes[0]!, step, sync, TEARS[sync % TEARS.length]!)) && isLongRun) {
    assert.ok(++sync <= STEP_SYNCS_MAX, 'the step does not end');
  }
  t.diagnostic(`the last power failure was in sync ${sync}`);
}

/**
 * Performs a step, cuts the power in one of its syncs, starts the node again and checks it.
 * @returns whether the step was complete
 */
async function interrupt(node: PluggedNode, step: Step, sync: number, tear: Tear): Promise<boolean> {
  const confirmed = await workUntilKilled(node, step, sync);
  await node.pull(tear);
  await node.start();
  const found = await takeAll(node);
  const torn = confirmed
    .map((job) => ({ job, copies: found.jobs.get(job) ?? 0, results: found.results.get(job) ?? 0 }))
    .filter(({ copies, results }) => !isIntact(step, copies, results));
  assert.deepEqual(torn.slice(0, 3), [], `sync ${sync} has torn ${torn.length} of ${confirmed.length} confirmed jobs`);
  assert.doesNotMatch(node.output, /damage|"level":"error"|\berror\b/i);
  return step.isComplete(found);
}

function isIntact({ resultCount, isAtomic }: Step, copies: number, results: number): boolean {
  if (copies === 0) return resultCount > 0 && results === resultCount;
  return !isAtomic || (copies === 1 && results === 0);
}

/** Returns the numbers of the confirmed jobs. */
async function workUntilKilled(node: PluggedNode, step: Step, sync: number): Promise<number[]> {
  const confirmed: number[] = [];
  const publisher = await (await connect(node.address)).openChannel();
  for (const queue of [JOBS, ...RESULTS]) {
    await publisher.call('queue.declare', { queue, durable: true, arguments: step.queueArguments });
  }
  await publisher.call('confirm.select');
  for (let job = 1; job <= step.heldCount; job++) {
    publishNumbered(publisher, JOBS, job, step.jobBytes);
    confirmed.push(job);
  }
  if (step.heldCount > 0) await publisher.expectAcks(step.heldCount);
  let publishing: Promise<void> | null = null;
  const begin = (): void => {
    node.killInSync(sync, SYNC_MS);
    publishing = publishOn(publisher, step.heldCount + 1, confirmed).catch((error) => {
      if (publisher.connection.isOpen) throw error; // otherwise expected: the power was cut
    });
  };
  await untilGone(node.address, async (worker) => {
    const held: Method[] = [];
    while (held.length < step.heldCount) held.push(await worker.mustGet(JOBS));
    await step.work(worker, held, begin);
  });
  assert.ok(publishing !== null, 'the node has ended before the step');
  await publishing;
  return confirmed;
}

/** Keeps two jobs unconfirmed, so that one of them can reach the worker during a commit, before it is written. */
async function publishOn(channel: RawChannel, first: number, confirmed: number[]): Promise<never> {
  const unconfirmed = new Set<number>();
  for (let next = first; ;) {
    for (; unconfirmed.size < 2; next++) {
      publishNumbered(channel, JOBS, next, SMALL_BYTES);
      unconfirmed.add(next);
      await delay(SYNC_MS / 4);
    }
    const ack = await channel.expect('basic.ack');
    for (const job of unconfirmed) {
      if (job !== ack.deliveryTag && !(job < ack.deliveryTag && ack.flag('multiple'))) continue;
      unconfirmed.delete(job);
      confirmed.push(job);
    }
  }
}

/** Reads all queues, and deletes them. */
async function takeAll(node: PluggedNode): Promise<Found> {
  const connection = await connect(node.address);
  const channel = await connection.openChannel();
  const found = { jobs: new Map<number, number>(), results: new Map<number, number>() };
  for (const queue of [JOBS, ...RESULTS]) {
    const counts = queue === JOBS ? found.jobs : found.results;
    for (let message = await channel.get(queue); message !== null; message = await channel.get(queue)) {
      counts.set(numberOf(message), (counts.get(numberOf(message)) ?? 0) + 1);
    }
    await channel.call('queue.delete', { queue });
  }
  await connection.close();
  return found;
}
