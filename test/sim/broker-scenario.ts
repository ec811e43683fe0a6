/**
 * Simulated runs ("lives") of a cluster of brokers, each from one seed. A life has queues of all kinds, clients on
 * every node, and many faults. At the end, all faults are repaired, and the queues must contain every confirmed message
 * that was not consumed.
 *
 * In a "calm" life, processes die, lose power or stop normally, but no links are cut. Clients that keep their
 * connection must then see no message twice.
 */
import assert from 'node:assert/strict';
import { SILENCE_MS_MAX } from '../../cluster/replication/silence.ts';
import { FrameKind } from '../../proto/peer/frame-kinds.ts';
import { Random } from '../fuzz/core/random.ts';
import { FAULTS, pick, restartLater } from './metadata-scenario.ts';
import { BrokerWorld } from './support/broker-world.ts';
import type { Copy, QueuePlan } from './support/ledger.ts';
import { TOLD } from './support/metadata-world.ts';
import { SimConsumer, SimGetter } from './support/sim-consumer.ts';
import { damageRecords } from './support/sim-damage.ts';
import { SimDepartures } from './support/sim-departures.ts';
import { isolate, loseMirror } from './support/sim-isolation.ts';
import { moveLeaders } from './support/sim-moves.ts';
import type { SimNode } from './support/sim-node.ts';
import { SimOperator } from './support/sim-operator.ts';
import { SimPublisher } from './support/sim-publisher.ts';
import { SimReceiver } from './support/sim-receiver.ts';
import { SimSharer } from './support/sim-sharer.ts';
import { SimStreams } from './support/sim-streams.ts';
import { SimTemporary } from './support/sim-temporary.ts';
import { SimTroubles } from './support/sim-troubles.ts';
import { LIMIT_NAMES, shrunk } from './waits/sizes.ts';

const NAMES = ['a@h', 'b@h', 'c@h', 'd@h', 'e@h'];
const FRAMES = [
  [FrameKind.replicaCut, 'join answered by a cut'],
  [FrameKind.replicaSync, 'join answered by a sync'],
  [FrameKind.replicaBodies, 'messages fetched'],
  [FrameKind.largeQueueRequest, 'frame in the lane for large publishes'],
  [FrameKind.largeQueueAnswer, 'frame in the lane for large deliveries'],
] as const;
const CALM_FAULTS = ['kill', 'kill of the controller', 'power loss', 'power loss of all', 'slow network'];
/** Faults that can leave a damaged record as the only copy of its messages. */
const COPY_FAULTS = ['disk lost', 'other policy'];
const PEACEFUL_FAULTS = ['slow network'];

/** The windows are left out, because every life chooses them. */
const SMALL_LIMITS = LIMIT_NAMES.filter((name) => !/^(window|unwritten)/.test(name));

/** Longest sync in the scenario `deferrals`. Many messages are delivered and settled during such a commit. */
const SLOW_DISK_MS = 60;

/** The differences between a scenario and `brokers`. The functions at the end of this file explain them. */
type Variant = Partial<
  Record<
    | 'isAlone'
    | 'hasDepartures'
    | 'isPeaceful'
    | 'hasDamage'
    | 'hasSingleCopies'
    | 'hasMoves'
    | 'hasIsolation'
    | 'hasAbsences'
    | 'hasCredit'
    | 'hasStreams'
    | 'hasTroubles',
    boolean
  >
>;

export async function brokers(seed: number, variant: Variant = {}): Promise<BrokerWorld> {
  const { isAlone = false, hasDepartures, isPeaceful = false, hasDamage = false, hasSingleCopies = false } = variant;
  const random = new Random(seed, 21);
  const largeOneIn = random.pick([50, 1000, 1_000_000, 1_000_000]);
  const hasTransient = seed % 4 === 3 && !hasSingleCopies && !hasDamage && !isPeaceful;
  // Two of these classes of seeds have the real stores, and two have small limits. No recorded seed is in one of them.
  const kind = Object.keys(variant).length === 0 ? seed % 8 : 0;
  const world = new BrokerWorld(seed, {
    replicaLagMaxMs: random.pick([500, 2000]),
    tailBytesMax: random.pick([500, 5000, 1_000_000]),
    // A queue keeps one message in memory, whatever its size.
    windowBytesMax: largeOneIn > 1000 ? random.pick([3000, 30_000, 1_000_000]) : 1_000_000,
    isLevel: random.oneIn(40) || isAlone || hasDamage || (hasTransient && seed % 3 === 0) || kind === 1 || kind === 6,
    sharesPieces: kind === 1 || kind === 6,
    limits: kind === 3 || kind === 6 ? shrunk(new Random(seed, 28), SMALL_LIMITS) : {},
  });
  const cutsLinks = variant.hasIsolation || variant.hasAbsences || variant.hasTroubles;
  world.ledger.isCalm = (random.oneIn(3) && !cutsLinks) || isPeaceful;
  world.ledger.isPeaceful = isPeaceful;
  const sizes = variant.hasAbsences ? [2, 3] : [3, 3, 3, 3, 2, 5];
  const names = NAMES.slice(0, Math.max(random.pick(sizes), hasDepartures ? 3 : 2));
  const more = new Random(seed, 23);
  const hasRam = more.oneIn(6) && names.length > 2 && !world.options.isLevel;
  const nodes = names.map((name, i) => world.addNode(name, hasRam && i === names.length - 1 ? 'ram' : 'disc'));
  const founders = isAlone ? nodes.slice(0, 1) : nodes;
  for (const node of founders) world.after(random.below(100), () => world.start(node, founders));
  const isServing = (): boolean => world.isAtRest(nodes) && nodes.every((node) => world.brokerOf(node) !== null);
  if (isAlone) await world.liveUntil(() => world.brokerOf(nodes[0]!) !== null, 15_000, 'founding alone');
  else await world.liveUntil(isServing, 15_000, 'founding');
  await declareAll(world, random, more, variant, hasTransient);
  if (hasSingleCopies && seed % 2 === 1) world.persistentOneIn = 50;
  const troubles = variant.hasTroubles ? new SimTroubles(world, seed) : null;
  await troubles?.start();
  const clients = startClients(world, random, largeOneIn, variant);
  const logs = variant.hasStreams ? new SimStreams(world, new Random(seed, 27)) : null;
  await logs?.start();
  if (isAlone) await join(world, nodes, isServing);
  else if (hasTransient) world.after(300, () => world.plans.map((plan) => world.setPolicy(plan)));
  world.watchReplicas();
  const untilMs = world.nowMs + (troubles === null ? 3000 : 6000);
  const leavers = new SimDepartures(world, new Random(seed, 24), nodes);
  if (hasDepartures) leavers.start();
  if (hasDamage) damageRecords(world, new Random(seed, 25), nodes[seed % nodes.length]!, untilMs);
  if (variant.hasMoves) moveLeaders(world, new Random(seed, 26), untilMs);
  await world.live(random.below(200));
  while (world.nowMs < untilMs) {
    if (hasSingleCopies) for (const node of nodes) node.diskDelayMs = SLOW_DISK_MS;
    if (hasDamage) logs?.damage(nodes[seed % nodes.length]!);
    if (variant.hasIsolation) await isolate(world, leaderOfSome(world) ?? nodes[0]!, random.oneIn(2));
    if (variant.hasAbsences) await loseMirror(world, random, leaderOfSome(world) ?? nodes[0]!);
    if (troubles === null) fault(world, random, nodes, hasDamage ? COPY_FAULTS : []);
    else await troubles.cause();
    await world.live(50 + random.below(1000));
  }
  leavers.stop();
  await settle(world, nodes, clients, troubles);
  await logs?.finish();
  return world;
}

/** Lets other nodes join a single node whose queues are in use. Policies then give these queues replicas. */
async function join(world: BrokerWorld, nodes: readonly SimNode[], isServing: () => boolean): Promise<void> {
  await world.live(300);
  for (const node of nodes.slice(1)) world.start(node, nodes.slice(0, 1), TOLD);
  await world.liveUntil(isServing, 15_000, 'joining');
  await world.live(1500);
  world.tally('queues from before the cluster');
}

async function declareAll(
  world: BrokerWorld,
  random: Random,
  more: Random,
  { hasSingleCopies, hasTroubles }: Variant,
  hasTransient: boolean,
): Promise<void> {
  const count = 2 + random.below(3);
  for (let i = 0; i < count; i++) world.plans.push(planOf(random, `q${i}`));
  if (hasTroubles || world.plans.some(({ deadLetters }) => deadLetters !== null)) world.plans.push(deadPlan());
  for (const plan of world.plans) {
    if (hasSingleCopies && plan.name !== 'dead') plan.policy = null;
    plan.mayLose = plan.policy !== null && plan.name !== 'dead' && more.oneIn(10);
    if (plan.mayLose) plan.policy = { ...plan.policy, 'ha-promote-on-failure': 'always' };
    if (hasTroubles) plan.mayLose = false; // a replica that lacks messages leads only after the others have ended
    plan.isTransient = hasTransient && plan.policy !== null && plan.name !== 'dead';
    // With the database format, such a queue gets its policy while it is in use. The fast store cannot adopt a log.
    if (!plan.isTransient || !world.options.isLevel || world.serving.length === 1) world.setPolicy(plan);
  }
  await world.live(50);
  await declareMissing(world);
}

export async function declareMissing(world: BrokerWorld): Promise<void> {
  for (const plan of world.plans) {
    if (world.definitionOf(plan.name) !== null) continue;
    // A link may go on flapping after `repair`, and a pair without its link has no majority for a declaration.
    if (!world.network.isSteady) await world.liveUntil(() => world.network.isSteady, 3000, 'steady links');
    await awaited(world, world.declare(plan, world.connect()!));
  }
}

/** Runs the world until the promise is settled. */
async function awaited<T>(world: BrokerWorld, promise: Promise<T>): Promise<T> {
  let isOver = false;
  const over = (): void => {
    isOver = true;
  };
  promise.then(over, over);
  await world.liveUntil(() => isOver, 10_000, 'an answer of the metadata');
  return promise;
}

export function deadPlan(): QueuePlan {
  const policy = { 'ha-mode': 'all', 'ha-sync-mode': 'manual' };
  return { name: 'dead', type: 'classic', policy, arguments: [], isLossy: false, deadLetters: null, purgedUntilMs: -1 };
}

function planOf(random: Random, name: string): QueuePlan {
  const common = {
    name,
    type: 'classic',
    arguments: [],
    isLossy: false,
    deadLetters: null,
    purgedUntilMs: -1,
  } as const;
  const policy = random.pick([
    { 'ha-mode': 'all', 'ha-sync-mode': 'manual' },
    { 'ha-mode': 'all', 'ha-sync-mode': 'automatic' },
    { 'ha-mode': 'exactly', 'ha-params': 2, 'ha-sync-mode': 'automatic' },
    { 'ha-mode': 'exactly', 'ha-params': 2, 'ha-sync-mode': 'manual' },
    null,
  ]);
  const dead = [
    ['x-dead-letter-exchange', ''],
    ['x-dead-letter-routing-key', 'dead'],
  ] as const;
  switch (random.below(9)) {
    case 0:
      return { ...common, type: 'quorum', policy: null };
    case 1:
      return { ...common, policy, arguments: [['x-max-priority', 3]] };
    case 2:
      return { ...common, policy, arguments: [['x-message-ttl', 200], ...dead], deadLetters: 'dead' };
    case 3:
      return { ...common, policy, arguments: [['x-max-length', 10], ...dead], deadLetters: 'dead' };
    case 4:
      return {
        ...common,
        policy,
        arguments: [
          ['x-max-length', 20],
          ['x-overflow', 'reject-publish'],
        ],
      };
    case 5:
      return { ...common, policy, arguments: [['x-message-ttl', 100]], isLossy: true };
    default:
      return { ...common, policy };
  }
}

interface Clients {
  readonly publishers: readonly SimPublisher[];
  readonly takers: readonly (SimConsumer | SimGetter)[];
  readonly receivers: readonly SimReceiver[];
  readonly sharers: readonly SimSharer[];
  readonly operators: readonly (SimOperator | SimTemporary)[];
}

function startClients(world: BrokerWorld, random: Random, largeOneIn: number, variant: Variant): Clients {
  const { hasCredit, hasTroubles } = variant;
  const seeded = (): Random => new Random(random.next(), 22);
  const publishers = Array.from({ length: 1 + random.below(4) }, () => new SimPublisher(world, seeded(), largeOneIn));
  const takers = world.plans.flatMap((plan) =>
    Array.from({ length: random.below(4) }, () =>
      random.oneIn(4) ? new SimGetter(world, seeded(), plan) : new SimConsumer(world, seeded(), plan),
    ),
  );
  for (const plan of hasCredit ? [] : world.plans) {
    if (!takers.some((taker) => taker.plan === plan)) world.handOuts.unread.add(plan.name);
  }
  const users = new Map<number, number>();
  const temporaries = Array.from(
    { length: world.ledger.isPeaceful ? 3 : 0 },
    () => new SimTemporary(world, seeded(), users),
  );
  const operators = [...(random.oneIn(4) && !hasTroubles ? [new SimOperator(world, seeded())] : []), ...temporaries];
  const receivers = (hasCredit ? [...world.plans, ...world.plans] : []).map(
    (plan) => new SimReceiver(world, seeded(), plan),
  );
  const sharers = Array.from({ length: hasCredit ? 2 : 0 }, () => new SimSharer(world, seeded(), world.plans));
  for (const client of [...publishers, ...takers, ...receivers, ...sharers, ...operators]) client.start();
  return { publishers, takers, receivers, sharers, operators };
}

export function fault(
  world: BrokerWorld,
  random: Random,
  nodes: readonly SimNode[],
  excluded: readonly string[],
): void {
  const known = FAULTS.filter(
    ([name]) => name !== 'empty disk' && (!world.ledger.isCalm || CALM_FAULTS.includes(name)),
  );
  // Calm lives have no stalled disks. Like an isolated leader, a leader with a stalled disk learns late that it was
  // replaced.
  const own = BROKER_FAULTS.filter(([name]) => name !== 'disk stands still' || !world.ledger.isCalm);
  const all = [...known, ...own].filter(([name]) => !world.ledger.isPeaceful || PEACEFUL_FAULTS.includes(name));
  const [name, make] = random.pick(all.filter(([name]) => !excluded.includes(name)));
  world.tally(`fault: ${name}`);
  world.ledger.faultsAtMs.push(world.nowMs);
  world.texts.push(`${world.nowMs.toFixed(1)} fault: ${name}`);
  make(world, nodes, nodes);
}

const STEP_MS = 600_000;
/** Duration of a disk alarm. It is long enough for a full replica to join again (rule full-replica). */
const ALARM_MS = 2500;

/** Longest delay of a disk without a fault. */
const DISK_DELAY_MS_MAX = 2;

/** Nodes that are handing over their leaderships and will stop afterwards. */
const leaving = new WeakSet<SimNode>();

const BROKER_FAULTS: readonly (readonly [string, (world: BrokerWorld, nodes: readonly SimNode[]) => void])[] = [
  ['kill of a leader', killLeader],
  [
    'stop in good order',
    (world, nodes) => {
      const node = leaderOfSome(world) ?? pick(world, nodes);
      const part = world.brokerOf(node);
      if (part === null || node.isPaused) return;
      leaving.add(node);
      part.driver.handOver(() => {
        part.metadata.member.stepDown(() => {
          leaving.delete(node);
          // Stop the node in a later event, not inside this callback.
          node.post(0, () => restartLater(world, node, nodes, () => node.kill()));
        });
      });
    },
  ],
  [
    'disk lost',
    (world, nodes) => {
      const node = pick(world, nodes);
      // Skip this fault if it could permanently lose messages or queues that exist only on this disk.
      if (nodes.filter(({ kind }) => kind === 'disc').length < 3 || !world.isAtRest(nodes) || world.isNeeded(node))
        return;
      world.tally('disk replaced');
      world.handOuts.hasLostDisk = true;
      restartLater(world, node, nodes, () => {
        node.kill();
        node.loseDisk();
      });
    },
  ],
  [
    'wall clock jumps',
    (world, nodes) => {
      // The clock jumps in large steps. The ledger checks that no message expires because of it.
      pick(world, nodes).wallOffsetMs = (world.random.below(13) - 6) * STEP_MS;
    },
  ],
  [
    'disk stands still',
    (world, nodes) => {
      const node = leaderOfSome(world) ?? pick(world, nodes);
      node.diskDelayMs = 5000;
      node.post(50, () => {
        node.diskDelayMs = 1; // only writes that began in these 50 ms are stalled
      });
    },
  ],
  [
    'full disk',
    (world, nodes) => {
      const node = pick(world, nodes);
      const part = world.brokerOf(node);
      if (part === null) return;
      const alarms = part.broker?.alarms;
      alarms?.raise('disk', 'fault');
      node.post(ALARM_MS, () => alarms?.clear('disk', 'fault'));
      if (world.streams.length > 0) {
        part.streamFiles.capacityBytes = 0;
        node.post(world.random.below(2000), () => {
          part.streamFiles.capacityBytes = Number.POSITIVE_INFINITY;
        });
      }
      const { stores } = part;
      if (stores?.quick !== null) return;
      world.tally('disk full');
      stores.setFull(true);
      node.post(100 + world.random.below(2000), () => stores.setFull(false));
    },
  ],
  [
    'other policy',
    (world) => {
      const plan = world.random.pick(world.plans);
      if (plan.type === 'quorum') return;
      const { random } = world;
      const sync = { 'ha-sync-mode': random.oneIn(3) ? 'manual' : 'automatic' };
      plan.policy = random.pick([
        { 'ha-mode': 'all', ...sync },
        { 'ha-mode': 'exactly', 'ha-params': 1 + random.below(3), ...sync },
        plan.isTransient && !world.options.isLevel ? { 'ha-mode': 'exactly', 'ha-params': 1 } : null,
      ]);
      world.setPolicy(plan);
    },
  ],
];

/** The faults of all lives. */
export const FAULT_NAMES: readonly string[] = [...FAULTS, ...BROKER_FAULTS]
  .map(([name]) => name)
  .filter((name) => name !== 'empty disk');

export function killLeader(world: BrokerWorld, nodes: readonly SimNode[]): void {
  restartLater(world, leaderOfSome(world) ?? pick(world, nodes), nodes, (node) => node.kill());
}

function leaderOfSome(world: BrokerWorld): SimNode | null {
  const leader = world.definitionOf(world.random.pick([...world.plans, ...world.streams]).name)?.leader;
  return world.nodes.find((node) => node.nodeId === leader) ?? null;
}

/** Ends the faults of the network and of these nodes. */
export function endFaults(world: BrokerWorld, nodes: readonly SimNode[]): void {
  world.network.unblockAll();
  world.network.delayMs = 0.3;
  for (const node of nodes) {
    if (leaving.has(node)) node.kill(); // it had enough time to stop
    node.diskDelayMs = 1;
    node.resume();
    world.start(node, nodes);
  }
}

/** Ends all faults, and waits until every node serves. */
export async function repair(world: BrokerWorld, nodes: readonly SimNode[]): Promise<void> {
  endFaults(world, nodes);
  world.texts.push(`${world.nowMs.toFixed(1)} everything is put right`);
  const isPrompt = ({ diskDoneAtMs }: SimNode): boolean => diskDoneAtMs < world.nowMs + DISK_DELAY_MS_MAX;
  // A new disk may have to wait for the end of the member that it replaces (rule disk-identity).
  const awaitsEnd = nodes.some(({ name, nodeId }) =>
    world.serving.every(({ member }) =>
      [...member.metadata.view.rows('nodes')].some((row) => row.name === name && row.nodeId !== nodeId),
    ),
  );
  await world.liveUntil(
    () => world.isAtRest(nodes) && nodes.every((node) => world.brokerOf(node) !== null && isPrompt(node)),
    20_000 + (awaitsEnd ? SILENCE_MS_MAX : 0),
    'rest',
  );
}

/** Repairs all faults. All queues must then recover automatically and contain the expected messages. */
async function settle(
  world: BrokerWorld,
  nodes: readonly SimNode[],
  { publishers, takers, receivers, sharers, operators }: Clients,
  troubles: SimTroubles | null,
): Promise<void> {
  await repair(world, nodes);
  for (const client of [...publishers, ...operators]) client.stop();
  await troubles?.stop();
  await declareMissing(world);
  const first = (): Copy | undefined => publishers.find((publisher) => !publisher.isIdle)?.firstUnanswered ?? undefined;
  await world.liveUntil(() => first() === undefined, 6000, null);
  if (first() !== undefined) assert.fail(`a publish has no answer: ${first()}${world.describe()}`);
  for (const receiver of receivers) {
    const question = receiver.awaited;
    if (question !== null)
      await world.liveUntil(() => receiver.awaited !== question, 6000, 'the answer to a drain or echo');
  }
  for (const sharer of sharers) {
    for (const wait of sharer.returning)
      await world.liveUntil(() => !sharer.returning.includes(wait), 6000, 'the end of a surplus');
  }
  for (const taker of [...takers, ...receivers, ...sharers]) taker.stop();
  await world.live(1300); // deliveries that no client claims return after GATHER_MS
  await declareMissing(world); // the last command of an operator may have arrived late
  world.isResting = true;
  await troubles?.untilDone();
  world.checkAtRest(nodes);
  world.checkReplicas();
  await world.checkEqual();
  const ready = new Map<string, Set<Copy>>();
  const deadLast = [...world.plans].sort((a, b) => Number(a.name === 'dead') - Number(b.name === 'dead'));
  for (const plan of deadLast) {
    // Messages of the other queues may still expire, and then become dead letters.
    if (plan.name === 'dead') await world.live(500);
    ready.set(plan.name, await world.drain(plan));
  }
  const idOf = (name: string): number => world.definitionOf(name)?.id ?? -1;
  const purgedUntilMs = world.plans.find(({ name }) => name === 'dead')?.purgedUntilMs ?? -1;
  const deadSinceMs = Math.max(purgedUntilMs, world.deadLettersLostUntilMs);
  world.ledger.checkEnd(ready, idOf, (copy) => {
    if (copy.plan.deadLetters !== null && copy.atMs <= deadSinceMs) return true;
    return !copy.isPersistent && world.deaths > copy.deathsBefore;
  });
  troubles?.checkEnd();
  for (const [kind, what] of FRAMES) world.tally(what, world.network.framesOfKind.get(kind) ?? 0);
  world.tally('world at rest');
}

/**
 * A life that begins with a single node, which uses the production database format. Other nodes join later, and the
 * logs of its queues become replicas.
 */
export function adoption(seed: number): Promise<BrokerWorld> {
  return brokers(seed, { isAlone: true });
}

/** A life in which nodes keep leaving the cluster permanently. No message may be lost. */
export function departures(seed: number): Promise<BrokerWorld> {
  return brokers(seed, { hasDepartures: true });
}

/**
 * A life without faults, in which consumers with and without acknowledgements keep subscribing and cancelling. No
 * message may be lost.
 */
export function cancels(seed: number): Promise<BrokerWorld> {
  return brokers(seed, { isPeaceful: true });
}

/** The disk of one node damages records, beside the other faults. The other replicas repair them. */
export function damage(seed: number): Promise<BrokerWorld> {
  return brokers(seed, { hasDamage: true });
}

/** Classic queues begin with one replica, and disks are slow. So many publishes are deferred (rule deferred-publish). */
export function deferrals(seed: number): Promise<BrokerWorld> {
  return brokers(seed, { hasSingleCopies: true });
}

/** Leaderships move many times a second, often to the node that already leads, beside the other faults. */
export function moves(seed: number): Promise<BrokerWorld> {
  return brokers(seed, { hasMoves: true });
}

/** A leader is cut off or paused for much longer than its replacement takes, beside the other faults. */
export function isolation(seed: number): Promise<BrokerWorld> {
  return brokers(seed, { hasIsolation: true });
}

/** A leader delivers without its mirror, and often fails before that has caught up, beside the other faults. */
export function absences(seed: number): Promise<BrokerWorld> {
  return brokers(seed, { hasAbsences: true });
}

/** Each queue also has consumers with credit or a global prefetch. In every second life, leaderships move often. */
export function credits(seed: number): Promise<BrokerWorld> {
  return brokers(seed, { hasCredit: true, hasMoves: seed % 2 === 0 });
}

/** The only faults are short, and end no process. No step that cannot be undone may follow (`sim-troubles`). */
export function troubles(seed: number): Promise<BrokerWorld> {
  return brokers(seed, { hasTroubles: true });
}

/** The cluster also has two streams. Some lives begin with one node, move leaderships often, or damage segments. */
export function streams(seed: number): Promise<BrokerWorld> {
  return brokers(seed, {
    hasStreams: true,
    isAlone: seed % 6 === 1,
    hasMoves: seed % 3 === 0,
    hasDamage: seed % 6 === 2,
  });
}
