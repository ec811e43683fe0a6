// Measures MQTT on Warren, and on RabbitMQ and mosquitto if they are installed. The brokers run at the same time and
// get the load alternately, so that a change of the machine's speed affects all of them. In a cluster of three,
// publishers use the first node and subscribers the second. Prints Markdown tables of medians. The exit code is 1 if a
// run on Warren failed, or lost, repeated or reordered a message.
import { execFileSync } from 'node:child_process';
import { join } from 'node:path';
import { mqttBrokers } from './mqtt/brokers.mjs';
import { scenarios } from './mqtt/scenarios.mjs';
import { root } from './support/broker-node.mjs';
import { describeMachine, markdownTable, median, number } from './support/figures.mjs';
import { figuresOf } from './support/load.mjs';
import { exitWithUsage, readOptions } from './support/options.mjs';
import { Workshop } from './support/workshop.mjs';

const usage = `node bench/mqtt.mjs [options]
  --only REGEX    scenarios by name: idle, connects, ping qos0, qos1 1-to-100 64B, qos2 100-to-1 1024B, ...
  --on LIST       where to measure (node,cluster)
  --brokers LIST  brokers to measure (warren,rabbitmq,mosquitto)
  --set KEY=VALUE a setting for Warren and RabbitMQ, such as mqtt.prefetch=100
  --rounds N      runs of each broker per scenario (3)
  --warmup S      seconds of load before each measurement (1)
  --seconds S     measured seconds per run (3)`;
const titles = { node: 'One node', cluster: 'Through another node of a cluster' };

const values = readOptions(usage, {
  only: { type: 'string', default: '' },
  on: { type: 'string', default: Object.keys(titles).join() },
  brokers: { type: 'string', default: Object.keys(mqttBrokers).join() },
  set: { type: 'string', multiple: true, default: [] },
  rounds: { type: 'string', default: '3' },
  warmup: { type: 'string', default: '1' },
  seconds: { type: 'string', default: '3' },
});
const chosen = scenarios.filter(({ name }) => new RegExp(values.only).test(name));
const isValid =
  chosen.length > 0 &&
  values.on.split(',').every((layout) => layout in titles) &&
  values.brokers.split(',').every((name) => name in mqttBrokers) &&
  ['rounds', 'warmup', 'seconds'].every((name) => Number(values[name]) > 0);
if (!isValid) exitWithUsage(usage);

const toolFolder = join(root, 'bench/mqttbench');
execFileSync('make', ['-s', '-C', toolFolder], { stdio: 'inherit' });
const workshop = new Workshop();
const installed = values.brokers.split(',').filter(isInstalled);
console.log(`${describeMachine()}; medians of ${values.rounds} x ${values.seconds} s`);
for (const layout of values.on.split(',')) await printTable(layout);
workshop.close();

function isInstalled(name) {
  const reason = mqttBrokers[name].missing();
  if (reason !== null) console.error(`skipped: ${reason}`);
  return reason === null;
}

async function printTable(layout) {
  const brokers = [];
  for (const name of installed.filter((each) => layout in mqttBrokers[each])) {
    brokers.push({ name, ...(await mqttBrokers[name][layout](workshop, values.set)) });
  }
  const rows = [];
  for (const scenario of chosen.filter(({ isLocal }) => layout === 'node' || !isLocal)) {
    const runs = await measureRounds(brokers, scenario);
    for (const figure of scenario.figures) {
      rows.push([scenario.name, figure.label, ...cellsOf(runs, figure)]);
      console.error(rows.at(-1).join(' | '));
    }
  }
  for (const broker of brokers) await broker.discard();
  const names = brokers.map(({ name, version = '' }) => `${name} ${version}`.trim());
  const ratios = brokers.slice(1).map(({ name }) => `better than ${name} by`);
  console.log(`\n${titles[layout]}:\n\n${markdownTable(['scenario', 'figure', ...names, ...ratios], rows)}`);
}

/** Returns the runs of each broker. A failed run is null. */
async function measureRounds(brokers, scenario) {
  const runs = new Map(brokers.map((broker) => [broker, []]));
  const able = brokers.filter(({ name }) => (scenario.qos ?? 0) <= mqttBrokers[name].qosMax);
  const rounds = scenario.needsNewBroker ? 1 : Number(values.rounds);
  for (let round = 0; round < rounds; round++) {
    for (const broker of round % 2 === 0 ? able : able.toReversed()) {
      runs.get(broker).push(await measure(broker, scenario));
    }
  }
  return [...runs.values()];
}

async function measure({ name, ports, pids }, scenario) {
  const words = [
    ...['--json', '--port', ports, '--split', '--broker-pid', pids, '--user', 'guest', '--pass', 'guest'],
    ...['--warmup', values.warmup, '--duration', values.seconds],
    ...scenario.load.split(' '),
    ...(mqttBrokers[name].options?.(scenario) ?? []),
  ];
  const withinMs = (Number(values.warmup) + Number(values.seconds) + 60) * 1000;
  try {
    const figures = figuresOf(await workshop.run(join(toolFolder, 'mqttbench'), words.map(String), { withinMs }));
    if (figures.unreceived > 0) console.error(`${scenario.name}: ${name} dropped ${figures.unreceived} messages`);
    return figures;
  } catch (error) {
    console.error(`${scenario.name}: ${name} failed: ${error.message}`);
    if (name === 'warren') process.exitCode = 1;
    return null;
  }
}

/** Returns the median of each broker, and then how many times better the first broker is than each of the others. */
function cellsOf(runs, { key, isRate }) {
  const medians = runs.map((own) => (own.includes(null) ? null : median(own.map((figures) => figures[key]))));
  const [first, ...others] = medians;
  return [
    ...medians.map((value, index) => (runs[index].includes(null) ? 'FAILED' : number(value))),
    ...others.map((other) => (first && other ? `${number(isRate ? first / other : other / first)}x` : '-')),
  ];
}
