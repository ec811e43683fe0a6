/**
 * Runs the StatefulSet of `deploy/kubernetes` through restarts, scaling and failures, without Kubernetes:
 * `node dist/test/deploy/life/main.js [--keep] [--sample]`. The programs, their probes and the way they are stopped come
 * from the manifests. Meanwhile, clients publish and consume. At the end, no confirmed message may be
 * missing. Needs Linux and root.
 */
import { mkdtempSync, readdirSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { interruptible } from '../../chaos/interruption.ts';
import { Load, POLICIES } from '../../chaos/load.ts';
import { patiently } from '../../chaos/patiently.ts';
import { faultTimesIn } from '../../chaos/unplanned-faults.ts';
import { Machine } from '../support/machine.ts';
import { StatefulSetLife } from './stateful-set.ts';

const PER_SECOND = 50;
const CALM_MS = 4000;
const STATUS_MS = 30_000;

interface Act {
  readonly name: string;
  /** Number of nodes that must be running members afterwards. */
  readonly members: number;
  /** True if `--sample` leaves it out, because it resembles another act. */
  readonly isRepetition?: boolean;
  run(life: StatefulSetLife): Promise<unknown>;
}

const acts: readonly Act[] = [
  { name: 'rolling restart', members: 3, run: (life) => life.rolloutRestart() },
  { name: 'all pods are deleted at once', members: 3, isRepetition: true, run: (life) => life.deleteAll() },
  { name: 'all machines lose their power', members: 3, run: (life) => life.loseAllPower() },
  {
    name: 'a volume is lost',
    members: 3,
    run: async (life) => {
      await life.loseVolume(1);
      await patiently(STATUS_MS, () => life.control(0, 'forget_cluster_node', life.nodeNameOf(1)));
      await life.ready();
    },
  },
  { name: 'from 3 to 5', members: 5, run: (life) => life.scale(5) },
  { name: 'from 5 to 3', members: 3, run: (life) => life.scale(3) },
  {
    name: 'to none and back',
    members: 3,
    isRepetition: true,
    run: async (life) => {
      await life.scale(0);
      await life.scale(3);
    },
  },
];

const startedMs = performance.now();
const say = (text: string): void =>
  console.log(`${((performance.now() - startedMs) / 1000).toFixed(1).padStart(6)} ${text}`);
const cleanUps: (() => void)[] = [];
const failures: string[] = [];
const impossible = Machine.isImpossible();
let passed = 0;
if (impossible !== false) console.log(`not rehearsed: ${impossible}`);
else {
  const folder = mkdtempSync(join(tmpdir(), 'warren-life-'));
  try {
    await rehearse(folder);
  } catch (error) {
    failures.push(error instanceof Error ? error.message : String(error));
  }
  for (const cleanUp of cleanUps.reverse()) cleanUp();
  if (failures.length === 0 && !process.argv.includes('--keep')) rmSync(folder, { recursive: true, force: true });
  else say(`logs and volumes are in ${folder}`);
}
for (const failure of failures) console.log(failure);
console.log(`${passed} passed, ${failures.length} failed`);
process.exit(failures.length === 0 ? 0 : 1); // interrupted operations would keep the process alive

async function rehearse(folder: string): Promise<void> {
  const life = await StatefulSetLife.prepare({ after: (cleanUp) => cleanUps.push(cleanUp) }, folder, say);
  say('the image is built');
  try {
    await interruptible(play(life, folder));
  } finally {
    await life.end();
  }
}

async function play(life: StatefulSetLife, folder: string): Promise<void> {
  await life.scale(3);
  await expectMembers(life, 3);
  for (const policy of POLICIES) await life.control(0, 'set_policy', ...policy);
  const load = new Load({ urls: [life.url], perSecond: PER_SECOND, consumesLast: false });
  const logs = () => readdirSync(folder).filter((name) => name.endsWith('.log'));
  load.book.unplannedFaults = () => logs().flatMap((name) => faultTimesIn(readFileSync(join(folder, name), 'utf8')));
  await load.serving();
  say('three pods are ready');
  for (const { name, members, isRepetition, run } of acts) {
    if (isRepetition && process.argv.includes('--sample')) continue;
    await delay(CALM_MS);
    const end = load.book.beginFault();
    load.book.takeLongestPauseMs();
    const actMs = performance.now();
    await run(life);
    await load.serving();
    await expectMembers(life, members);
    end();
    passed++;
    const seconds = (ms: number): string => `${(ms / 1000).toFixed(1)} s`;
    say(`${name}: ${seconds(performance.now() - actMs)}, longest pause ${seconds(load.book.takeLongestPauseMs())}`);
  }
  await load.drain();
  for (const [what, count] of [...load.book.counts].sort()) console.log(`${String(count).padStart(9)}  ${what}`);
  failures.push(...load.book.told);
  say(`containers started again by themselves: ${life.restarts}`);
}

async function expectMembers(life: StatefulSetLife, count: number): Promise<void> {
  const expected = Array.from({ length: count }, (_, ordinal) => life.nodeNameOf(ordinal)).join();
  await patiently(STATUS_MS, async () => {
    const status = JSON.parse(await life.control(0, 'cluster_status', '--formatter', 'json'));
    const found = [status.disk_nodes, status.running_nodes].map((names) => [...names].sort().join());
    if (found.some((names) => names !== expected) || status.alarms.length > 0) {
      throw new Error(`expected ${expected} to be members and to run, found ${found.join('; ')} ${status.alarms}`);
    }
  });
}
