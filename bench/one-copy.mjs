// Compares a durable queue with one copy in a cluster with the same queue on a node without a cluster:
// `node bench/one-copy.mjs`, after `npm run build`. The loads are scenarios B and C, and their clients use the
// queue's node. Prints a Markdown table of medians. The exit code is 1 if a run failed.
import { scenarios, warmupSecondsOf } from './cluster/scenarios.mjs';
import { WarrenNode } from './support/broker-node.mjs';
import { clusterKinds } from './support/clusters.mjs';
import { brokerCpu } from './support/figures.mjs';
import { LoadGenerator } from './support/load.mjs';
import * as option from './support/option-table.mjs';
import { runSuite } from './support/suite.mjs';
import { Workshop } from './support/workshop.mjs';

const options = option.read('node bench/one-copy.mjs [options]', {
  transient: option.flag('transient messages without confirms, instead of persistent ones'),
  rounds: option.rounds(5, 'runs of the standalone node and of the cluster'),
  seconds: option.seconds(4),
});
const { name, load, figures } = options.transient ? scenarios.B : scenarios.C;
const words = [...load, '--durable', '--warmup', warmupSecondsOf(options.seconds), '--duration', options.seconds];

const workshop = new Workshop();
const generator = new LoadGenerator(workshop, 'amqpbench');
const [single, cluster] = [new WarrenNode(workshop), new clusterKinds.warren(workshop, 3)];
await single.start();
await cluster.start();
await runSuite({
  options,
  subjects: [
    { title: 'standalone', port: single.port, pid: single.pid },
    { title: 'cluster', port: cluster.ports[0], pid: cluster.pids[0] },
  ],
  scenarios: [{ title: name, figures: [...figures, brokerCpu] }],
  run: (node) => generator.run(node, words, { withinMs: (options.seconds + 60) * 1000 }),
});
workshop.close();
