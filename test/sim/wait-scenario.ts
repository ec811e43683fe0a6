/**
 * A life in which every wait must end. A tenant has one or two habits (`waits/habits.ts`), and a bystander uses
 * another vhost. Most lives have nodes that these habits can fill (`waits/sizes.ts`).
 *
 *   storm   random faults. One node of three may get a fault that lasts to the end
 *   watch   the other nodes are healed. The habits and alarms stay, and `waits/job-ledger.ts` judges the waits
 *   drain   producers stop and workers acknowledge. Every confirmed job must arrive, and memory and disks must empty
 *
 * Growth must not buy progress, so the lengths of queues, memory, disk space, reads and writes have bounds.
 */
import assert from 'node:assert/strict';
import { Random } from '../fuzz/core/random.ts';
import { endFaults, fault, repair } from './broker-scenario.ts';
import type { SimNode } from './support/sim-node.ts';
import { checkBounds, checkLengths, leftOver } from './waits/bounds.ts';
import type { Habit } from './waits/habit.ts';
import { HABIT_NAMES, HABITS, type HabitName } from './waits/habits.ts';
import { BYSTANDER, FAULT_MS_MAX, type JobQueue, PATIENCE_MS } from './waits/job-ledger.ts';
import { LIMIT_NAMES, type LimitName, ROOMY, smallNode } from './waits/sizes.ts';
import { Producer, Worker } from './waits/tenants.ts';
import { WaitWorld } from './waits/wait-world.ts';

const STORM_MS = 4000;
const WATCH_MS = PATIENCE_MS + 12_000;
const JUDGE_EVERY_MS = 250;
/** The lives in which `limits` tries to reach one limit. */
const ATTEMPTS_MAX = 8;
/** These faults would lose single copies, or replace the real alarms and the policies. */
const EXCLUDED_FAULTS = ['disk lost', 'full disk', 'other policy'];
/** The keys of policies that let a job wait for an hour. An operator removes them before the drain. */
const RATE_KEYS = /^(message-group-rate|delivery-rate-period)$/;
const RETRY_KEYS = /^delayed-retry/;

const LASTING_FAULTS: Readonly<Record<string, (world: WaitWorld, node: SimNode) => void>> = {
  'lasting end': (_world, node) => node.kill(),
  'lasting pause': (_world, node) => node.pause(),
  'lasting partition': ({ network }, node) => network.cutOff.add(node.name),
};

export const WAIT_EVENTS = [
  'only a majority healed',
  ...LIMIT_NAMES.map((name) => `limit reached: ${name}`),
  'order in a fair group',
  'life with priorities',
  'life with skewed sizes',
  'memory alarm',
  'disk alarm',
  'write on a full disk',
];

interface Choices {
  /** The only habit. Absent: the seed chooses. */
  readonly habit?: HabitName;
  /** False: the nodes have room for everything. Absent: true in four of five lives. */
  readonly isShort?: boolean;
  /** Whether the groups of fair queues have one slot, and so an order. Absent: true in a third of the lives. */
  readonly hasSingleSlots?: boolean;
  /** A limit that stays as in production. */
  readonly unshrunk?: LimitName;
}

export async function waits(seed: number, choices: Choices = {}): Promise<WaitWorld> {
  const { world, random, names } = await begin(seed, choices);
  await storm(world, random);
  await watch(world);
  if (world.jobs.standstills.size === 0) await drain(world);
  const found = [...world.jobs.standstills.values()];
  assert.ok(found.length === 0, `with ${names.join(' and ')}\n${found.join('\n')}\n${world.describe()}`);
  return world;
}

/**
 * Shows that a habit reaches the limit that the seed chooses: its life takes another course if only that limit is not
 * shrunk. This needs no knowledge of how the broker uses the limit.
 */
export async function limits(seed: number): Promise<WaitWorld> {
  const name = LIMIT_NAMES[seed % LIMIT_NAMES.length]!;
  const habits = HABIT_NAMES.filter((one) => (HABITS[one] as Habit).limits?.includes(name));
  assert.ok(habits.length > 0, `no habit names the limit ${name}`);
  const courseOf = async (attempt: number, choices: Choices) => {
    const habit = habits[attempt % habits.length]!;
    const { world, random } = await begin(seed * ATTEMPTS_MAX + attempt, { habit, isShort: true, ...choices });
    await storm(world, random);
    await world.live(8000);
    return { world, course: `${world.jobs.fingerprint} ${world.nodes.map((node) => world.driveOf(node).readBytes)}` };
  };
  for (let attempt = 0; ; attempt++) {
    const { world, course } = await courseOf(attempt, {});
    const isReached = course !== (await courseOf(attempt, { unshrunk: name })).course;
    if (isReached) world.tally(`limit reached: ${name}`);
    if (isReached || attempt === ATTEMPTS_MAX - 1) return world;
  }
}

async function begin(seed: number, choices: Choices) {
  const random = new Random(seed, 51);
  const { isShort = !new Random(seed, 52).oneIn(5), unshrunk } = choices;
  const first = choices.habit ?? HABIT_NAMES[seed % HABIT_NAMES.length]!;
  const main: Habit = HABITS[first];
  const nodeCount = main.nodeCount ?? random.pick([1, 3, 3]);
  const light = HABIT_NAMES.filter((name) => {
    const habit: Habit = HABITS[name];
    return name !== first && habit.fills === null && (habit.nodeCount ?? nodeCount) === nodeCount;
  });
  const names = choices.habit === undefined && random.oneIn(3) ? [first, random.pick(light)] : [first];
  const wanted = names.flatMap((name) => (HABITS[name] as Habit).limits ?? []);
  const small = isShort ? smallNode(random, wanted, main.fills === 'disk') : ROOMY;
  // Beside a second habit, even a few entries may exceed the bystander's share. It can rely only on what every queue may have.
  const needed = names.length === 1 ? [] : names.map((name) => (HABITS[name] as Habit).bystanderCount ?? 1);
  const planned = { ...small, ...(isShort && main.sizes) };
  const sizes = { ...planned, ownAsideMax: Math.max(planned.ownAsideMax, ...needed) };
  const replicas = random.pick(main.replicas ?? (['quorum', 'mirrored', 'single'] as const));
  const world = new WaitWorld(seed, { ...sizes, ...(unshrunk && { [unshrunk]: ROOMY[unshrunk] }) }, replicas);
  world.hasSingleSlots = choices.hasSingleSlots ?? new Random(seed, 61).oneIn(3);
  world.hasPriorities = new Random(seed, 62).oneIn(3);
  world.isSkewed = new Random(seed, 63).oneIn(3);
  if (world.hasPriorities) world.tally('life with priorities');
  if (world.isSkewed) world.tally('life with skewed sizes');
  const nodes = ['a@h', 'b@h', 'c@h'].slice(0, nodeCount).map((name) => world.addNode(name));
  await repair(world, nodes);
  if (nodeCount === 3 && replicas !== 'single' && random.oneIn(2)) world.victim = random.pick(nodes);
  const own = world.addQueue('own', {}, BYSTANDER);
  new Producer(world, own, { bytes: 1000, everyMs: 500 });
  new Worker(world, own);
  for (const name of names) {
    world.tally(`habit: ${name}`);
    HABITS[name].plan(world, random, isShort);
  }
  await world.declareAll();
  for (const tenant of world.tenants) tenant.begin(false);
  return { world, random, names };
}

async function storm(world: WaitWorld, random: Random): Promise<void> {
  const { victim, majority } = world;
  const untilMs = world.nowMs + STORM_MS;
  await world.live(random.below(1000));
  if (victim !== null) {
    const [name, strike] = random.pick(Object.entries(LASTING_FAULTS));
    world.noteFault(name);
    strike(world, victim);
  }
  const hasFaults = !random.oneIn(3);
  while (world.nowMs < untilMs) {
    if (hasFaults && random.oneIn(8)) takeMemory(world);
    else if (hasFaults) fault(world, random, majority, EXCLUDED_FAULTS);
    await world.live(300 + random.below(1500));
  }
  await world.live(hasFaults ? FAULT_MS_MAX : 0);
  if (victim !== null) await keepOut(world, victim);
  await heal(world);
  for (const lastFault of world.lastFaults) {
    await lastFault();
    await heal(world);
  }
  world.jobs.healedAtMs = world.nowMs;
  world.texts.push(`${world.nowMs.toFixed(1)} the majority is healed`);
  for (const run of world.onHealed) run();
  for (const tenant of world.tenants) tenant.begin(true);
}

/**
 * Lets the fault of the victim last, unless a random one has ended it or a queue needs the victim. A queue whose in-sync
 * set has shrunk to the victim and one other node must wait for it (rule most-complete).
 */
async function keepOut(world: WaitWorld, victim: SimNode): Promise<void> {
  const { cutOff } = world.network;
  const isSpare = (): boolean =>
    world.queues.every(({ name }) => !world.definitionOf(name)!.replication?.inSync.includes(victim.nodeId));
  endFaults(world, world.majority);
  await world.liveUntil(isSpare, 8000, null);
  if (isSpare() && (!victim.isRunning || victim.isPaused || cutOff.size > 0)) world.tally('only a majority healed');
  else {
    cutOff.clear();
    world.victim = null;
  }
}

/** Lets another part of a process raise its memory alarm for a while. */
function takeMemory(world: WaitWorld): void {
  const host = world.hostForClients();
  if (host === null) return;
  world.noteFault('foreign memory');
  host.foreignBytes = world.sizes.memoryBytes;
  world.after(2000, () => (host.foreignBytes = 0));
}

/** Ends the faults of the majority, and waits until its nodes agree and every queue has one of them as its leader. */
async function heal(world: WaitWorld): Promise<void> {
  const { majority } = world;
  endFaults(world, majority);
  const isHealed = (): boolean =>
    world.servingHosts.length === majority.length &&
    majority.every(({ diskDoneAtMs }) => diskDoneAtMs < world.nowMs + 2) &&
    world.servingHosts.every(({ part }) => part.metadata.member.minority() === null) &&
    world.queues.every(({ name }) => majority.some(({ nodeId }) => nodeId === world.definitionOf(name)!.leader));
  await world.liveUntil(isHealed, PATIENCE_MS, 'the healing of a majority');
  await world.live(2000); // the clients connect again
}

async function watch(world: WaitWorld): Promise<void> {
  for (const untilMs = world.nowMs + WATCH_MS; world.nowMs < untilMs;) {
    await world.live(JUDGE_EVERY_MS);
    world.jobs.judge(world.queues, JUDGE_EVERY_MS);
    checkLengths(world);
  }
  checkBounds(world);
}

async function drain(world: WaitWorld): Promise<void> {
  const { jobs, queues } = world;
  world.texts.push(`${world.nowMs.toFixed(1)} the drain begins`);
  world.isDraining = true;
  jobs.isDiskTaken = false;
  for (const { drive } of world.servingHosts)
    Object.assign(drive, { foreignBytes: 0, readBytesPerMs: Infinity, syncMs: 0 });
  for (const queue of queues) {
    removeKeys(world, queue, RATE_KEYS, RETRY_KEYS);
    if (queue.workers.length === 0 && !('message-ttl' in queue.policy)) new Worker(world, queue).begin(false);
  }
  for (const tenant of world.tenants) tenant.relent();
  jobs.progressAtMs = world.nowMs;
  let left: readonly string[];
  do {
    await world.live(1000);
    left = leftOver(world);
  } while (left.length > 0 && world.nowMs < jobs.progressAtMs + PATIENCE_MS);
  if (left.length > 0) jobs.standstills.set('drain', `no drain: after 30 s without progress, ${left.join(', ')}`);
  else checkBounds(world);
}

function removeKeys(world: WaitWorld, queue: JobQueue, ...patterns: RegExp[]): void {
  const kept = Object.entries(queue.policy).filter(([key]) => !patterns.some((pattern) => pattern.test(key)));
  if (kept.length === Object.keys(queue.policy).length) return;
  queue.policy = Object.fromEntries(kept);
  world.setPolicy(queue);
}
