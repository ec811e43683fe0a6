// Measures AMQP 1.0 in the scenarios B and C of table.mjs, and the memory of an idle connection. It is compared with
// AMQP 0-9-1 on Warren, and with AMQP 1.0 on the first RabbitMQ on the path, which must have version 4 or later. Each of
// the three has its own broker. Prints a Markdown table of medians. The exit code is 1 if a run failed, or lost,
// repeated or reordered a message.
//
// The generator limits the rate if its processor use is near 100 %.
import { measureIdle, runLoad } from './amqp10/load.mjs';
import { brokerKinds } from './support/broker-node.mjs';
import { brokerCpu, deliveries, generatorCpu, less, neutral, number } from './support/figures.mjs';
import { LoadGenerator } from './support/load.mjs';
import * as option from './support/option-table.mjs';
import { runSuite } from './support/suite.mjs';
import { Workshop } from './support/workshop.mjs';
import { steadyScenarios } from './table/scenarios.mjs';

const acked = { size: 1024, ackEvery: 50, prefetch: 500 };
const loads = {
  B: { ...acked, isDurable: false, confirmWindow: 0 },
  C: { ...acked, isDurable: true, confirmWindow: 200 },
};
const protocolsOf = { warren: ['1.0', '0-9-1'], rabbitmq: ['1.0'] };

const options = option.read('node bench/amqp10.mjs [options]', {
  only: option.someOf(['B', 'C', 'idle']),
  brokers: option.brokers(brokerKinds),
  rounds: option.rounds(3, 'runs of each broker and protocol per scenario'),
  warmup: option.warmup(2),
  seconds: option.seconds(3, 'measured seconds per run, and of rest before the memory is read'),
  connections: option.whole(5000, 'idle connections'),
});
const times = { warmupMs: options.warmup * 1000, measuredMs: options.seconds * 1000 };
const idle = {
  key: 'idle',
  title: `${number(options.connections)} connections with one link`,
  rounds: 1,
  figures: [less('RSS per connection', 'KiB', 'kib')],
};
const busyShare = (run) => run.tool_cpu_s / run.elapsed_s;
const generatorCost = neutral('generator CPU per message', 'us', (run) => (busyShare(run) * 1e6) / run.consumed_per_s);

const workshop = new Workshop();
const generator = new LoadGenerator(workshop);
await runSuite({
  options,
  subjects: options.brokers.flatMap((name) => protocolsOf[name].map((protocol) => ({ name, protocol }))),
  scenarios: [...steadyScenarios, idle].filter(({ key }) => options.only.includes(key)),
  figures: [deliveries, brokerCpu, generatorCpu(busyShare), generatorCost],
  remark: `AMQP 0-9-1 by ${generator.name}`,
  start,
  run,
});

async function start({ name, protocol }) {
  const node = new brokerKinds[name](workshop);
  await node.start();
  if (name === 'warren' || Number.parseInt(node.version, 10) >= 4) {
    return { node, protocol, title: `${node.title}, AMQP ${protocol}`, discard: () => node.discard() };
  }
  console.error(`skipped: ${node.title}, expected version 4 or later`);
  await node.discard();
  return null;
}

function run({ node, protocol }, scenario) {
  if (scenario === idle) return protocol === '1.0' ? measureMemory(node) : null;
  if (protocol === '1.0') return runLoad(node, loads[scenario.key], times);
  const words = ['--warmup', options.warmup, '--duration', options.seconds, '--drain-timeout', 20];
  const withinMs = times.warmupMs + times.measuredMs + 60_000;
  return generator.run(node, [...scenario.options.split(' '), ...words], { withinMs });
}

async function measureMemory(node) {
  // The connections would otherwise reuse the memory that the load has left free.
  await node.stop();
  await node.start();
  return { kib: await measureIdle(node, loads.B, { count: options.connections, quietMs: times.measuredMs }) };
}
