// Compares the rate and the processor time of this checkout with another built checkout, or with another version of
// Node.js. Both brokers run at the same time and get the load alternately, so that a change of the machine's speed
// affects both. A result is the median of the ratios of all rounds. Even two processes of the same build differ in
// speed, so the brokers are started several times. The scenarios are those of table.mjs.
import { execFileSync } from 'node:child_process';
import { resolve } from 'node:path';
import { root, WarrenNode } from './support/broker-node.mjs';
import { clusterKinds, startMirrored } from './support/clusters.mjs';
import { brokerCpu, deliveries, latencies, less, markdownTable, median } from './support/figures.mjs';
import { LoadGenerator } from './support/load.mjs';
import * as option from './support/option-table.mjs';
import { exitWithUsage } from './support/options.mjs';
import { cellOf, hasFailed, measureRounds, printReport, Series } from './support/suite.mjs';
import { Workshop } from './support/workshop.mjs';
import { steadyScenarios } from './table/scenarios.mjs';

const perMessage = [deliveries, brokerCpu];
const latency = [...latencies, brokerCpu];
const perConnection = [less('CPU per connection', 'us', (run) => (run.broker_cpu_s * 1e6) / run.cycles)];
const otherFigures = { P: latency, Pd: latency, J1k: latency, J10k: latency, N2: latency, K: perConnection };
const scenarios = {};
for (const { key, options } of steadyScenarios) {
  if (options !== undefined)
    scenarios[key] = { start: startNode, load: options, figures: otherFigures[key] ?? perMessage };
}
scenarios.M = { start: startCluster, load: `${scenarios.C.load} --queue-prefix mirrored`, figures: perMessage };

const synopsis = `node bench/compare.mjs --against CHECKOUT [options]
node bench/compare.mjs --against-node EXECUTABLE [options]`;
const onlyHelp = `some of ${Object.keys(scenarios)}: see table.mjs. M is C with three replicas`;
const options = option.read(synopsis, {
  against: option.text('CHECKOUT', 'the other Warren. The default scenarios are A,C,P,K,M'),
  'against-node': option.text('EXECUTABLE', 'the other Node.js. The default scenarios are A,C,P,J10k'),
  only: { ...option.someOf(Object.keys(scenarios), onlyHelp), fallback: undefined },
  starts: option.whole(3, 'of both brokers per scenario'),
  warmup: option.warmup(3, 'seconds of load after a start'),
  rounds: option.rounds(6, 'runs of each broker per start'),
  seconds: option.seconds(1),
  together: option.flag('loads both brokers at once, for a machine whose speed varies; reports only processor time'),
});
const otherNode = options['against-node'];
if ((options.against ?? otherNode) === undefined) exitWithUsage(synopsis);
const keys = options.only ?? (otherNode === undefined ? 'A,C,P,K,M' : 'A,C,P,J10k').split(',');

const sides = [
  { title: 'other', checkout: resolve(options.against ?? root), executable: otherNode ?? process.execPath },
  { title: 'this', checkout: root, executable: process.execPath },
];
const otherVersion = execFileSync(sides[0].executable, ['-p', 'process.versions.node'], { encoding: 'utf8' }).trim();
const workshop = new Workshop();
const generator = new LoadGenerator(workshop);
const rows = [];
for (const key of keys) rows.push(...(await compare(key, scenarios[key])));
printReport(
  [`the other on Node.js ${otherVersion}`, generator.name],
  markdownTable(['scenario', 'figure', 'other', 'this', 'change', 'middle half of the rounds'], rows),
);

async function startNode() {
  const node = new WarrenNode(workshop);
  await node.start();
  return { port: node.port, pid: node.pid, options: [], discard: () => node.discard() };
}

async function startCluster() {
  const cluster = await startMirrored(new clusterKinds.warren(workshop, 3));
  const { ports, pids } = cluster;
  return { port: ports[0], pid: pids.join(), options: ['--con-port', ports[1]], discard: () => cluster.discard() };
}

/** Returns one row of the table for each figure of the scenario. */
async function compare(key, { start, load, figures }) {
  const measure = (broker, seconds) => {
    const words = [...load.split(' '), ...broker.options, '--warmup', 0, '--duration', seconds];
    return generator.run(broker, words, { withinMs: seconds * 1000 + 60_000 });
  };
  const brokers = [];
  const series = sides.map(
    ({ title }, side) => new Series(`${key}, ${title}`, figures, () => measure(brokers[side], options.seconds)),
  );
  for (let i = 0; i < options.starts; i++) {
    for (const { checkout, executable } of sides) {
      Object.assign(WarrenNode, { checkout, executable });
      brokers.push(await start());
    }
    if (options.warmup > 0) await Promise.all(brokers.map((broker) => measure(broker, options.warmup)));
    await measureRounds(series, options.rounds, options.together);
    for (const broker of brokers.splice(0)) await broker.discard();
  }
  return figures
    .filter(({ name }) => !options.together || name.startsWith('CPU'))
    .map((figure) => [key, figure.name, ...series.map((each) => cellOf(each, figure)), ...change(series, figure)]);
}

/** Returns the median of the ratios of the rounds, and the range of their middle half. */
function change(series, { read }) {
  if (series.some(hasFailed)) return ['-', '-'];
  const [other, own] = series.map(({ runs }) => runs.map(({ figures }) => read(figures)));
  const ratios = own.map((value, round) => value / other[round]).sort((a, b) => a - b);
  const quarter = ratios.length >> 2;
  return [percent(median(ratios)), `${percent(ratios[quarter])} to ${percent(ratios.at(-1 - quarter))}`];
}

function percent(ratio) {
  return `${ratio >= 1 ? '+' : ''}${((ratio - 1) * 100).toFixed(1)} %`;
}
