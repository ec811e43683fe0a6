/**
 * Runs a deployment of three pods through a list of acts while clients publish and consume. After each act, all
 * members must run and all queues must serve. At the end, no confirmed message may be missing. Needs Linux and root.
 *
 * The arguments of the program are `[--keep] [--sample] [KEY...]`. Keys select acts, and `--keep` keeps the logs and
 * volumes of a run without failures.
 */
import { mkdtempSync, readdirSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { interruptible } from '../../chaos/interruption.ts';
import { Load, POLICIES } from '../../chaos/load.ts';
import { patiently } from '../../chaos/patiently.ts';
import { faultTimesIn } from '../../chaos/unplanned-faults.ts';
import { Machine, type Owner } from '../support/machine.ts';

export const SECRET = { cookie: 'of the rehearsal', username: 'admin', password: 'secret' } as const;
export const STATUS_MS = 30_000;

const CALM_MS = 4000;
const USAGE_EXIT_CODE = 64;

export interface Stage extends Owner {
  /** For volumes and logs. */
  readonly folder: string;
  readonly say: (text: string) => void;
}

/** Each change resolves when all pods are ready, or gone. */
export interface Deployment {
  /** The port of the Service for clients, on 127.0.0.1. */
  readonly port: number;
  /** The messages per second that each queue gets. */
  readonly perSecond: number;
  /** Number of times a container ended by itself or was killed because of its liveness probe. */
  readonly restarts: number;
  /** Starts three pods. */
  install(): Promise<void>;
  scale(replicas: number): Promise<void>;
  loseVolume(ordinal: number): Promise<void>;
  /** Runs warrenctl in the first pod and returns the output. @throws Error if it fails */
  control(...words: readonly string[]): Promise<string>;
  nodeNameOf(ordinal: number): string;
  /** Ends all pods. It is called before the clean-up functions run. */
  end(): Promise<void>;
}

export interface Act<D extends Deployment> {
  /** Acts that depend on each other have the same key. */
  readonly key: string;
  readonly name: string;
  /** Number of nodes that must be running members afterwards, if not 3. */
  readonly members?: number;
  /** True if `--sample` leaves it out, because it resembles another act. */
  readonly isRepetition?: boolean;
  run(deployment: D): Promise<unknown>;
}

export const COMMON_ACTS: readonly Act<Deployment>[] = [
  { key: 'volume', name: 'a volume is lost', run: (deployment) => deployment.loseVolume(1) },
  { key: 'scale', name: 'from 3 to 5', members: 5, run: (deployment) => deployment.scale(5) },
  { key: 'scale', name: 'from 5 to 3', run: (deployment) => deployment.scale(3) },
];

export function urlOf(port: number): string {
  return `amqp://${SECRET.username}:${SECRET.password}@127.0.0.1:${port}`;
}

/** Returns the acts that the arguments select. Ends the program if an argument is unknown, or if it can't run here. */
export function chosen<D extends Deployment>(acts: readonly Act<D>[]): readonly Act<D>[] {
  const keys = process.argv.slice(2).filter((word) => word !== '--keep' && word !== '--sample');
  const known = new Set(acts.map(({ key }) => key));
  const unknown = keys.find((key) => !known.has(key));
  if (unknown !== undefined) {
    console.error(`unknown argument ${unknown}, expected --keep, --sample or some of: ${[...known].join(' ')}`);
    process.exit(USAGE_EXIT_CODE);
  }
  const impossible = Machine.isImpossible();
  if (impossible !== false) {
    console.error(`nothing is rehearsed: ${impossible}`);
    process.exit(1);
  }
  const isSample = process.argv.includes('--sample');
  return acts.filter(({ key, isRepetition }) => (keys.length > 0 ? keys.includes(key) : !(isSample && isRepetition)));
}

/** Prints the result and ends the program. */
export async function rehearse<D extends Deployment>(
  prepare: (stage: Stage) => Promise<D>,
  acts: readonly Act<D>[],
): Promise<never> {
  const startedMs = performance.now();
  const cleanUps: (() => void)[] = [];
  const stage: Stage = {
    folder: mkdtempSync(join(tmpdir(), 'warren-life-')),
    say: (text) => console.log(`${((performance.now() - startedMs) / 1000).toFixed(1).padStart(6)} ${text}`),
    after: (cleanUp) => cleanUps.push(cleanUp),
  };
  const failures: string[] = [];
  let passed = 0;
  try {
    const deployment = await prepare(stage);
    try {
      failures.push(...(await interruptible(play(stage, deployment, acts, () => passed++))));
    } finally {
      await deployment.end();
    }
  } catch (error) {
    failures.push(error instanceof Error ? error.message : String(error));
  }
  for (const cleanUp of cleanUps.reverse()) cleanUp();
  if (failures.length === 0 && !process.argv.includes('--keep')) rmSync(stage.folder, { recursive: true, force: true });
  else stage.say(`logs and volumes are in ${stage.folder}`);
  for (const failure of failures) console.log(failure);
  console.log(`${passed} passed, ${failures.length} failed`);
  process.exit(failures.length === 0 ? 0 : 1); // interrupted operations would keep the process alive
}

/** Returns the flaws that the clients have seen. */
async function play<D extends Deployment>(
  { folder, say }: Stage,
  deployment: D,
  acts: readonly Act<D>[],
  onPassed: () => void,
): Promise<readonly string[]> {
  await deployment.install();
  await expectMembers(deployment, 3);
  for (const policy of POLICIES) await deployment.control('set_policy', ...policy);
  const load = new Load({ urls: [urlOf(deployment.port)], perSecond: deployment.perSecond, consumesLast: false });
  const logs = () => readdirSync(folder).filter((name) => name.endsWith('.log'));
  load.book.unplannedFaults = () => logs().flatMap((name) => faultTimesIn(readFileSync(join(folder, name), 'utf8')));
  await load.serving();
  say('three pods are ready');
  for (const { name, members = 3, run } of acts) {
    await delay(CALM_MS);
    const end = load.book.beginFault();
    load.book.takeLongestPauseMs();
    const actMs = performance.now();
    await run(deployment);
    await load.serving();
    await expectMembers(deployment, members);
    end();
    onPassed();
    const seconds = (ms: number): string => `${(ms / 1000).toFixed(1)} s`;
    say(`${name}: ${seconds(performance.now() - actMs)}, longest pause ${seconds(load.book.takeLongestPauseMs())}`);
  }
  await load.drain();
  for (const [what, count] of [...load.book.counts].sort()) console.log(`${String(count).padStart(9)}  ${what}`);
  say(`containers started again by themselves: ${deployment.restarts}`);
  return load.book.told;
}

async function expectMembers(deployment: Deployment, count: number): Promise<void> {
  const expected = Array.from({ length: count }, (_, ordinal) => deployment.nodeNameOf(ordinal)).join();
  await patiently(STATUS_MS, async () => {
    const status = JSON.parse(await deployment.control('cluster_status', '--formatter', 'json'));
    const found = [status.disk_nodes, status.running_nodes].map((names) => [...names].sort().join());
    if (found.some((names) => names !== expected) || status.alarms.length > 0) {
      throw new Error(`expected ${expected} to be members and to run, found ${found.join('; ')} ${status.alarms}`);
    }
  });
}
