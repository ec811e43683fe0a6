// Measures what it costs to use a queue through another node: `node bench/cluster.mjs`, after
// `npm run build`. It starts a cluster of Warren and, if installed, one of RabbitMQ. Each scenario runs with
// clients on the queue's node and on other nodes, in alternating rounds. Prints medians as a Markdown table
// on standard output, and progress on standard error.
import { spawnSync } from 'node:child_process';
import { clusterKinds } from './support/clusters.mjs';
import { describeMachine, markdownTable, median, number } from './support/figures.mjs';
import { LoadGenerator } from './support/load.mjs';
import { readOptions } from './support/options.mjs';
import { Workshop } from './support/workshop.mjs';

const usage = `node bench/cluster.mjs [options]
  --nodes N       nodes of each cluster (3)
  --rounds N      runs of each cluster per scenario (3)
  --seconds S     measured seconds per run (4)
  --only B,M      only these scenarios
  --brokers A,B   rabbitmq, warren (both, if installed)
  --real-time     runs the nodes at real-time priority; needs root. A node in an endless loop then blocks the machine`;

const options = readOptions(usage, {
  nodes: { type: 'string', default: '3' },
  rounds: { type: 'string', default: '3' },
  seconds: { type: 'string', default: '4' },
  only: { type: 'string', default: '' },
  brokers: { type: 'string', default: 'rabbitmq,warren' },
  'real-time': { type: 'boolean', default: false },
});

const warmupSeconds = 2;
const drainSeconds = 20;
const realTimePriority = '5';
const count = wholeNumber('nodes', 2);
const rounds = wholeNumber('rounds', 1);
const seconds = wholeNumber('seconds', 1);

const flow = ['--size', 1024, '--ack-every', 50, '--prefetch', 500];
const stored = [...flow, '--durable', '--persistent'];
const throughput = { 'delivered/s': (figures) => figures.consumed_per_s };
const roundTrip = { 'p50 us': (figures) => figures.latency_p50_us };
const confirming = { ...throughput, 'confirm p50 us': (figures) => figures.confirm_p50_us };
const scenarios = [
  { name: 'B: 1 KiB, ack every 50', load: flow, figures: throughput },
  { name: 'C: durable, persistent, 200 unconfirmed', load: [...stored, '--confirm', 200], figures: confirming },
  { name: 'C1: the same, confirmed one by one', load: [...stored, '--confirm', 1], figures: confirming },
  { name: 'P: ping, 16 B there and back', load: ['--size', 16, '--ping'], figures: roundTrip },
];
/** Indices of the nodes that publisher and consumer use. The queue is on the first node. */
const arrangements = [
  { name: 'on its node', publisher: 0, consumer: 0 },
  { name: 'through another', publisher: 1, consumer: 1 },
  { name: 'between two others', publisher: 1, consumer: 2 },
].filter(({ consumer }) => consumer < count);
/** Queues with a replica on every node. The policy matches their names. */
const replicated = [...stored, '--confirm', 200, '--queue-prefix', 'mirrored'];
const latencies = {
  'delivery p50 us': (figures) => figures.latency_p50_us,
  'delivery p99 us': (figures) => figures.latency_p99_us,
};
const replicatedScenarios = [
  { name: 'M: ha-mode all, 200 unconfirmed', load: replicated, figures: { ...confirming, ...latencies } },
  { name: 'M1k: the same at 1,000/s', load: [...replicated, '--rate', 1000], figures: latencies },
  {
    name: 'MQ: quorum queue, 200 unconfirmed',
    load: [...stored, '--confirm', 200, '--queue-prefix', 'quorum', '--queue-args', 'x-queue-type=quorum'],
    figures: confirming,
  },
];
const plan = [
  ...scenarios.flatMap((scenario) => arrangements.map((arrangement) => ({ scenario, arrangement }))),
  ...replicatedScenarios.map((scenario) => ({
    scenario,
    arrangement: { name: 'on two nodes', publisher: 0, consumer: 1 },
  })),
].filter(({ scenario }) => options.only === '' || options.only.split(',').includes(scenario.name.split(':')[0]));

const workshop = new Workshop();
const load = new LoadGenerator(workshop, 'amqpbench');
const clusters = [];
/** Values of all rounds, by scenario, arrangement and figure, then by broker. */
const rows = new Map();
try {
  for (const name of chosenBrokers()) {
    const cluster = new clusterKinds[name](workshop, count);
    clusters.push(cluster);
    await cluster.start();
    await cluster.setPolicy('mirrored', '^mirrored', '{"ha-mode":"all"}');
    if (options['real-time']) for (const pid of cluster.pids) prefer(pid);
    say(`${name}: ${count} nodes are ready`);
  }
  for (let round = 1; round <= rounds; round++) {
    for (const { scenario, arrangement } of plan) {
      for (const cluster of round % 2 === 1 ? clusters : clusters.toReversed()) {
        await runOnce(scenario, arrangement, cluster, round);
      }
    }
  }
} finally {
  for (const cluster of clusters) await cluster.discard();
  workshop.close();
}
report();

async function runOnce(scenario, { name, publisher, consumer }, { name: broker, ports, pids }, round) {
  const places = ['--admin-port', ports[0], '--pub-port', ports[publisher], '--con-port', ports[consumer]];
  const times = ['--warmup', warmupSeconds, '--duration', seconds, '--drain-timeout', drainSeconds];
  const withinMs = (warmupSeconds + seconds + drainSeconds) * 2000;
  try {
    const node = { port: ports[0], pid: pids.join(',') };
    const figures = await load.run(node, [...scenario.load, ...places, ...times], { withinMs });
    for (const [what, read] of Object.entries(scenario.figures)) note(scenario.name, name, what, broker, read(figures));
    say(`${scenario.name}, ${name}, ${broker}, round ${round}: done`);
  } catch (error) {
    say(`${scenario.name}, ${name}, ${broker}, round ${round}: ${error.message}`);
  }
}

function note(scenario, arrangement, what, broker, value) {
  const key = [scenario, arrangement, what].join('|');
  const row = rows.get(key) ?? { scenario, arrangement, what, values: {} };
  rows.set(key, row);
  row.values[broker] = [...(row.values[broker] ?? []), value];
}

function report() {
  const date = new Date().toISOString().slice(0, 10);
  console.log(`${date}, ${describeMachine()}; ${count} nodes, ${rounds} rounds of ${seconds} s, medians.\n`);
  const names = clusters.map(({ name }) => name);
  const cells = [...rows.values()].map(({ scenario, arrangement, what, values }) => {
    const medians = names.map((name) => median(values[name] ?? []));
    const [rabbit, warren] = ['rabbitmq', 'warren'].map((name) => median(values[name] ?? []));
    const ratio =
      rabbit === null || warren === null ? null : what === 'delivered/s' ? warren / rabbit : rabbit / warren;
    return [scenario, arrangement, what, ...medians.map(number), ratio === null ? '-' : `${number(ratio)}x`];
  });
  console.log(markdownTable(['scenario', 'clients', 'figure', ...names, 'Warren better by'], cells));
}

function prefer(pid) {
  const { status } = spawnSync('chrt', ['-a', '-r', '-p', realTimePriority, String(pid)], { stdio: 'ignore' });
  if (status !== 0) refuse(`--real-time: chrt could not raise the priority of process ${pid}; it needs root`);
}

function chosenBrokers() {
  return options.brokers.split(',').filter((name) => {
    const kind = clusterKinds[name] ?? refuse(`--brokers: no broker ${name}; expected rabbitmq, warren`);
    const missing = kind.missing();
    if (missing !== null) say(`without ${name}: ${missing}`);
    return missing === null;
  });
}

function wholeNumber(name, min) {
  const value = Number(options[name]);
  return Number.isInteger(value) && value >= min
    ? value
    : refuse(`--${name}: ${options[name]}, expected ${min} or more`);
}

function refuse(text) {
  console.error(`bench/cluster.mjs: ${text}`);
  process.exit(64);
}

function say(text) {
  process.stderr.write(`${text}\n`);
}
