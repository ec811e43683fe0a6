// Measures streams: publishing with confirms in batches of 100, with 10,000 unconfirmed, and then replays. Warren and the
// first RabbitMQ on the path get the load alternately. Only Warren syncs before it confirms. Prints Markdown tables of
// medians. The exit code is 1 if a run failed.
//
// The generator limits the rate if its processor use is near 100 %.
import { runLoad } from './streams/load.mjs';
import { brokerKinds } from './support/broker-node.mjs';
import { clusterKinds } from './support/clusters.mjs';
import { generatorCpu, less, more } from './support/figures.mjs';
import * as option from './support/option-table.mjs';
import { findFreePort } from './support/serving.mjs';
import { runSuite } from './support/suite.mjs';
import { Workshop } from './support/workshop.mjs';

const scenarios = {
  small: { title: 'stream protocol, 100 B', size: 100, start: startNode },
  large: { title: 'stream protocol, 1 KiB', size: 1024, start: startNode },
  amqp: { title: 'AMQP 0-9-1, 100 B', size: 100, start: startNode, isAmqp: true },
  'replicas-small': { title: 'three replicas, 100 B', size: 100, start: startCluster },
  'replicas-large': { title: 'three replicas, 1 KiB', size: 1024, start: startCluster },
};
const figures = ['publish', 'replay'].flatMap((phase) => [
  more(phase, '/s', (run) => run[phase].rate),
  less(`${phase}, CPU per message`, 'us', (run) => run[phase].cpuUs),
  { ...generatorCpu((run) => run[phase].busyShare), name: `${phase}, generator CPU` },
]);
const plugins = ['rabbitmq_stream'];
const listenerOn = (port) => [`stream.listeners.tcp.default=127.0.0.1:${port}`];

const options = option.read('node bench/streams.mjs [options]', {
  only: option.someOf(Object.keys(scenarios)),
  brokers: option.brokers(brokerKinds),
  rounds: option.rounds(3),
  warmup: option.warmup(1, 'seconds of publishing before each measurement'),
  seconds: option.seconds(2, 'measured seconds of publishing, and at least as many of replays'),
});
const times = { warmupMs: options.warmup * 1000, measuredMs: options.seconds * 1000 };
const runCount = options.only.length * options.brokers.length * options.rounds;
console.error(`${runCount} runs of at least ${options.warmup + 2 * options.seconds} s each`);

const workshop = new Workshop();
for (const start of [startNode, startCluster]) {
  const chosen = options.only.map((key) => scenarios[key]).filter((scenario) => scenario.start === start);
  await runSuite({ options, scenarios: chosen, figures, start, run: (broker, each) => runLoad(broker, each, times) });
}

async function startNode(name) {
  const node = Object.assign(new brokerKinds[name](workshop), { plugins });
  const streamPort = await node.startWithPort(listenerOn);
  return Object.assign(node, { streamPort, pids: [node.pid] });
}

/** Clients use the first node. Both brokers make it the leader of the streams that they create there. */
async function startCluster(name) {
  const cluster = new clusterKinds[name](workshop, 3);
  const ports = [await findFreePort(), await findFreePort(), await findFreePort()];
  if (name === 'rabbitmq') Object.assign(cluster, { plugins, settingsByNode: ports.map(listenerOn) });
  await cluster.start();
  // A new cluster of Warren serves clients a moment before it enables its features.
  while (name === 'warren' && (await cluster.control(0, 'list_feature_flags', 'state')).includes('disabled'));
  const streamPort = name === 'warren' ? cluster.nodes[0].ports.stream : ports[0];
  return Object.assign(cluster, { streamPort, port: cluster.ports[0] });
}
