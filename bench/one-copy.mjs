// Compares a durable queue with one copy in a cluster with the same queue on a node without a cluster:
// `node bench/one-copy.mjs`, after `npm run build`. The loads are scenarios B and C, and their clients use the
// queue's node. Prints medians as a Markdown table on standard output, and progress on standard error.
import { WarrenNode } from './support/broker-node.mjs';
import { clusterKinds } from './support/clusters.mjs';
import { describeMachine, markdownTable, median, number } from './support/figures.mjs';
import { LoadGenerator } from './support/load.mjs';
import { exitWithUsage, readOptions } from './support/options.mjs';
import { Workshop } from './support/workshop.mjs';

const usage = `node bench/one-copy.mjs [options]
  --transient     transient messages without confirms, instead of persistent ones
  --rounds N      runs of the standalone node and of the cluster (5)
  --seconds S     measured seconds per run (4)`;

const options = readOptions(usage, {
  transient: { type: 'boolean', default: false },
  rounds: { type: 'string', default: '5' },
  seconds: { type: 'string', default: '4' },
});
const [rounds, seconds] = [options.rounds, options.seconds].map(Number);
if (![rounds, seconds].every((value) => Number.isInteger(value) && value >= 1)) exitWithUsage(usage);

const warmupSeconds = 2;
const stored = ['--size', 1024, '--ack-every', 50, '--prefetch', 500, '--durable'];
const kind = options.transient ? [] : ['--persistent', '--confirm', 200];
const scenario = [...stored, ...kind, '--warmup', warmupSeconds, '--duration', seconds];
const figures = [
  { name: 'delivered/s', field: 'consumed_per_s', isMoreBetter: true },
  { name: 'CPU us per message', field: 'broker_cpu_us_per_msg', isMoreBetter: false },
  ...(options.transient ? [] : [{ name: 'confirm p50 us', field: 'confirm_p50_us', isMoreBetter: false }]),
];

const workshop = new Workshop();
const load = new LoadGenerator(workshop, 'amqpbench');
const single = new WarrenNode(workshop);
const cluster = new clusterKinds.warren(workshop, 3);
const runs = { standalone: [], cluster: [] };
try {
  await single.start();
  await cluster.start();
  const nodes = Object.entries({ standalone: single, cluster: { port: cluster.ports[0], pid: cluster.pids[0] } });
  for (let round = 1; round <= rounds; round++) {
    for (const [name, node] of round % 2 === 1 ? nodes : nodes.toReversed()) {
      const run = await load.run(node, scenario, { withinMs: (seconds + 60) * 1000 });
      runs[name].push(run);
      process.stderr.write(`${name}, round ${round}: ${number(run.consumed_per_s)} delivered/s\n`);
    }
  }
} finally {
  await single.discard();
  await cluster.discard();
  workshop.close();
}

const rows = figures.map(({ name, field, isMoreBetter }) => {
  const [alone, member] = [runs.standalone, runs.cluster].map((all) => median(all.map((run) => run[field])));
  return [name, number(alone), number(member), `${number(isMoreBetter ? alone / member : member / alone)}x`];
});
console.log(`${describeMachine()}; ${rounds} rounds of ${seconds} s, medians.\n`);
console.log(markdownTable(['figure', 'standalone', 'cluster', 'cluster worse by'], rows));
