/**
 * The faults of a real cluster. Each one causes a fault, repairs it, and returns a description. The seed
 * determines nodes and times.
 */
import {
  closeSync,
  cpSync,
  openSync,
  readdirSync,
  readFileSync,
  readSync,
  rmSync,
  statSync,
  writeFileSync,
  writeSync,
} from 'node:fs';
import { join } from 'node:path';
import type { ChaosNode } from './cluster.ts';
import { backupFaults } from './faults-backups.ts';
import { clockFaults } from './faults-clocks.ts';
import { descriptorFaults } from './faults-descriptors.ts';
import { diskFaults } from './faults-disk.ts';
import { linkFaults } from './faults-links.ts';
import { recordFaults } from './faults-records.ts';
import { replacedFaults } from './faults-replaced.ts';
import { sicknessFaults } from './faults-sickness.ts';
import { troubleFaults } from './faults-troubles.ts';
import { willFaults } from './faults-wills.ts';
import { patiently } from './patiently.ts';
import { CLIENTS } from './wires.ts';
import {
  between,
  cut,
  type Fault,
  kill,
  names,
  numbers,
  pause,
  READY_MS,
  replaceDisk,
  shuffled,
  startAll,
  untilComplete,
  type World,
} from './world.ts';

const SLOW = { delayMs: 30, bytesPerSecond: 2 * 1024 * 1024 };
const CLOCK_JUMP_MS = 3_600_000;
/** How often a node is started with an older copy of its disk. This exceeds its starts since the copy was made. */
const OLDER_STARTS = 5;

/** Values of `outage` that several faults use. */
const NO_MAJORITY = 'a majority of the nodes is down';
const IN_MINORITY = 'all publishers of a queue may be in a minority';

const process: readonly Fault[] = [
  { name: 'kill -9 of a node', run: (world) => kill(world, 1) },
  {
    name: 'kill -9 of a majority',
    outage: NO_MAJORITY,
    run: (world) => kill(world, Math.floor(world.nodes.length / 2) + 1),
  },
  { name: 'kill -9 of all', outage: NO_MAJORITY, run: (world) => kill(world, world.nodes.length) },
  {
    name: 'a node crashes again and again',
    run: async (world) => {
      const node = world.random.pick(world.nodes);
      for (let crash = 0; crash < 6; crash++) {
        await node.end('SIGKILL');
        node.start();
        await pause(world, 50, 3000);
      }
      await node.ready(READY_MS);
      return node.name;
    },
  },
  {
    name: 'rolling restart',
    outage: 'a queue with two copies may lose both within a moment',
    run: async (world) => {
      const order = shuffled(world.random, world.nodes);
      for (const node of order) {
        await node.end('SIGTERM');
        await startAll([node]);
      }
      return names(order);
    },
  },
  {
    name: 'SIGSTOP',
    run: async (world) => {
      const node = world.random.pick(world.nodes);
      node.pause(true);
      await pause(world);
      node.pause(false);
      return node.name;
    },
  },
  {
    name: 'clock jumps an hour',
    run: async (world) => {
      const node = world.random.pick(world.nodes);
      const offsetMs = world.random.pick([-CLOCK_JUMP_MS, CLOCK_JUMP_MS]);
      writeFileSync(node.clockFile, String(offsetMs));
      await pause(world);
      rmSync(node.clockFile);
      return `${node.name} by ${offsetMs / 60_000} minutes`;
    },
  },
];

const network: readonly Fault[] = [
  {
    name: 'a node is cut off',
    run: (world) => cut(world, between(world, [world.random.pick(numbers(world))])),
  },
  {
    name: 'halves',
    outage: IN_MINORITY,
    run: (world) => {
      const all = shuffled(world.random, numbers(world));
      return cut(world, between(world, all.slice(0, Math.floor(all.length / 2))));
    },
  },
  {
    name: 'one direction is cut',
    run: (world) => {
      const [from = 1, to = 2] = shuffled(world.random, numbers(world));
      return cut(world, [[from, to]]);
    },
  },
  {
    name: 'nobody hears a node',
    run: (world) => {
      const silent = world.random.pick(numbers(world));
      return cut(
        world,
        numbers(world)
          .filter((number) => number !== silent)
          .map((number) => [silent, number] as const),
      );
    },
  },
  {
    name: 'two nodes do not see each other, a third sees both',
    run: (world) => {
      const [one = 1, other = 2] = shuffled(world.random, numbers(world));
      return cut(world, [
        [one, other],
        [other, one],
      ]);
    },
  },
  {
    name: 'a link flaps',
    run: async (world) => {
      const pairs = between(world, [world.random.pick(numbers(world))]);
      for (let round = 0; round < 8; round++) {
        await Promise.all(pairs.map(([from, to]) => world.wires.cut(from, to)));
        await pause(world, 50, 900);
        await Promise.all(pairs.map(([from, to]) => world.wires.join(from, to)));
        await pause(world, 50, 900);
      }
      return pairs.map(([from, to]) => `${from}>${to}`).join(' ');
    },
  },
  {
    name: 'slow links',
    run: async (world) => {
      const pairs = between(world, [world.random.pick(numbers(world))]);
      await Promise.all(pairs.map(([from, to]) => world.wires.slow(from, to, SLOW)));
      await pause(world, 2000);
      await Promise.all(pairs.map(([from, to]) => world.wires.join(from, to)));
      return pairs.map(([from, to]) => `${from}>${to}`).join(' ');
    },
  },
];

/** Network faults that need five nodes. Three nodes cannot form these partitions. */
const networkOfFive: readonly Fault[] = [
  {
    name: 'each node sees another majority',
    outage: IN_MINORITY,
    run: (world) => {
      // A ring in which each node sees only its neighbours.
      const ring = shuffled(world.random, numbers(world));
      const strangers = ring.flatMap((one, at) =>
        ring.slice(at + 2, ring.length - Number(at === 0)).map((other) => [one, other] as const),
      );
      return cut(
        world,
        strangers.flatMap(([one, other]) => [[one, other] as const, [other, one] as const]),
      );
    },
  },
];

const clients: readonly Fault[] = [
  {
    name: 'a node is cut off from its clients',
    run: async (world) => {
      const node = world.random.pick(numbers(world));
      return cut(world, [
        [node, CLIENTS],
        [CLIENTS, node],
      ]);
    },
  },
];

const membership: readonly Fault[] = [
  {
    name: 'a node comes back with an empty disk',
    run: async (world) => {
      const node = world.random.pick(world.nodes);
      const other = world.nodes.find((one) => one !== node)!;
      await untilComplete(world, other);
      await node.end('SIGKILL');
      await pause(world);
      await replaceDisk(node, other);
      return node.name;
    },
  },
  {
    name: 'a disk comes back as it was earlier',
    run: async (world) => {
      const node = world.random.pick(world.nodes);
      const other = world.nodes.find((one) => one !== node)!;
      const copy = join(node.folder, 'copy');
      await node.end('SIGKILL');
      cpSync(node.dataFolder, copy, { recursive: true });
      await startAll([node]);
      await pause(world, 1000);
      await untilComplete(world, other);
      await node.end('SIGKILL');
      rmSync(node.dataFolder, { recursive: true });
      cpSync(copy, node.dataFolder, { recursive: true });
      rmSync(copy, { recursive: true });
      // This disk lacks the messages that were confirmed after the copy. The node must refuse it at every start.
      let why: string | null = null;
      for (let start = 1; start <= OLDER_STARTS; start++) {
        node.start();
        why = await node.refusal(READY_MS);
        if (why === null) throw new Error(`${node.name} serves with an older copy of its disk, at start ${start}`);
      }
      await replaceDisk(node, other);
      return `${node.name}: ${why}`;
    },
  },
  {
    name: 'a flipped byte on a disk',
    run: async (world) => {
      const node = world.random.pick(world.nodes);
      const other = world.nodes.find((one) => one !== node)!;
      await untilComplete(world, other);
      await node.end('SIGKILL');
      const where = flipByte(world, node.dataFolder);
      const { size } = statSync(node.logFile);
      node.start();
      const said = (await node.refusal(READY_MS)) ?? (await damageMetLater(world, node, size));
      await node.end('SIGKILL');
      // An operator gives it another disk.
      await replaceDisk(node, other);
      return `${node.name}, ${where}: ${said}`;
    },
  },
  {
    name: 'nodes join and leave',
    run: async (world) => {
      await startAll(world.spares);
      await pause(world, 1000);
      for (const spare of world.spares) {
        await spare.control('stop_app');
        await patiently(READY_MS, () => spare.control('reset'));
        await spare.end('SIGTERM');
        rmSync(spare.dataFolder, { recursive: true, force: true });
      }
      return names(world.spares);
    },
  },
  {
    name: 'the policy asks for other replicas',
    run: async (world) => {
      const node = world.random.pick(world.nodes);
      const size = Math.max(2, world.nodes.length - 1);
      await node.control(
        'set_policy',
        '--priority',
        '5',
        'fewer',
        '^all\\.',
        `{"ha-mode":"exactly","ha-params":${size},"ha-sync-mode":"automatic"}`,
      );
      await pause(world, 1000);
      await node.control('clear_policy', 'fewer');
      return `${size} of ${world.nodes.length}`;
    },
  },
];

/**
 * Waits for the node to notice the damage while it runs, because it reads no messages at the start.
 *
 * @param logBytes size of the node's log file when the byte was flipped
 * @throws if the node exits and its log does not mention the damage
 */
async function damageMetLater(world: World, node: ChaosNode, logBytes: number): Promise<string> {
  await pause(world);
  if (node.isRunning) return 'it serves';
  node.start();
  await node.refusal(READY_MS);
  const said = readFileSync(node.logFile).subarray(logBytes).toString();
  const damage = said.split('\n').find((line) => line.includes('damaged'));
  if (damage === undefined) throw new Error(`${node.name} has ended over a flipped byte and does not say so: ${said}`);
  return `it served until ${damage.slice(0, 200)}`;
}

/**
 * Flips a byte at a random place in one of the larger files of the database.
 * @returns the place
 */
function flipByte({ random }: World, folder: string): string {
  const files = readdirSync(folder, { recursive: true, encoding: 'utf8' })
    .filter((name) => /\.(ldb|log)$/.test(name))
    .map((name) => ({ name, size: statSync(join(folder, name)).size }))
    .filter(({ size }) => size > 0);
  const { name, size } = random.pick(files);
  const at = random.below(size);
  const file = openSync(join(folder, name), 'r+');
  const byte = Buffer.alloc(1);
  readSync(file, byte, 0, 1, at);
  writeSync(file, Buffer.of(byte[0]! ^ (1 << random.below(8))), 0, 1, at);
  closeSync(file);
  return `byte ${at} of ${name}`;
}

/** Returns the faults that are possible in this cluster. */
export function faultsFor(world: World): readonly Fault[] {
  const { nodes, wires } = world;
  const possible = [
    ...(nodes.length >= 5 ? networkOfFive : []),
    ...(wires.cutsClients ? clients : []),
    ...(wires.dropsNothing === null ? linkFaults : []),
    ...sicknessFaults(world),
  ];
  return [
    ...process,
    ...clockFaults,
    ...network,
    ...possible,
    ...membership,
    ...backupFaults,
    ...descriptorFaults,
    ...diskFaults,
    ...recordFaults,
    ...replacedFaults,
    ...willFaults,
    ...troubleFaults(world),
  ];
}
