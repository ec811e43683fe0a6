/**
 * A life of work queues on three nodes. Workers fail at random while leaders are killed, beside the other faults.
 * Some jobs are scheduled. `JobWorld` checks order, delivery counts and retries. At the end, each confirmed job was processed or has reached the
 * dead-letter queue, and the queues are empty.
 */
import assert from 'node:assert/strict';
import { GROUP_FIELDS } from '../../cluster/metadata/group-settings.ts';
import { Refusal } from '../../node/broker/base/refusal.ts';
import { PublishResult } from '../../node/broker/front-end/session.ts';
import { fieldTable } from '../../proto/amqp091/plain-table.ts';
import { message } from '../broker/support/messages.ts';
import { policy } from '../cluster/builders.ts';
import { Random } from '../fuzz/core/random.ts';
import { deadPlan, declareMissing, fault, killLeader, repair } from './broker-scenario.ts';
import { DELIVERY_LIMIT, type Job, JobWorld, RETRY_MAX_MS, RETRY_MIN_MS, UNORDERED } from './support/job-world.ts';
import type { QueuePlan } from './support/ledger.ts';
import { moveLeaders } from './support/sim-moves.ts';
import { WALL_MS } from './support/sim-node.ts';
import { SimWorker } from './support/sim-worker.ts';

const STORM_MS = 5000;
const ORDERED = ['classic', 'quorum'];
const QUEUES = [...ORDERED, ...UNORDERED];
const WORKERS_PER_QUEUE = 5;
const KEYS_MAX = 12;
const FAIR = [
  ['x-message-group-by', 'header:key'],
  ['x-message-group-order', 'fair'],
  ['x-message-group-concurrency', 2],
] as const;

export async function jobs(seed: number): Promise<JobWorld> {
  const random = new Random(seed, 28);
  const world = new JobWorld(seed, {
    replicaLagMaxMs: random.pick([500, 2000]),
    tailBytesMax: random.pick([500, 5000, 1_000_000]),
    windowBytesMax: random.pick([3000, 30_000, 1_000_000]),
    isLevel: random.oneIn(20),
  });
  world.ledger.isCalm = seed % 2 === 1;
  const nodes = ['a@h', 'b@h', 'c@h'].map((name) => world.addNode(name));
  await repair(world, nodes);
  world.plans.push(deadPlan(), ...QUEUES.map((name) => planOf(name, random)));
  for (const plan of world.plans) world.setPolicy(plan);
  setKey(world, 0);
  await world.live(50);
  await declareMissing(world);
  await world.live(300); // all replicas join, and every node learns of the dead-letter queue
  const untilMs = world.nowMs + STORM_MS;
  for (const name of ['dead', ...QUEUES.flatMap((queue) => Array(WORKERS_PER_QUEUE).fill(queue))]) {
    new SimWorker(world, new Random(random.next(), 29), name).start();
  }
  for (const queue of QUEUES) publish(world, random, queue, random.pick([3, KEYS_MAX]), untilMs);
  if (seed % 3 === 0) moveLeaders(world, new Random(seed, 26), untilMs);
  if (seed % 4 >= 2) changeKeys(world, new Random(seed, 30), 1, untilMs);
  if (seed % 5 >= 2) changeGroups(world, new Random(seed, 31), untilMs);
  while (world.nowMs < untilMs) {
    await world.live(100 + random.below(1500));
    if (random.oneIn(2)) killLeader(world, nodes);
    else fault(world, random, nodes, ['disk lost']); // it would lose the jobs of a queue with one replica
    if (world.network.delayMs > 1) world.timeErrorMs += 2 * world.network.delayMs;
    world.wasClockSet ||= nodes.some(({ wallOffsetMs }) => wallOffsetMs !== 0);
  }
  for (const node of nodes) node.wallOffsetMs = 0;
  await repair(world, nodes);
  const all = Array.from({ length: KEYS_MAX }, (_, i) => ({ key: `k${i}` }));
  for (const name of QUEUES)
    world.submit({ type: 'change-groups', vhost: '/', name, groups: all, fields: GROUP_FIELDS });
  await checkEnd(world);
  return world;
}

/** Both headers have the same value, so the order must also hold across a change of the key, and with turns. */
function setKey(world: JobWorld, count: number): void {
  const definition = {
    'message-group-by': count % 2 === 0 ? 'header:key' : 'header:twin',
    'message-group-order': count % 3 === 1 ? 'fair' : 'oldest',
    'message-group-concurrency': 1,
  };
  const made = policy({ name: 'key', pattern: `^(${ORDERED.join('|')})$`, definition });
  world.submit({ type: 'put-policy', policy: made, isOperator: true });
}

function changeKeys(world: JobWorld, random: Random, count: number, untilMs: number): void {
  if (world.nowMs > untilMs) return;
  setKey(world, count);
  world.after(random.below(400), () => changeKeys(world, random, count + 1, untilMs));
}

/** None of these settings may change the order of a group, or lose a confirmed job. */
function changeGroups(world: JobWorld, random: Random, untilMs: number): void {
  if (world.nowMs > untilMs) return;
  const name = random.pick([...ORDERED, 'fair']);
  const slots = name === 'fair' ? [{ concurrency: 1 }, { concurrency: 4 }] : [];
  const settings = random.pick([{}, { paused: true }, { rate: 2 }, { rate: 50 }, { 'max-length': 3 }, ...slots]);
  const groups = [{ key: `k${random.below(4)}`, ...settings }];
  world.submit({ type: 'change-groups', vhost: '/', name, groups, fields: GROUP_FIELDS });
  world.after(random.below(300), () => changeGroups(world, random, untilMs));
}

function planOf(name: string, random: Random): QueuePlan {
  const type = name === 'classic' || (name !== 'quorum' && random.oneIn(2)) ? 'classic' : 'quorum';
  const isMirrored = type === 'classic' && !random.oneIn(4);
  return {
    name,
    type,
    policy: isMirrored ? { 'ha-mode': 'all', 'ha-sync-mode': 'automatic' } : null,
    arguments: [
      ['x-delayed-retry-type', 'all'],
      ['x-delayed-retry-backoff', 'exponential'],
      ['x-delayed-retry-min', RETRY_MIN_MS],
      ['x-delayed-retry-max', RETRY_MAX_MS],
      ['x-delivery-limit', DELIVERY_LIMIT],
      ['x-dead-letter-exchange', ''],
      ['x-dead-letter-routing-key', 'dead'],
      ...(name === 'fair' ? FAIR : []),
      ...(type === 'classic' ? [['x-max-priority', 1] as const] : []),
    ],
    isLossy: false,
    deadLetters: 'dead',
    purgedUntilMs: -1,
  };
}

/** Publishes jobs in small batches, each through any node. */
function publish(world: JobWorld, random: Random, queue: string, keyCount: number, untilMs: number): void {
  if (world.nowMs > untilMs) return;
  world.after(random.below(200), () => publish(world, random, queue, keyCount, untilMs));
  const first = world.jobs.length;
  const onPublishDone = (token: number, isAccepted: boolean): void => {
    world.jobs[first + token - 1]!.isConfirmed = isAccepted;
  };
  const publisher = world.connect()?.session.createPublisher({ onPublishDone, onPublisherFlow() {} }, 1);
  const route = publisher?.route('', queue);
  if (publisher === undefined || route === undefined || route instanceof Refusal) return;
  for (let token = 1, count = 1 + random.below(8); token <= count; token++) {
    const key = `k${random.below(keyCount)}`;
    const priority = queue === 'classic' ? random.below(2) : 0;
    const isPoison = random.oneIn(25);
    const body = String(world.jobs.length).padEnd(random.pick([0, 100, 2000]));
    const dueMs = WALL_MS + Math.floor(world.nowMs) + random.below(random.pick([50, 3000, 8000]));
    const time = random.oneIn(3) ? { dueMs } : null;
    const headers = fieldTable({ key, twin: key, ...(time && { 'x-opt-delivery-time': dueMs }) });
    world.jobs.push({ queue, key, priority, isPoison, ...time, isConfirmed: false, isAccepted: false, isDead: false });
    const content = message('', queue, { deliveryMode: 2, priority, headers, body });
    const result = publisher.publish(route, content, token);
    if (result !== PublishResult.pending) onPublishDone(token, result === PublishResult.accepted);
  }
}

async function checkEnd(world: JobWorld): Promise<void> {
  const isOpen = ({ isConfirmed, isAccepted, isDead }: Job): boolean => isConfirmed && !isAccepted && !isDead;
  const isEmpty = (name: string): boolean => {
    const leader = world.nodes.find(({ nodeId }) => nodeId === world.definitionOf(name)!.leader);
    const part = leader && world.brokerOf(leader);
    const status = part && world.connectTo(part).find(name)?.status();
    return status?.ready === 0 && status.unsettled === 0 && status.work?.delayed === 0 && status.work.groups === 0;
  };
  await world.liveUntil(() => !world.jobs.some(isOpen) && QUEUES.every(isEmpty), 120_000, null);
  assert.deepEqual(world.jobs.filter(isOpen), [], `confirmed jobs are lost or stuck${world.describe()}`);
  assert.ok(QUEUES.every(isEmpty), `a queue keeps messages or slots${world.describe()}`);
  world.tally('job processed', world.jobs.filter(({ isAccepted }) => isAccepted).length);
  world.tally('poison job dead-lettered', world.jobs.filter(({ isPoison, isDead }) => isPoison && isDead).length);
}
