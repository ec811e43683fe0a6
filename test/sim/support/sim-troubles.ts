/**
 * Troubles: faults of at most five seconds in which no process ends. They may start a failover, but no step that cannot
 * be undone. Every node has a `SimResident`, and the life fails if
 *
 * - a node counts as ended. This is also the condition for publishing its wills and ending its MQTT sessions;
 * - a queue is deleted that its client still needs, or a delay queue expires with a job that was due before;
 * - a client is closed, cancelled or refused, or gets a nack from a queue that does not expire.
 *
 * The simulator has no resolver. Slow and failing DNS appear as new links that are late.
 */
import assert from 'node:assert/strict';
import type { Change } from '../../../cluster/metadata/definitions.ts';
import { Random } from '../../fuzz/core/random.ts';
import type { BrokerWorld } from './broker-world.ts';
import type { Copy } from './ledger.ts';
import type { SimNode } from './sim-node.ts';
import { SimResident } from './sim-resident.ts';

const SHORTEST_MS = 300;
const LONGEST_MS = 5000;
/** Longest time that a real node needs for a new link after a reset. */
const RELINK_MS = 400;
/** 1.5 and 20 Mbit/s. */
const SLOW_BYTES_PER_MS = [190, 2500];
/** A queue that was cut off counts as used for 15 s more. */
const EXPIRY_MS_MAX = 25_000;

type Trouble = (world: BrokerWorld, hit: readonly SimNode[], forMs: number) => Promise<void>;

const TROUBLES: Readonly<Record<string, Trouble>> = {
  reset: (world, hit) => reset(world, hit, world.random.below(RELINK_MS)),
  'reset with slow DNS': reset,
  blackout,
  'blackout with failing DNS': async (world, hit, forMs) => {
    for (const { name } of hit) world.network.delayNewLinks(name, forMs);
    await blackout(world, hit, forMs / 2);
    await world.live(forMs / 2);
  },
  'slow links': async (world, hit, forMs) => {
    for (const { name } of hit) world.network.bytesPerMs.set(name, world.random.pick(SLOW_BYTES_PER_MS));
    await world.live(forMs);
    world.network.bytesPerMs.clear();
    await world.live(Math.max(0, world.network.slowUntilMs - world.nowMs));
  },
  standstill: async (world, hit, forMs) => {
    for (const node of hit) node.pause();
    await world.live(forMs);
    for (const node of hit) node.resume();
  },
};

export const TROUBLE_EVENTS: readonly string[] = Object.keys(TROUBLES).map((name) => `trouble: ${name}`);

async function reset(world: BrokerWorld, hit: readonly SimNode[], relinkMs: number): Promise<void> {
  for (const { name } of hit) {
    world.network.delayNewLinks(name, relinkMs);
    for (const other of world.nodes) world.network.breakLink(name, other.name, true);
  }
  await world.live(relinkMs);
}

async function blackout(world: BrokerWorld, hit: readonly SimNode[], forMs: number): Promise<void> {
  for (const node of hit) {
    for (const { name } of world.nodes) {
      world.network.block(node.name, name);
      world.network.block(name, node.name);
    }
  }
  await world.live(forMs);
  world.network.unblockAll();
}

export class SimTroubles {
  private readonly world: BrokerWorld;
  private readonly random: Random;
  private readonly residents: readonly SimResident[];
  /** The index of the next trouble. Consecutive seeds begin with different ones, so that a few lives have them all. */
  private next: number;

  /** All nodes must serve, and the queue `dead` must exist. */
  constructor(world: BrokerWorld, seed: number) {
    const random = new Random(seed, 31);
    this.world = world;
    this.random = random;
    this.next = seed % TROUBLE_EVENTS.length;
    this.residents = world.nodes.map(
      (node) => new SimResident(world, new Random(random.next(), 22), world.connectTo(world.brokerOf(node)!)),
    );
  }

  async start(): Promise<void> {
    const { world, residents } = this;
    const metadata = world.serving.map(({ member }) => member.metadata);
    for (const one of metadata) one.subscribe({ onChanges: (changes) => world.check(() => this.judge(changes)) });
    for (const [i, resident] of residents.entries()) resident.declareKept(residents[(i + 1) % residents.length]!);
    await this.untilIdle();
    const targets = residents.flatMap(({ kept }) => kept);
    for (const resident of residents) resident.start(targets);
  }

  /** Causes one trouble, for one node or for all, and waits until the nodes have their links again. */
  async cause(): Promise<void> {
    const { world, random } = this;
    const [name, trouble] = Object.entries(TROUBLES)[this.next]!;
    this.next = random.below(TROUBLE_EVENTS.length);
    const hit = random.oneIn(4) ? world.nodes : [random.pick(world.nodes)];
    const forMs = SHORTEST_MS + random.below(LONGEST_MS - SHORTEST_MS);
    world.tally(`trouble: ${name}`);
    world.ledger.faultsAtMs.push(world.nowMs);
    world.texts.push(`${world.nowMs.toFixed(1)} ${name} of ${hit.map((node) => node.name)}, up to ${forMs} ms`);
    await trouble(world, hit, forMs);
    await world.liveUntil(() => world.network.isSteady, 3000, 'links');
  }

  stop(): Promise<void> {
    for (const resident of this.residents) resident.stop();
    return this.untilIdle();
  }

  /** Waits until the residents have their messages, and their delay queues have expired. */
  async untilDone(): Promise<void> {
    const { world, residents } = this;
    const kept = new Set(residents.flatMap((resident) => resident.kept.map(({ plan }) => plan)));
    const isOwed = ({ plan, wasAccepted }: Copy): boolean => kept.has(plan) && !wasAccepted;
    const remains = (name: string): boolean => world.definitionOf(name) !== null;
    const owed = (): string[] => [
      ...world.ledger.copies.filter(isOwed).map(String),
      ...residents.flatMap(({ released }) => [...released].filter(remains)),
    ];
    const untilMs = world.nowMs + EXPIRY_MS_MAX;
    while (owed().length > 0 && world.nowMs < untilMs) await world.live(500);
    assert.deepEqual(owed(), [], 'messages have not arrived, or queues have not expired');
  }

  /** Call it when the queue `dead` was emptied. */
  checkEnd(): void {
    const { world } = this;
    const timelyUntilMs = new Map(this.residents.flatMap((resident) => [...resident.timelyUntilMs]));
    const kept = new Set(this.residents.flatMap((resident) => resident.kept.map(({ plan }) => plan)));
    for (const copy of world.ledger.copies) {
      assert.ok(copy.fate !== 'refused' || !kept.has(copy.plan), `nacked: ${copy}`);
      if (copy.confirmedAtMs >= (timelyUntilMs.get(copy.plan) ?? 0)) continue;
      // A queue that was declared while all nodes counted as down gets its roster later. The fast store cannot adopt a log.
      if (copy.deathsBefore < 0 && !world.options.isLevel) continue;
      assert.ok(copy.deliveries.has('dead'), `lost with its delay queue: ${copy}`);
      world.tally('delayed job arrived');
    }
    assert.ok(!world.counts.has('consumer lost its queue'), 'a consumer was cancelled');
  }

  private untilIdle(): Promise<void> {
    return this.world.liveUntil(() => this.residents.every(({ isIdle }) => isIdle), 15_000, 'answers for residents');
  }

  private judge(changes: readonly Change[]): void {
    for (const { table, before, after } of changes) {
      if (table === 'nodes') assert.ok(after?.hasEnded !== true, `${after?.name} runs, but counts as ended`);
      if (table !== 'queues' || before === null || after !== null) continue;
      const isReleased = this.residents.some(({ released }) => released.has(before.name));
      assert.ok(isReleased, `the queue '${before.name}' was deleted`);
    }
  }
}
