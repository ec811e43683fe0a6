/**
 * A life of a cluster that runs tasks. First, the owner of a task fails, and another node must act within 5 s. Then
 * faults follow each other while clients publish to exchanges with state. Two owners never act at the same time
 * (`TaskWorld`), no delayed message is early, and every confirmed message reaches its queue exactly once.
 */
import assert from 'node:assert/strict';
import { ConfirmedPublisher } from '../../node/admin/messages/confirmed-publisher.ts';
import { Refusal } from '../../node/broker/base/refusal.ts';
import { PublishResult } from '../../node/broker/front-end/session.ts';
import { fieldTable } from '../../proto/amqp091/plain-table.ts';
import { message } from '../broker/support/messages.ts';
import { declareBinding, declareExchange } from '../cluster/builders.ts';
import { FAULTS, pick } from './metadata-scenario.ts';
import { EXCHANGES, typesOf } from './support/sim-exchanges.ts';
import type { SimNode } from './support/sim-node.ts';
import { BEATS, TaskWorld } from './support/task-world.ts';

const MOVE_MS_MAX = 5000;
const STORM_MS = 6000;
const DELAY_MS_MAX = 5000;

interface Sent {
  readonly dueAtMs: number;
  /** The exchange and the key for deduplication. Some messages share them. */
  readonly key: string;
  isConfirmed: boolean;
}

/** Starts three nodes, and waits until their tasks act. */
export async function startTasks(seed: number, sent: readonly Sent[] = []) {
  const world = new TaskWorld(seed, {
    replicaLagMaxMs: 2000,
    tailBytesMax: 5000,
    windowBytesMax: 30_000,
    isLevel: false,
  });
  world.types = typesOf((body) => {
    const earlyMs = sent[Number(body)]!.dueAtMs - world.nowMs;
    if (earlyMs > world.timeErrorMs) world.fail(new Error(`message ${body} is ${earlyMs} ms early`));
  });
  const nodes = ['a@h', 'b@h', 'c@h'].map((name) => world.addNode(name));
  // The founder would otherwise take all tasks.
  for (const node of nodes) {
    world.withoutBeats.add(node);
    world.start(node, nodes);
  }
  await world.liveUntil(() => world.isAtRest(nodes) && world.owners.size === nodes.length, 20_000, 'founding');
  await repair(world, nodes);
  return { world, nodes };
}

export function isolate(world: TaskWorld, node: SimNode, nodes: readonly SimNode[]): void {
  for (const { name } of nodes.filter((other) => other !== node)) {
    world.network.block(name, node.name);
    world.network.block(node.name, name);
  }
}

export async function tasks(seed: number): Promise<TaskWorld> {
  const sent: Sent[] = [];
  const { world, nodes } = await startTasks(seed, sent);
  const { random } = world;
  await declare(world);
  let isPublishing = true;
  const next = (): void => {
    publish(world, sent);
    if (isPublishing) world.after(random.below(100), next);
  };
  next();
  await world.live(2000 + random.below(1000));
  await failOwner(world, nodes);
  await repair(world, nodes);
  for (const untilMs = world.nowMs + STORM_MS; world.nowMs < untilMs;) {
    const [name, make] = random.pick(FAULTS.filter(([name]) => name !== 'empty disk'));
    world.texts.push(`${world.nowMs.toFixed(1)} fault: ${name}`);
    make(world, nodes, nodes);
    if (name === 'slow network') world.timeErrorMs += 2 * world.network.delayMs;
    for (let i = 0; i < 3; i++) {
      world.enableBeats(pick(world, nodes), !random.oneIn(3));
      await world.live(20 + random.below(600));
    }
  }
  isPublishing = false;
  await repair(world, nodes);
  await checkArrivals(world, sent);
  return world;
}

/** Ends all faults, and waits until every task acts. */
async function repair(world: TaskWorld, nodes: readonly SimNode[]): Promise<void> {
  world.network.unblockAll();
  for (const node of world.withoutBeats) world.enableBeats(node, true);
  for (const node of nodes) {
    node.resume();
    world.start(node, nodes);
  }
  const isActing = (name: string): boolean => world.nowMs - (world.lastBeats.get(name)?.atMs ?? -Infinity) < 50;
  const isServing = (node: SimNode): boolean => world.brokerOf(node) !== null;
  await world.liveUntil(() => world.isAtRest(nodes) && nodes.every(isServing) && BEATS.every(isActing), 20_000, 'rest');
}

export async function declare(world: TaskWorld): Promise<void> {
  const plan = { policy: null, arguments: [], isLossy: false, deadLetters: null, purgedUntilMs: -1 };
  void world.declare({ ...plan, name: 'out', type: 'quorum' }, world.connect()!);
  await world.liveUntil(() => world.definitionOf('out') !== null, 5000, 'the queue');
  for (const [type, fields] of Object.entries(EXCHANGES)) {
    world.submit(declareExchange({ name: type, type, arguments: fieldTable(fields) }));
    world.submit(declareBinding({ source: type, destination: 'out', routingKey: '' }));
  }
  await world.live(200);
}

function publish(world: TaskWorld, sent: Sent[]): void {
  const { random } = world;
  const session = world.connect()?.session;
  if (session === undefined) return;
  const exchange = random.pick(Object.keys(EXCHANGES));
  const delayMs = exchange === 'x-delayed-message' ? 1 + random.below(DELAY_MS_MAX) : 0;
  const key = `${exchange} ${exchange === 'x-message-deduplication' ? random.below(sent.length + 1) : sent.length}`;
  const headers = fieldTable({ 'x-delay': delayMs, 'x-deduplication-header': key });
  const own = { dueAtMs: world.nowMs + delayMs, key, isConfirmed: false };
  const publisher = new ConfirmedPublisher(session);
  const route = publisher.publisher.route(exchange, '');
  assert.ok(!(route instanceof Refusal));
  void publisher.publish(route, message(exchange, '', { headers, body: String(sent.push(own) - 1) })).then((result) => {
    own.isConfirmed = result === PublishResult.accepted;
  });
}

async function failOwner(world: TaskWorld, nodes: readonly SimNode[]): Promise<void> {
  const { node } = world.lastBeats.get('a')!;
  const how = world.random.pick(['killed', 'paused', 'isolated']);
  if (how === 'killed') node.kill();
  else if (how === 'paused') node.pause();
  else isolate(world, node, nodes);
  const sinceMs = world.nowMs;
  await world.liveUntil(() => world.lastBeats.get('a')!.node !== node, MOVE_MS_MAX, `a successor of the ${how} owner`);
  world.tally(`${how} owner replaced within ${Math.ceil((world.nowMs - sinceMs) / 1000)} s`);
}

async function checkArrivals(world: TaskWorld, sent: readonly Sent[]): Promise<void> {
  await world.live(DELAY_MS_MAX);
  const connection = world.connect()!;
  const holder = connection.nextHolderId;
  const arrived = new Set<string>();
  const take = (): void =>
    connection.ask(
      connection.find('out')!,
      (queue, sink, token) => queue.get(holder, true, sink, token),
      (reply) => {
        connection.later(reply.type === 'got' ? 0 : 100, take);
        if (reply.type !== 'got') return;
        const { key } = sent[Number(reply.message.body())]!;
        if (arrived.has(key)) world.fail(new Error(`${key} has arrived twice`));
        arrived.add(key);
      },
    );
  take();
  const missing = () => sent.filter(({ key, isConfirmed }) => isConfirmed && !arrived.has(key));
  await world.liveUntil(() => missing().length === 0, 30_000, null);
  await world.live(500);
  assert.deepEqual(missing(), [], `confirmed messages are missing: ${JSON.stringify(missing())}`);
  world.tally('stored message arrived once', arrived.size);
}
