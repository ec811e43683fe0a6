// Measures streams: publishing with confirms in batches of 100, with 10,000 unconfirmed, and then replays. Warren and the
// first RabbitMQ on the path get the load alternately. Only Warren syncs before it confirms. Prints a Markdown table of
// medians. The exit code is 1 if a run failed.
//
// The generator limits the rate if its processor use is near 100 %.
import { runLoad } from './streams/load.mjs';
import { brokerKinds } from './support/broker-node.mjs';
import { clusterKinds } from './support/clusters.mjs';
import { describeMachine, markdownTable, median, number } from './support/figures.mjs';
import { exitWithUsage, readOptions } from './support/options.mjs';
import { findFreePort } from './support/serving.mjs';
import { Workshop } from './support/workshop.mjs';

const scenarios = {
  small: { title: 'stream protocol, 100 B', size: 100, nodes: 1 },
  large: { title: 'stream protocol, 1 KiB', size: 1024, nodes: 1 },
  amqp: { title: 'AMQP 0-9-1, 100 B', size: 100, nodes: 1, isAmqp: true },
  'replicas-small': { title: 'three replicas, 100 B', size: 100, nodes: 3 },
  'replicas-large': { title: 'three replicas, 1 KiB', size: 1024, nodes: 3 },
};
const usage = `node bench/streams.mjs [options]
  --only LIST     scenarios (${Object.keys(scenarios)})
  --brokers LIST  brokers to measure (warren,rabbitmq)
  --rounds N      runs of each broker per scenario (3)
  --warmup S      seconds of publishing before each measurement (1)
  --seconds S     measured seconds of publishing, and at least as many of replays (2)`;

const values = readOptions(usage, {
  only: { type: 'string', default: Object.keys(scenarios).join() },
  brokers: { type: 'string', default: 'warren,rabbitmq' },
  rounds: { type: 'string', default: '3' },
  warmup: { type: 'string', default: '1' },
  seconds: { type: 'string', default: '2' },
});
const [keys, names] = [values.only.split(','), values.brokers.split(',')];
const isValid =
  keys.every((key) => key in scenarios) &&
  names.every((name) => name in brokerKinds) &&
  ['rounds', 'warmup', 'seconds'].every((name) => Number(values[name]) > 0);
if (!isValid) exitWithUsage(usage);
const times = { warmupMs: values.warmup * 1000, measuredMs: values.seconds * 1000 };

const workshop = new Workshop();
const present = names.filter((name) => {
  const reason = brokerKinds[name].missing();
  if (reason !== null) console.error(`skipped: ${reason}`);
  return reason === null;
});
const runCount = keys.length * present.length * values.rounds;
console.error(`${runCount} runs of at least ${(times.warmupMs + 2 * times.measuredMs) / 1000} s each`);
const rows = [];
for (const [nodes, start] of [
  [1, startNode],
  [3, startCluster],
]) {
  const chosen = keys.map((key) => scenarios[key]).filter((scenario) => scenario.nodes === nodes);
  if (chosen.length === 0) continue;
  const brokers = [];
  for (const name of present) brokers.push(await start(name));
  for (const scenario of chosen) await compare(brokers, scenario);
  for (const { owner } of brokers) await owner.discard();
}
const columns = [
  'scenario',
  'broker',
  'messages/s',
  'broker CPU per message, µs',
  'generator CPU',
  'first broker / this one',
];
console.log(
  `${describeMachine()}; medians of ${values.rounds} x ${values.seconds} s\n\n${markdownTable(columns, rows)}`,
);
workshop.close();

function listenerSetting(port) {
  return `stream.listeners.tcp.default=127.0.0.1:${port}`;
}

async function startNode(name) {
  const owner = new brokerKinds[name](workshop);
  const streamPort = await findFreePort();
  owner.settings = [listenerSetting(streamPort)];
  if (name === 'rabbitmq') owner.plugins = ['rabbitmq_stream'];
  await owner.start();
  return { owner, title: `${name} ${owner.version}`, port: owner.port, streamPort, pids: [owner.pid] };
}

/** Clients use the first node. Both brokers make it the leader of the streams that they create there. */
async function startCluster(name) {
  const owner = new clusterKinds[name](workshop, 3);
  const ports = [await findFreePort(), await findFreePort(), await findFreePort()];
  if (name === 'rabbitmq') {
    owner.plugins = ['rabbitmq_stream'];
    owner.settingsByNode = ports.map((port) => [listenerSetting(port)]);
  }
  await owner.start();
  // A new cluster of Warren serves clients a moment before it enables its features.
  while (name === 'warren' && (await owner.control(0, 'list_feature_flags', 'state')).includes('disabled'));
  const streamPort = name === 'warren' ? owner.nodes[0].ports.stream : ports[0];
  return { owner, title: name, port: owner.ports[0], streamPort, pids: owner.pids };
}

async function compare(brokers, scenario) {
  const runs = new Map(brokers.map((broker) => [broker, []]));
  for (let round = 0; round < Number(values.rounds); round++) {
    for (const broker of round % 2 === 0 ? brokers : brokers.toReversed()) {
      const run = await runLoad(broker, scenario, times);
      runs.get(broker).push(run);
      console.error(
        `${scenario.title}, ${broker.title}: ${number(run.publish.rate)}/s, replay ${number(run.replay.rate)}/s`,
      );
    }
  }
  for (const phase of ['publish', 'replay']) {
    const figure = (broker, name) => median(runs.get(broker).map((run) => run[phase][name]));
    for (const broker of brokers) {
      rows.push([
        `${scenario.title}: ${phase}`,
        broker.title,
        number(figure(broker, 'rate')),
        number(figure(broker, 'cpuUs')),
        `${Math.round(100 * figure(broker, 'busyShare'))} %`,
        `${number(figure(brokers[0], 'rate') / figure(broker, 'rate'))}x`,
      ]);
    }
  }
}
