/**
 * Counts what one message costs on three simulated nodes, and fails if a count is more than 5 % above its budget.
 *
 *   node test/sim/costs/main.ts [--where] [--write]
 *
 * --where lists the functions that allocate most. --write makes the counts the new budgets: give the reason in the commit.
 *
 * The workloads are those of bench/everyday.mjs. Time is simulated and V8 runs predictably, so the machine and its load
 * change no count. The allocations depend on the major version of Node.js.
 */
import { spawnSync } from 'node:child_process';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { repositoryRoot } from '../../support/repository-root.ts';
import { Backlog, QUORUM } from '../support/sim-backlog.ts';
import { allocationsOf } from './allocations.ts';
import { FrontEnd } from './amqp-clients.ts';

interface Workload {
  readonly queueCount: number;
  /** Unconfirmed messages of each queue's publisher. */
  readonly window?: number;
  /** Without a window, one publisher sends this many messages a second. */
  readonly rate?: number;
  readonly prefetch: number;
  readonly ackEvery: number;
  /** As many are counted as warm up V8 before. */
  readonly messageCount: number;
}

const WORKLOADS: Readonly<Record<string, Workload>> = {
  W1: { queueCount: 30, window: 1, prefetch: 10, ackEvery: 1, messageCount: 10_000 },
  MQ: { queueCount: 1, window: 200, prefetch: 500, ackEvery: 50, messageCount: 20_000 },
  W3: { queueCount: 30, rate: 300, prefetch: 10, ackEvery: 1, messageCount: 3000 },
  W0: { queueCount: 30, rate: 1, prefetch: 10, ackEvery: 1, messageCount: 24 },
};
const TOLERANCE = 1.05;
const BUDGETS = join(repositoryRoot, 'test/sim/costs/budgets.json');

/** Returns a function that lets the workload run until so many more messages are delivered. */
async function begin(life: Backlog, { queueCount, window, rate, prefetch, ackEvery }: Workload) {
  const { world, nodes } = life;
  const names = Array.from({ length: queueCount }, (_, i) => `queue ${i}`);
  for (const [i, name] of names.entries()) await life.declare({ ...QUORUM, name }, nodes[i % 3]!);
  for (const node of nodes) {
    node.diskDelayMs = 2;
    world.brokerOf(node)!.broker!.meters.observer = null;
  }
  const frontEnds = nodes.map((node) => new FrontEnd(world, node));
  let deliveredCount = 0;
  // A third of the publishers and consumers is on the node of its leader.
  const frontEndOf = (i: number): FrontEnd => frontEnds[Math.floor(i / 3) % 3]!;
  for (const [i, name] of names.entries()) {
    frontEndOf(i + 3).consume(name, prefetch, ackEvery, () => deliveredCount++);
    if (window === undefined) continue;
    let sentCount = 0;
    const publish = frontEndOf(i).publisher((tag) => {
      for (; sentCount < tag + window; sentCount++) publish(name);
    });
  }
  if (rate !== undefined) {
    const publish = frontEndOf(0).publisher(() => {});
    const next = (count: number): void => {
      publish(names[count % queueCount]!);
      world.after(1000 / rate, () => next(count + 1));
    };
    world.after(100, () => next(0));
  }
  return async (count: number): Promise<number> => {
    const before = deliveredCount;
    await life.until(() => deliveredCount >= before + count);
    return deliveredCount - before;
  };
}

function totalsOf({ world, nodes }: Backlog): Record<string, number> {
  const totals = { commits: 0, keys: 0, frames: world.network.frameCount, timers: 0 };
  for (const node of nodes) {
    const { commits, keysChanged } = world.brokerOf(node)!.stores!.commits!;
    totals.commits += commits;
    totals.keys += keysChanged;
    totals.timers += node.timerCount;
  }
  return totals;
}

async function costsOf(workload: Workload): Promise<Record<string, number>> {
  const life = await Backlog.begin(QUORUM, 0);
  const deliver = await begin(life, workload);
  await deliver(workload.messageCount);
  const before = totalsOf(life);
  let count = 0;
  const allocations = await allocationsOf(async () => {
    count = await deliver(workload.messageCount);
  });
  const sites = [...allocations].sort(([, a], [, b]) => b - a);
  if (process.argv.includes('--where'))
    for (const [site, bytes] of sites.slice(0, 40)) console.log(`${(bytes / count).toFixed(0).padStart(8)} ${site}`);
  const totals = { ...totalsOf(life), bytes: sites.reduce((sum, [, bytes]) => sum + bytes, 0) };
  const perMessage = (name: string, total: number) => Number(((total - (before[name] ?? 0)) / count).toPrecision(4));
  return Object.fromEntries(Object.entries(totals).map(([name, total]) => [name, perMessage(name, total)]));
}

async function main(): Promise<number> {
  const budgets: Record<string, Record<string, number>> = JSON.parse(readFileSync(BUDGETS, 'utf8'));
  const counts = { ok: 0, FAILED: 0, skipped: 0 };
  for (const [key, workload] of Object.entries(WORKLOADS)) {
    const costs = await costsOf(workload);
    if (process.argv.includes('--write')) budgets[key] = { ...budgets[key], ...costs };
    for (const [name, cost] of Object.entries(costs)) {
      const budget = budgets[key]?.[name];
      const verdict = budget === undefined ? 'skipped' : cost <= budget * TOLERANCE ? 'ok' : 'FAILED';
      counts[verdict]++;
      console.log(`${verdict} ${key}: ${cost} ${name} for each message; the budget is ${budget ?? 'missing'}`);
    }
  }
  if (process.argv.includes('--write')) writeFileSync(BUDGETS, `${JSON.stringify(budgets, null, 2)}\n`);
  console.log(`${counts.skipped} skipped\n${counts.ok} passed, ${counts.FAILED} failed`);
  return counts.FAILED === 0 ? 0 : 1;
}

// This flag of V8 works only at the start of a process.
if (process.execArgv.includes('--predictable')) process.exitCode = await main();
else {
  const flags = ['--predictable', '--import', import.meta.resolve('../../../deploy/tooling/as-bundled.mjs')];
  const { status } = spawnSync(process.execPath, [...flags, ...process.argv.slice(1)], { stdio: 'inherit' });
  process.exitCode = status ?? 1;
}
