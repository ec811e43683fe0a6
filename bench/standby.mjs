// Measures a standby site with two clusters of three nodes: `node bench/standby.mjs --only LIST`, after `npm run build`.
// All queues are quorum queues. The script adds no delay: route the two addresses of --hosts through a slow link.
import { readdirSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { connect } from 'amqplib';
import { planSites } from '../test/plugins/standby/sites.ts';
import { workload, workloads } from './cluster/workloads.mjs';
import { describeMachine, number } from './support/figures.mjs';
import { LoadGenerator } from './support/load.mjs';
import { cpuSecondsOf, readMemory } from './support/memory.mjs';
import * as option from './support/option-table.mjs';
import { Workshop } from './support/workshop.mjs';

const options = option.read('node bench/standby.mjs [options]', {
  only: option.text('LIST', 'scenarios, with commas: queues, lag, W1, away, alone, takeover', 'lag,W1'),
  hosts: option.text('A,B', 'the addresses at which the first site and the standby listen', '127.0.0.1,127.0.0.1'),
  seconds: option.seconds(10),
  queues: option.whole(10_000, 'queues of the scenario queues, which gets 10 MB/s'),
  size: option.whole(10_000, 'bytes of a body in the scenarios queues, away, alone and takeover'),
  megabytes: option.whole(1000, 'backlog of the scenario takeover'),
});

const withinMs = 3_600_000;
/** Messages that no client consumes expire instead, so each of them crosses the link, and so does its removal. */
const ttlMs = 2000;
const workshop = new Workshop();
const generator = new LoadGenerator(workshop);
const cleanUps = [];
const [east, west] = await planSites({ after: (cleanUp) => cleanUps.push(cleanUp) }, [3, 3], options.hosts.split(','));
const sum = (values) => values.reduce((a, b) => a + b, 0);
const cpuOf = (site) => sum(site.processes.filter((it) => it.isRunning).map(({ pid }) => cpuSecondsOf(pid)));
const entry = () => ({ port: east.nodes.map(({ ports }) => ports.amqp).join(','), pid: east.node.pid });

async function lagSeconds() {
  const url = `http://127.0.0.1:${west.node.ports.management}/api/operations/standby_status`;
  return (await (await fetch(url, { headers: { authorization: `Basic ${btoa('guest:guest')}` } })).json()).lag_seconds;
}

async function declare(prefix, count, table = {}) {
  const queues = Array.from({ length: count }, (_, i) => {
    return { vhost: '/', name: prefix + i, durable: true, arguments: { 'x-queue-type': 'quorum', ...table } };
  });
  const file = join(east.folder, 'definitions.json');
  writeFileSync(file, JSON.stringify({ queues }));
  await east.control('import_definitions', file);
  // The replicas of new queues join in the background.
  for (let before = 0; cpuOf(east) - before > 0.25; await sleep(500)) before = cpuOf(east);
}

async function measure(title, load, isFollowed, sampleMs = 100) {
  if (isFollowed) await follow();
  else await west.kill();
  const [startMs, cpu, lags] = [performance.now(), [east, west].map(cpuOf), []];
  let isRunning = true;
  const words = [...load, '--no-declare', '--no-purge', '--warmup', 2, '--duration', options.seconds];
  const running = generator.run(entry(), words, { withinMs }).finally(() => (isRunning = false));
  for (; isFollowed && isRunning; await Promise.race([sleep(sampleMs), running])) lags.push(await lagSeconds());
  const { published_per_s: rate } = await running;
  const cores = [east, west].map((site, i) => number(((cpuOf(site) - cpu[i]) * 1000) / (performance.now() - startMs)));
  const at = (share) => lags.toSorted((a, b) => a - b)[Math.ceil(share * lags.length) - 1];
  const standby = isFollowed
    ? `, standby ${cores[1]} cores, lag p50 ${at(0.5)} s, p99 ${at(0.99)} s, max ${at(1)} s`
    : '';
  console.log(
    `${title}, ${isFollowed ? 'with' : 'without'}: ${number(rate)}/s, first site ${cores[0]} cores${standby}`,
  );
}

async function follow() {
  await west.start();
  await west.control('standby', 'follow');
  await west.caughtUp();
}

/** Waits for a complete round that begins after the call. A large backlog takes longer than `caughtUp` waits. */
async function secondsUntilRound() {
  const sinceMs = Date.now();
  while (!(Date.parse((await west.status()).copy?.round_time) > sinceMs)) await sleep(200);
  return number((Date.now() - sinceMs) / 1000);
}

/** Prints the most memory of each node of the first site during that time, and the largest size of all their files. */
async function printPeaks(title, seconds) {
  let [memory, bytes] = [[0, 0, 0], 0];
  for (const untilMs = performance.now() + seconds * 1000; performance.now() < untilMs; await sleep(250)) {
    memory = east.processes.map(({ pid }, i) => Math.max(memory[i], readMemory(pid).anonKib / 1024));
    const paths = readdirSync(east.folder, { recursive: true }).map((name) => join(east.folder, name));
    bytes = Math.max(bytes, sum(paths.map((path) => statSync(path, { throwIfNoEntry: false })?.size ?? 0)));
  }
  console.log(`${title}: memory ${memory.map((it) => number(it)).join(', ')} MiB, files ${number(bytes / 1e6)} MB`);
}

async function expiring(title, prefix, queues, size, perSecond, runs) {
  await declare(prefix, queues, { 'x-message-ttl': ttlMs });
  const { load } = workload('', [], [queues, 10, 0], { size, confirm: 200, rate: perSecond / 10, body: 'random' });
  const words = [...load, '--queue-prefix', prefix, '--no-check', '--drain-timeout', 0];
  for (const isFollowed of runs) await measure(title, words, isFollowed);
}

/**
 * Prints the size of the first site under load, while its standby hangs without closing the connection. The memory of a
 * new node also grows without a standby, so compare two runs.
 */
async function growth(hasStandby) {
  await declare('away', 30, { 'x-message-ttl': ttlMs });
  const { load } = workload('', [], [30, 10, 0], { size: options.size, confirm: 200, rate: 100, body: 'random' });
  const words = ['--queue-prefix', 'away', '--no-declare', '--no-check', '--drain-timeout', 0, '--warmup', 0];
  await west.kill();
  const running = generator.startEndless(entry(), [...load, ...words]);
  for (let step = 0; step < 2; step++) await printPeaks('warm-up', options.seconds / 6);
  if (hasStandby) await follow();
  await printPeaks(hasStandby ? 'followed' : 'alone', options.seconds / 12);
  if (hasStandby) for (const process of west.processes) process.signal('SIGSTOP');
  for (let step = 0; step < 6; step++) await printPeaks(hasStandby ? 'away' : 'alone', options.seconds / 6);
  console.log(`clients published ${number((await running.stop()).published_per_s)}/s`);
  await west.kill();
}

const scenarios = {
  queues: () =>
    expiring(`${options.queues} queues`, 'many', options.queues, options.size, 1e7 / options.size, [false, true]),
  lag: () => expiring('2,000 messages a second', 'lag', 30, 1024, 2000, [true]),
  async W1() {
    await declare('w', 30);
    const load = [...workloads.W1.load, '--queue-prefix', 'w'];
    await measure('warm-up', load, false);
    // The questions for the lag would take processor time from the first site.
    for (const isFollowed of [false, true, true, false]) await measure('W1', load, isFollowed, 2000);
  },
  away: () => growth(true),
  alone: () => growth(false),
  async takeover() {
    await declare('bench.backlog', 1);
    await follow();
    const count = Math.ceil((options.megabytes * 1e6) / options.size);
    const what = ['--size', options.size, '--body', 'random', '--persistent', '--confirm', 1000, '--preload', count];
    const where = ['--queue-prefix', 'bench.backlog', '--no-declare', '--no-drain'];
    await generator.run(entry(), [...what, ...where], { withinMs });
    console.log(`the copy was complete ${await secondsUntilRound()} s after the last publish`);
    await west.processes[0].kill();
    await west.start();
    console.log(`after a restart of the standby, the comparison took ${await secondsUntilRound()} s`);
    await east.kill();
    const startMs = performance.now();
    await west.control('standby', 'take_over');
    const client = await connect(`amqp://127.0.0.1:${west.nodes[2].ports.amqp}`);
    const { messageCount } = await (await client.createChannel()).checkQueue('bench.backlog0');
    console.log(`takeover of ${messageCount} of ${count} messages: ${number((performance.now() - startMs) / 1000)} s`);
    await client.close();
  },
};

try {
  console.log(describeMachine());
  await east.start();
  for (const name of options.only.split(',')) await scenarios[name]();
} finally {
  for (const cleanUp of cleanUps) await cleanUp();
  workshop.close();
}
