// Measures how long a node needs to fetch the messages that it has missed, while a client publishes to the same queue
// at full speed. In: a Workshop and the missed bytes. Out: the time, and the share of its rate that the client keeps.
import { setTimeout as sleep } from 'node:timers/promises';
import { clusterKinds } from '../support/clusters.mjs';
import { backlogQueue, LoadGenerator } from '../support/load.mjs';
import { killPid } from '../support/workshop.mjs';

const [leader, away] = [0, 2];
const size = 1024;
const withinMs = 600_000;
const publishing = [
  ...['--size', size, '--durable', '--persistent', '--confirm', 200, '--consumers', 0],
  ...['--keep', '--no-purge', '--no-check', '--queue-prefix', 'bench.backlog'],
];

/** `clientShare` compares with the rate before the node was killed, when three replicas were in sync. */
export async function measureCatchUp(workshop, { bytes }) {
  const load = new LoadGenerator(workshop, 'amqpbench');
  const cluster = new clusterKinds.warren(workshop, 3);
  try {
    await cluster.start();
    await cluster.setPolicy('backlog', '^bench', '{"ha-mode":"all"}');
    const node = { port: cluster.ports[leader], pid: cluster.pids[leader] };
    const before = await load.run(node, [...publishing, '--warmup', 5, '--duration', 3], { withinMs });
    killPid(cluster.pids[away], 'SIGKILL');
    await load.fill(node, { count: Math.ceil(bytes / size), size, quietMs: 0, withinMs });
    // The start of the node counts, because it begins to fetch before the cluster reports that it is ready.
    const sinceMs = performance.now();
    const client = load.startEndless(node, [...publishing, '--warmup', 0]);
    await cluster.startAgain();
    while (!(await isInSync(cluster))) {
      if (performance.now() - sinceMs > withinMs) throw new Error(`the node is not in sync after ${withinMs} ms`);
      await sleep(250);
    }
    const seconds = (performance.now() - sinceMs) / 1000;
    const meanwhile = await client.stop();
    return { seconds, clientShare: meanwhile.confirmed_per_s / before.confirmed_per_s };
  } finally {
    await cluster.discard();
  }
}

async function isInSync(cluster) {
  const text = await cluster.control(leader, 'list_queues', 'name', 'pid', 'synchronised_slave_pids');
  const row = text.split('\n').find((line) => line.startsWith(`${backlogQueue}\t`)) ?? '';
  return cluster.nodes.every(({ nodeName }) => row.includes(nodeName));
}
