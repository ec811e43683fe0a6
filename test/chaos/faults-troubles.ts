/**
 * Troubles: faults of at most five seconds in which no process ends. They may start a failover, but no step that cannot
 * be undone. `Residents` have the objects that such a step would destroy.
 */
import { rmSync, writeFileSync } from 'node:fs';
import { setTimeout as delay } from 'node:timers/promises';
import { Residents } from './residents.ts';
import { type Fault, numbers, pause, type World } from './world.ts';

const SHORTEST_MS = 300;
const LONGEST_MS = 5000;
/** A blackout of this length ends every link. */
const LINK_END_MS = 1500;
/** Time for which the residents work before and after a trouble. */
const AROUND_MS = 1000;
/** 1.5 and 20 Mbit/s. */
const SLOW_BYTES_PER_SECOND = [187_500, 2_500_000];
/** The usual time-out of a resolver whose first name server does not answer. */
const SLOW_DNS_MS = 5000;
/** Shorter than the longest standstill. */
const KEEP_ALIVE_SECONDS = 2;

const ALL_MAY_BE_HIT = 'all nodes may be cut off';

type Cause = (world: World) => Promise<string>;

async function withResidents(world: World, cause: Cause, keepAliveSeconds = 0): Promise<string> {
  const residents = new Residents(world);
  try {
    await residents.start(keepAliveSeconds);
    await delay(AROUND_MS);
    const what = await cause(world);
    await delay(AROUND_MS);
    await residents.check().catch((error: Error) => {
      throw new Error(`${what}: ${error.message}`);
    });
    return what;
  } finally {
    await residents.close();
  }
}

/** Restricts the links of one node or of all, for `shortestMs` or longer. */
async function restrict(
  world: World,
  shortestMs: number,
  how: (from: number, to: number) => Promise<void>,
): Promise<string> {
  const all = numbers(world);
  const hit = world.random.oneIn(3) ? all : [world.random.pick(all)];
  const pairs = all
    .flatMap((from) => all.map((to) => [from, to] as const))
    .filter(([from, to]) => from !== to && (hit.includes(from) || hit.includes(to)));
  await Promise.all(pairs.map(([from, to]) => how(from, to)));
  const sinceMs = performance.now();
  await pause(world, shortestMs, LONGEST_MS);
  await Promise.all(pairs.map(([from, to]) => world.wires.join(from, to)));
  return `node ${hit.join(', ')} for ${Math.round(performance.now() - sinceMs)} ms`;
}

const blackout = (world: World, shortestMs = SHORTEST_MS): Promise<string> =>
  restrict(world, shortestMs, (from, to) => world.wires.cut(from, to));

async function reset(world: World): Promise<string> {
  const node = world.random.pick(numbers(world));
  await world.wires.reset(node);
  return `node ${node}`;
}

/** The resolver of all nodes stays broken until the residents have their answers. */
async function withBrokenDns(world: World, how: 'fail' | number, cause: Cause): Promise<string> {
  for (const { dnsFile } of world.nodes) writeFileSync(dnsFile, String(how));
  try {
    return await withResidents(world, cause);
  } finally {
    for (const { dnsFile } of world.nodes) rmSync(dnsFile);
  }
}

async function standstill(world: World): Promise<string> {
  const node = world.random.pick(world.nodes);
  node.pause(true);
  await pause(world, 1500 * KEEP_ALIVE_SECONDS, LONGEST_MS);
  node.pause(false);
  return node.name;
}

function slowLinks(world: World): Promise<string> {
  const limits = { delayMs: 0, bytesPerSecond: world.random.pick(SLOW_BYTES_PER_SECOND) };
  return restrict(world, LINK_END_MS, (from, to) => world.wires.slow(from, to, limits));
}

export function troubleFaults({ wires }: World): readonly Fault[] {
  const resets: readonly Fault[] = [
    { name: 'trouble: reset', run: (world) => withResidents(world, reset) },
    { name: 'trouble: reset with slow DNS', run: (world) => withBrokenDns(world, SLOW_DNS_MS, reset) },
  ];
  return [
    { name: 'trouble: blackout', outage: ALL_MAY_BE_HIT, run: (world) => withResidents(world, blackout) },
    {
      name: 'trouble: blackout with failing DNS',
      outage: ALL_MAY_BE_HIT,
      run: (world) => withBrokenDns(world, 'fail', () => blackout(world, LINK_END_MS)),
    },
    {
      name: 'trouble: slow links',
      outage: 'the links cannot carry the load',
      run: (world) => withResidents(world, slowLinks),
    },
    { name: 'trouble: standstill', run: (world) => withResidents(world, standstill, KEEP_ALIVE_SECONDS) },
    ...(wires.dropsNothing === null ? resets : []),
  ];
}
