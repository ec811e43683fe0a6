// Measures many queues and bindings in a cluster: `node bench/topology.mjs`, after `npm run build`. Declares
// and binds through all nodes in turn, on many connections with several requests in flight. Then it kills a
// node of Warren and waits until it serves again. Also measures a cluster of RabbitMQ, if installed. Prints a
// Markdown table on standard output, and progress on standard error.
import { setTimeout as sleep } from 'node:timers/promises';
import { clusterKinds } from './support/clusters.mjs';
import { bindQueues, declareQueues } from './support/declarer.mjs';
import { describeMachine, markdownTable, number } from './support/figures.mjs';
import { readMemory } from './support/memory.mjs';
import * as option from './support/option-table.mjs';
import { killPid, Workshop } from './support/workshop.mjs';

const options = option.read('node bench/topology.mjs [options]', {
  queues: option.whole(10_000, 'durable queues'),
  bindings: option.whole(10, 'bindings of each queue to a topic exchange', 0),
  connections: option.whole(50, 'client connections'),
  policy: option.text('JSON', 'a policy for all queues, such as {"ha-mode":"all"}'),
  brokers: option.brokers(clusterKinds),
});

const nodeCount = 3;
const settleMs = 3000;
const prefix = 'many';
const count = options.queues;
const perQueue = options.bindings;
const connections = Math.min(count, options.connections);
const workshop = new Workshop();
const columns = [];
try {
  for (const name of options.brokers) columns.push([name, await measure(name)]);
} finally {
  workshop.close();
}

const rows = ['declares/s', 'bindings/s', 'memory of all nodes, MB', 'a node that was killed serves again after, s'];
console.log(`${new Date().toISOString().slice(0, 10)}, ${describeMachine()}; ${nodeCount} nodes, ${connections} connections, ${count} queues, \
${count * perQueue} bindings${options.policy === undefined ? '' : `, ${options.policy}`}.\n`);
console.log(
  markdownTable(
    ['figure', ...columns.map(([name]) => name)],
    rows.map((row, i) => [row, ...columns.map(([, figures]) => (figures[i] === null ? '-' : number(figures[i])))]),
  ),
);

async function measure(name) {
  const cluster = new clusterKinds[name](workshop, nodeCount);
  try {
    await cluster.start();
    if (options.policy !== undefined) await cluster.setPolicy('many', `^${prefix}`, options.policy);
    const declaring = await together(cluster, (port, part) =>
      declareQueues(port, { prefix, isDurable: true, ...part }),
    );
    say(`${name}: ${count} queues in ${number(declaring)} s`);
    const binding = await together(cluster, (port, part) => bindQueues(port, { prefix, perQueue, ...part }));
    say(`${name}: ${count * perQueue} bindings in ${number(binding)} s`);
    const memoryKib = cluster.pids.reduce((sum, pid) => sum + readMemory(pid).rssKib, 0);
    const restart = name === 'warren' ? await killOne(cluster) : null;
    return [count / declaring, (count * perQueue) / binding, memoryKib / 1024, restart];
  } finally {
    await cluster.discard();
  }
}

/** Divides the queues between the connections. @returns seconds until all are done */
async function together({ ports }, work) {
  const startedAtMs = performance.now();
  const firstOf = (i) => Math.floor((i * count) / connections);
  const parts = Array.from({ length: connections }, (_, i) => ({
    first: firstOf(i),
    count: firstOf(i + 1) - firstOf(i),
  }));
  await Promise.all(parts.map((part, i) => work(ports[i % ports.length], part)));
  return (performance.now() - startedAtMs) / 1000;
}

async function killOne(cluster) {
  const pid = cluster.pids[1];
  killPid(pid, 'SIGKILL');
  await sleep(settleMs); // meanwhile the other nodes elect leaders for its queues
  const startedAtMs = performance.now();
  await cluster.startAgain();
  if (cluster.pids.includes(pid)) throw new Error('the killed node did not restart');
  return (performance.now() - startedAtMs) / 1000;
}

function say(text) {
  process.stderr.write(`${text}\n`);
}
