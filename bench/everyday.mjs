// Measures workloads that are shaped like those of applications, on a cluster: `node bench/everyday.mjs`, after
// `npm run build`. Clients and the leaders of the queues are spread over the nodes. The brokers take turns, and the table
// has medians. With --counts, it prints what a message causes in Warren instead. The more messages share a batch, the less that is.
// With --rest, it prints the memory that new nodes keep after one run.
import { readdirSync, readFileSync, statSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { workloads } from './cluster/workloads.mjs';
import { root, WarrenNode } from './support/broker-node.mjs';
import { clusterKinds } from './support/clusters.mjs';
import { markdownTable, number } from './support/figures.mjs';
import { LoadGenerator } from './support/load.mjs';
import { readMemory, writtenBytesOf } from './support/memory.mjs';
import * as option from './support/option-table.mjs';
import { printReport, runSuite } from './support/suite.mjs';
import { Workshop } from './support/workshop.mjs';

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

const options = option.read('node bench/everyday.mjs [options]', {
  only: option.someOf(Object.keys(workloads), 'workloads'),
  brokers: option.brokers(clusterKinds),
  rounds: option.rounds(3, 'runs of each broker per workload'),
  seconds: option.seconds(3),
  warmup: option.warmup(12, 'unmeasured seconds before the first run of a workload, in which V8 compiles'),
  against: option.text('CHECKOUT', 'compares with another built version of Warren instead of RabbitMQ'),
  nodes: option.whole(3, 'nodes of each cluster'),
  mirrored: option.flag('uses classic queues with ha-mode all instead of quorum queues; needs RabbitMQ 3'),
  counts: option.flag('counts commits, keys, frames and allocated bytes per message'),
  rest: option.whole(undefined, 'prints the private memory of new nodes this many seconds after one run'),
});
const { only: keys, rounds, seconds, warmup: firstWarmup, against } = options;
const queueArguments = options.mirrored
  ? 'x-queue-master-locator=min-masters'
  : 'x-queue-type=quorum,x-queue-leader-locator=balanced';

const workshop = new Workshop();
const load = new LoadGenerator(workshop, 'amqpbench');
// Erlang's busy waiting would count as processor time.
const variables = { RABBITMQ_SERVER_ADDITIONAL_ERL_ARGS: '+sbwt none +sbwtdcpu none +sbwtdio none' };
const brokers = options.brokers.map((kind) => (kind === 'rabbitmq' ? { kind, variables } : { kind }));
const subjects = against === undefined ? brokers : [{}, { checkout: against, title: against }];
await (options.counts ? count() : options.rest ? rest() : compare());

async function start({ kind = 'warren', checkout = root, ...fields }) {
  WarrenNode.checkout = resolve(checkout);
  const cluster = Object.assign(new clusterKinds[kind](workshop, options.nodes), fields);
  await cluster.start();
  if (options.mirrored) await cluster.setPolicy('all', '', '{"ha-mode":"all"}');
  return cluster;
}

/** @param isLast deletes the queues afterwards */
async function run({ ports, pids, folder }, key, isLast, warmup) {
  const consumerPorts = [...ports.slice(1), ports[0]].join(',');
  const words = ['--con-port', consumerPorts, '--queue-prefix', key, '--duration', seconds, '--warmup', warmup];
  const written = () => pids.reduce((sum, pid) => sum + writtenBytesOf(pid), 0);
  const before = written();
  const node = { port: ports.join(','), pid: pids.join(',') };
  const runOf = (...all) => load.run(node, [...all.flat(), '--queue-args', queueArguments], { withinMs });
  const { load: own, neighbour } = workloads[key];
  if (own.includes('--preload')) {
    const fill = await runOf(words, own, '--no-drain');
    const diskBytes = diskBytesOf(folder);
    const drain = await runOf(words, own, '--preload', 0, '--drain', fill.confirmed, options.rest ? ['--keep'] : []);
    if (drain.drained !== fill.preloaded)
      throw new Error(`${drain.drained} of ${fill.preloaded} messages were consumed`);
    return { ...fill, ...drain, diskBytes, writtenBytes: written() - before };
  }
  const [figures, beside] = await Promise.all([
    runOf(words, own, isLast ? [] : ['--keep']),
    neighbour && runOf(neighbour, '--queue-prefix', `${key}n`, '--duration', warmup + seconds + 1, '--warmup', 0),
  ]);
  return { ...figures, beside, seconds };
}

/** Returns the allocated bytes of the files of all nodes. The broker may delete files meanwhile. */
function diskBytesOf(path) {
  const status = statSync(path, { throwIfNoEntry: false });
  if (!status?.isDirectory()) return 512 * (status?.blocks ?? 0);
  return readdirSync(path).reduce((sum, name) => sum + diskBytesOf(join(path, name)), 0);
}

function compare() {
  return runSuite({
    options,
    subjects,
    scenarios: keys.map((key) => ({ key, ...workloads[key] })),
    start,
    run: (cluster, { key }, round) => run(cluster, key, round === rounds, round === 1 ? firstWarmup : warmupSeconds),
  });
}

/** The queues stay declared. A cluster rests while the next ones work. */
async function rest() {
  const rows = [];
  for (const key of keys) {
    for (const subject of subjects) {
      const cluster = await start(subject);
      const largest = () => `${number(Math.max(...cluster.pids.map((pid) => readMemory(pid).anonKib)) / 1024)} MB`;
      const row = [`**${key}** ${cluster.title}`, largest()];
      await run(cluster, key, false, firstWarmup);
      row.push(largest());
      rows.push(
        sleep(options.rest * 1000)
          .then(() => [...row, largest()])
          .finally(() => cluster.discard()),
      );
    }
  }
  const columns = ['private memory of the largest node', 'at the start', 'after the load', `${options.rest} s later`];
  printReport([], markdownTable(columns, await Promise.all(rows)));
}

async function count() {
  const folder = workshop.makeFolder('allocations');
  const probe = { NODE_OPTIONS: `--import=${join(root, 'bench/support/allocation-probe.mjs')}`, ALLOCATIONS: folder };
  const cluster = await start({ variables: probe });
  const totals = async () => {
    await sleep(500); // for the last settles, and the next report of the probe
    const sums = await cluster.sumsOf(Object.values(counters));
    const allocated = readdirSync(folder).map((name) => Number(readFileSync(join(folder, name), 'latin1')));
    return [...sums, allocated.reduce((sum, bytes) => sum + bytes, 0)];
  };
  const rows = [];
  for (const key of keys.filter((it) => workloads[it].isSteady)) {
    await run(cluster, key, false, firstWarmup);
    const before = await totals();
    const { consumed } = await run(cluster, key, false, 0);
    rows.push([key, ...(await totals()).map((total, index) => number((total - before[index]) / consumed))]);
  }
  await cluster.discard();
  const columns = [`per message, on ${options.nodes} nodes`, ...Object.keys(counters), 'bytes allocated in the heap'];
  printReport([], markdownTable(columns, rows));
}
