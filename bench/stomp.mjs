// Measures STOMP on Warren, and on RabbitMQ if it is installed. The brokers run at the same time and get the load
// alternately, so that a change of the machine's speed affects both. Prints a Markdown table of medians. The exit code
// is 1 if a run on Warren failed, or lost, repeated or reordered a message.
//
// The last column is the processor use of the generator. Near 100 %, the generator limits Warren's rate.
import { runLoad } from './stomp/load.mjs';
import { RabbitNode, WarrenNode } from './support/broker-node.mjs';
import { describeMachine, markdownTable, median, number } from './support/figures.mjs';
import { exitWithUsage, readOptions } from './support/options.mjs';
import { findFreePort, waitUntilListening } from './support/serving.mjs';
import { Workshop } from './support/workshop.mjs';

const usage = `node bench/stomp.mjs [options]
  --only REGEX    scenarios by name: auto 64B, client-individual, persistent, topic, WebSocket, ...
  --brokers LIST  brokers to measure (warren,rabbitmq)
  --backlog N     messages that the publisher may be ahead of the slowest subscriber (2000)
  --rounds N      runs of each broker per scenario (3)
  --warmup S      seconds of load before each measurement (1)
  --seconds S     measured seconds per run (3)`;
const kinds = { warren: WarrenNode, rabbitmq: RabbitNode };
const targetRatio = 5;

/**
 * With `prefetch`, each message gets its own ACK. `receipts` is the number of SEND frames that may be waiting for a
 * receipt.
 */
const scenarios = [
  { name: 'auto 64B', size: 64 },
  { name: 'auto 1024B', size: 1024 },
  { name: 'client-individual 64B, prefetch 1000', size: 64, prefetch: 1000 },
  {
    name: 'persistent 1024B, 1000 receipts, prefetch 1000',
    size: 1024,
    isPersistent: true,
    receipts: 1000,
    prefetch: 1000,
  },
  { name: 'topic 1-to-10 64B', size: 64, isTopic: true, subscribers: 10 },
  { name: 'WebSocket auto 64B', size: 64, isWebSocket: true },
];

const values = readOptions(usage, {
  only: { type: 'string', default: '' },
  brokers: { type: 'string', default: Object.keys(kinds).join() },
  backlog: { type: 'string', default: '2000' },
  rounds: { type: 'string', default: '3' },
  warmup: { type: 'string', default: '1' },
  seconds: { type: 'string', default: '3' },
});
const chosen = scenarios.filter(({ name }) => new RegExp(values.only).test(name));
const isValid =
  chosen.length > 0 &&
  values.brokers.split(',').every((name) => name in kinds) &&
  ['backlog', 'rounds', 'warmup', 'seconds'].every((name) => Number(values[name]) > 0);
if (!isValid) exitWithUsage(usage);

const workshop = new Workshop();
const brokers = [];
for (const name of values.brokers.split(',')) {
  const reason = kinds[name].missing();
  if (reason === null) brokers.push(await start(name));
  else console.error(`skipped: ${reason}`);
}
const rows = [];
for (const scenario of chosen) {
  rows.push([scenario.name, ...cellsOf(await measureRounds(scenario))]);
  console.error(rows.at(-1).join(' | '));
}
const names = brokers.map(({ node }) => `${node.name} ${node.version}, received/s`);
console.log(`${describeMachine()}; medians of ${values.rounds} x ${values.seconds} s\n`);
console.log(markdownTable(['scenario', ...names, `ratio (target ${targetRatio}x)`, 'generator with Warren'], rows));
workshop.close();

async function start(name) {
  const node = new kinds[name](workshop);
  const [port, webSocketPort] = await Promise.all([findFreePort(), findFreePort()]);
  if (node instanceof RabbitNode) node.plugins = ['rabbitmq_stomp', 'rabbitmq_web_stomp'];
  node.settings = [
    `stomp.listeners.tcp.default=127.0.0.1:${port}`,
    'web_stomp.tcp.ip=127.0.0.1',
    `web_stomp.tcp.port=${webSocketPort}`,
  ];
  await node.start();
  await Promise.all([port, webSocketPort].map((each) => waitUntilListening(each)));
  return { node, port, webSocketPort };
}

/** Returns the runs by the name of the broker. A failed run is null. */
async function measureRounds(scenario) {
  const runs = new Map(brokers.map(({ node }) => [node.name, []]));
  for (let round = 0; round < Number(values.rounds); round++) {
    for (const broker of round % 2 === 0 ? brokers : brokers.toReversed()) {
      runs.get(broker.node.name).push(await measure(broker, scenario));
    }
  }
  return runs;
}

async function measure({ node, port, webSocketPort }, scenario) {
  try {
    return await runLoad({
      port: scenario.isWebSocket ? webSocketPort : port,
      scenario,
      backlog: Math.ceil(Number(values.backlog)),
      warmupMs: values.warmup * 1000,
      measuredMs: values.seconds * 1000,
    });
  } catch (error) {
    console.error(`${scenario.name}: ${node.name} failed: ${error.message}`);
    if (node instanceof WarrenNode) process.exitCode = 1;
    return null;
  }
}

function cellsOf(runs) {
  const medianOf = (name, key) => {
    const own = runs.get(name) ?? [];
    return own.includes(null) ? null : median(own.map((figures) => figures[key]));
  };
  const [warren, rabbitmq] = [medianOf('warren', 'rate'), medianOf('rabbitmq', 'rate')];
  return [
    ...[...runs].map(([name, own]) => (own.includes(null) ? 'FAILED' : number(medianOf(name, 'rate')))),
    warren && rabbitmq ? `${number(warren / rabbitmq)}x` : '-',
    warren ? `${Math.round(100 * medianOf('warren', 'busyShare'))} %` : '-',
  ];
}
