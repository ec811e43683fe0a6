// Compares the rate and the processor time of this checkout with another built checkout, or with another version of
// Node.js. Both brokers run at the same time and get the load alternately, so that a change of the machine's speed
// affects both. A result is the median of the ratios of all rounds. Even two processes of the same build differ in
// speed, so the brokers are started several times. The scenarios are those of bench/README.md.
import { execFileSync } from 'node:child_process';
import { resolve } from 'node:path';
import { root, WarrenNode } from './support/broker-node.mjs';
import { clusterKinds } from './support/clusters.mjs';
import { describeMachine, markdownTable, median, number } from './support/figures.mjs';
import { LoadGenerator } from './support/load.mjs';
import { exitWithUsage, readOptions } from './support/options.mjs';
import { Workshop } from './support/workshop.mjs';
import { steadyScenarios } from './table/scenarios.mjs';

const usage = `node bench/compare.mjs --against CHECKOUT [options]
node bench/compare.mjs --against-node EXECUTABLE [options]
  --only A,C    scenarios of table.mjs, except H, I, L, N3 and N4; M is C with three replicas
                (A,C,P,K,M; with --against-node A,C,P,J10k)
  --starts N    of both brokers per scenario (3)
  --warmup S    seconds of load after a start (3)
  --rounds N    runs of each broker per start (6)
  --seconds S   measured seconds per run (1)
  --together    loads both brokers at the same time, for a machine whose speed varies; reports only processor time`;

const perMessage = {
  'messages/s': (figures) => figures.consumed_per_s,
  'CPU us per message': (figures) => figures.broker_cpu_us_per_msg,
};
const latency = {
  'p50 us': (figures) => figures.latency_p50_us,
  'p99 us': (figures) => figures.latency_p99_us,
  'CPU us per message': perMessage['CPU us per message'],
};
const perConnection = { 'CPU us per connection': (figures) => (figures.broker_cpu_s * 1e6) / figures.cycles };
const otherFigures = { P: latency, Pd: latency, J1k: latency, J10k: latency, N2: latency, K: perConnection };
const scenarios = {};
for (const { key, options } of steadyScenarios) {
  if (options !== undefined)
    scenarios[key] = { start: startNode, load: options, figures: otherFigures[key] ?? perMessage };
}
scenarios.M = { start: startCluster, load: `${scenarios.C.load} --queue-prefix mirrored`, figures: perMessage };

const values = readOptions(usage, {
  against: { type: 'string' },
  'against-node': { type: 'string' },
  only: { type: 'string' },
  starts: { type: 'string', default: '3' },
  warmup: { type: 'string', default: '3' },
  rounds: { type: 'string', default: '6' },
  seconds: { type: 'string', default: '1' },
  together: { type: 'boolean', default: false },
});
const otherNode = values['against-node'];
const keys = (values.only ?? (otherNode === undefined ? 'A,C,P,K,M' : 'A,C,P,J10k')).split(',');
const isValid =
  keys.every((key) => key in scenarios) &&
  ['starts', 'warmup', 'rounds', 'seconds'].every((name) => Number(values[name]) > 0);
if ((values.against ?? otherNode) === undefined || !isValid) exitWithUsage(usage);

const sides = [
  { checkout: resolve(values.against ?? root), executable: otherNode ?? process.execPath },
  { checkout: root, executable: process.execPath },
];
const otherVersion = execFileSync(sides[0].executable, ['-p', 'process.versions.node'], { encoding: 'utf8' }).trim();
const workshop = new Workshop();
const generator = new LoadGenerator(workshop);
const rows = [];
for (const key of keys) rows.push(...(await compare(key, scenarios[key])));
console.log(`${describeMachine()} (other: ${otherVersion}); ${generator.name}\n`);
console.log(markdownTable(['scenario', 'figure', 'other', 'this', 'change', 'middle half of the rounds'], rows));
workshop.close();

async function startNode() {
  const node = new WarrenNode(workshop);
  await node.start();
  return { port: node.port, pid: node.pid, options: [], discard: () => node.discard() };
}

async function startCluster() {
  const cluster = new clusterKinds.warren(workshop, 3);
  await cluster.start();
  await cluster.setPolicy('mirrored', '^mirrored', '{"ha-mode":"all"}');
  const { ports, pids } = cluster;
  return { port: ports[0], pid: pids.join(), options: ['--con-port', ports[1]], discard: () => cluster.discard() };
}

/** Returns one row of the table for each figure of the scenario. */
async function compare(key, { start, load, figures }) {
  const results = [[], []];
  for (let i = 0; i < Number(values.starts); i++) await measureRounds(start, load, results);
  return Object.entries(figures)
    .filter(([name]) => !values.together || name.startsWith('CPU'))
    .map(([name, read]) => [key, name, ...summary(results.map((own) => own.map(read)))]);
}

/** Starts both brokers, and appends the figures of each round to their lists in `results`. */
async function measureRounds(start, load, results) {
  const measure = (broker, seconds) => {
    const options = [...load.split(' '), ...broker.options, '--warmup', 0, '--duration', seconds];
    return generator.run(broker, options, { withinMs: seconds * 1000 + 60_000 });
  };
  const brokers = [];
  for (const { checkout, executable } of sides) {
    WarrenNode.checkout = checkout;
    WarrenNode.executable = executable;
    brokers.push(await start());
  }
  await Promise.all(brokers.map((broker) => measure(broker, Number(values.warmup))));
  for (let round = 0; round < Number(values.rounds); round++) {
    const order = round % 2 === 0 ? [0, 1] : [1, 0];
    const run = async (index) => results[index].push(await measure(brokers[index], Number(values.seconds)));
    if (values.together) await Promise.all(order.map(run));
    else for (const index of order) await run(index);
  }
  for (const broker of brokers) await broker.discard();
}

function summary([other, own]) {
  const ratios = own.map((value, round) => value / other[round]).sort((a, b) => a - b);
  const quarter = ratios.length >> 2;
  const spread = `${percent(ratios[quarter])} to ${percent(ratios.at(-1 - quarter))}`;
  return [number(median(other)), number(median(own)), percent(median(ratios)), spread];
}

function percent(ratio) {
  return `${ratio >= 1 ? '+' : ''}${((ratio - 1) * 100).toFixed(1)} %`;
}
