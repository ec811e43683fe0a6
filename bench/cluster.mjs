// Measures what it costs to use a queue through another node: `node bench/cluster.mjs`, after
// `npm run build`. It starts a cluster of Warren and, if installed, one of RabbitMQ. Each scenario runs with
// clients on the queue's node and on other nodes, in alternating rounds. Prints medians as a Markdown table
// on standard output, and progress on standard error. The exit code is 1 if a run has failed.
import { spawnSync } from 'node:child_process';
import { runScenario, scenarios, startForScenarios } from './cluster/scenarios.mjs';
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

const realTimePriority = '5';
const count = wholeNumber('nodes', 2);
const rounds = wholeNumber('rounds', 1);
const seconds = wholeNumber('seconds', 1);

const plan = Object.entries(scenarios)
  .filter(([key]) => options.only === '' || options.only.split(',').includes(key))
  .flatMap(([, scenario]) => scenario.arrangements.map((arrangement) => ({ scenario, arrangement })))
  .filter(({ arrangement }) => arrangement.consumer < count);

const workshop = new Workshop();
const load = new LoadGenerator(workshop, 'amqpbench');
const clusters = [];
/** Values of all rounds, by scenario, arrangement and figure, then by broker. */
const rows = new Map();
try {
  for (const name of chosenBrokers()) {
    const cluster = new clusterKinds[name](workshop, count);
    clusters.push(cluster);
    await startForScenarios(cluster);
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

async function runOnce(scenario, arrangement, cluster, round) {
  const [name, broker] = [arrangement.name, cluster.name];
  try {
    const figures = await runScenario(load, cluster, { scenario, arrangement, seconds });
    for (const [what, read] of Object.entries(scenario.figures)) note(scenario.name, name, what, broker, read(figures));
    say(`${scenario.name}, ${name}, ${broker}, round ${round}: done`);
  } catch (error) {
    say(`${scenario.name}, ${name}, ${broker}, round ${round}: ${error.message}`);
    process.exitCode = 1;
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
