// Measures workloads that are shaped like those of applications, on three nodes: `node bench/everyday.mjs`, after
// `npm run build`. Clients and the leaders of the queues are spread over the nodes. The brokers take turns, and the table
// has medians. With --counts, it prints what a message causes in Warren instead. The more messages share a batch, the less that is.
import { readdirSync, readFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { workloads } from './cluster/workloads.mjs';
import { root, WarrenNode } from './support/broker-node.mjs';
import { clusterKinds } from './support/clusters.mjs';
import { describeMachine, markdownTable, median, number } from './support/figures.mjs';
import { LoadGenerator } from './support/load.mjs';
import { exitWithUsage, readOptions } from './support/options.mjs';
import { Workshop } from './support/workshop.mjs';

const usage = `node bench/everyday.mjs [options]
  --only W1,WB        only these workloads (${Object.keys(workloads).join(',')})
  --rounds N          runs of each broker per workload (3)
  --seconds S         measured seconds per run (3)
  --warmup S          unmeasured seconds before the first run of a workload, in which V8 compiles (12)
  --against CHECKOUT  compares with another built version of Warren instead of RabbitMQ
  --counts            counts commits, keys, frames and allocated bytes per message`;

/** The counters of the nodes, by their column. */
const counters = {
  commits: 'rabbitmq_io_write_ops_total',
  'synced commits': 'rabbitmq_io_sync_ops_total',
  keys: 'warren_commit_keys_total',
  frames: 'warren_cluster_sent_frames_total',
  'writes to nodes': 'warren_cluster_writes_total',
};
const warmupSeconds = 2;
const withinMs = 240_000;

const options = readOptions(usage, {
  only: { type: 'string', default: Object.keys(workloads).join(',') },
  rounds: { type: 'string', default: '3' },
  seconds: { type: 'string', default: '3' },
  warmup: { type: 'string', default: '12' },
  against: { type: 'string' },
  counts: { type: 'boolean', default: false },
});
const keys = options.only.split(',');
const [rounds, seconds, firstWarmup] = [options.rounds, options.seconds, options.warmup].map(Number);
if (!keys.every((key) => key in workloads) || !(rounds >= 1 && seconds > 0 && firstWarmup >= 0)) exitWithUsage(usage);

const workshop = new Workshop();
const load = new LoadGenerator(workshop, 'amqpbench');
const clusters = [];
try {
  console.log(`${describeMachine()}\n\n${options.counts ? await count() : await compare()}`);
} finally {
  for (const cluster of clusters) await cluster.discard();
  workshop.close();
}

async function start(kind, variables = {}, checkout = root) {
  WarrenNode.checkout = checkout;
  const missing = clusterKinds[kind].missing();
  if (missing !== null) throw new Error(missing);
  const cluster = Object.assign(new clusterKinds[kind](workshop, 3), { variables });
  clusters.push(cluster);
  await cluster.start();
  return cluster;
}

/** @param isLast deletes the queues afterwards */
async function run({ ports, pids }, key, isLast, warmup) {
  const consumerPorts = [...ports.slice(1), ports[0]].join(',');
  const words = ['--con-port', consumerPorts, '--queue-prefix', key, '--duration', seconds, '--warmup', warmup];
  const written = () => pids.reduce((sum, pid) => sum + writtenBytesOf(pid), 0);
  const before = written();
  const node = { port: ports.join(','), pid: pids.join(',') };
  const figures = await load.run(node, [...words, ...workloads[key].load, ...(isLast ? [] : ['--keep'])], { withinMs });
  return { ...figures, writtenBytes: written() - before, seconds };
}

function writtenBytesOf(pid) {
  return Number(/^write_bytes: (\d+)/m.exec(readFileSync(`/proc/${pid}/io`, 'latin1'))[1]);
}

async function compare() {
  await start('warren');
  // Erlang's busy waiting would count as processor time.
  const calm = { RABBITMQ_SERVER_ADDITIONAL_ERL_ARGS: '+sbwt none +sbwtdcpu none +sbwtdio none' };
  await (options.against === undefined ? start('rabbitmq', calm) : start('warren', {}, resolve(options.against)));
  const rows = [];
  for (const key of keys) {
    const runs = new Map(clusters.map((cluster) => [cluster, []]));
    for (let round = 1; round <= rounds; round++) {
      for (const cluster of round % 2 === 1 ? clusters : clusters.toReversed()) {
        runs.get(cluster).push(await run(cluster, key, round === rounds, round === 1 ? firstWarmup : warmupSeconds));
      }
    }
    for (const [index, { name, unit, isCost, read }] of workloads[key].figures.entries()) {
      const [own, other] = [...runs.values()].map((all) => median(all.map(read)));
      const title = `**${key}** ${index === 0 ? `${workloads[key].name}: ` : ''}${name}`;
      rows.push([
        title,
        ...[own, other].map((it) => number(it) + unit),
        `${number(isCost ? other / own : own / other)}x`,
      ]);
      console.error(rows.at(-1).join(' | '));
    }
  }
  return markdownTable(['workload', 'Warren', options.against ?? 'RabbitMQ', 'better by'], rows);
}

async function count() {
  const folder = workshop.makeFolder('allocations');
  const probe = { NODE_OPTIONS: `--import=${join(root, 'bench/support/allocation-probe.mjs')}`, ALLOCATIONS: folder };
  const cluster = await start('warren', probe);
  const totals = async () => {
    await sleep(500); // for the last settles, and the next report of the probe
    const urls = cluster.nodes.map(({ ports }) => `http://127.0.0.1:${ports.prometheus}/metrics`);
    const lines = (await Promise.all(urls.map(async (url) => (await fetch(url)).text()))).join('\n').split('\n');
    const sumOf = (name) => {
      const samples = lines.filter((line) => line.split(/[{ ]/)[0] === name);
      if (samples.length === 0) throw new Error(`the nodes have no metric ${name}`);
      return samples.reduce((sum, line) => sum + Number(line.split(' ').at(-1)), 0);
    };
    const allocated = readdirSync(folder).map((name) => Number(readFileSync(join(folder, name), 'latin1')));
    return [...Object.values(counters).map(sumOf), allocated.reduce((sum, bytes) => sum + bytes, 0)];
  };
  const rows = [];
  for (const key of keys.filter((it) => workloads[it].isSteady)) {
    await run(cluster, key, false, firstWarmup);
    const before = await totals();
    const { consumed } = await run(cluster, key, false, 0);
    rows.push([key, ...(await totals()).map((total, index) => number((total - before[index]) / consumed))]);
  }
  return markdownTable(['per message, on three nodes', ...Object.keys(counters), 'bytes allocated in the heap'], rows);
}
