// Measures AMQP 1.0 in the scenarios B and C of table.mjs, and the memory of an idle connection. It is compared with
// AMQP 0-9-1 on Warren, and with AMQP 1.0 on the first RabbitMQ on the path, which must have version 4 or later. Each of
// the three has its own broker, and they get the load alternately. Prints Markdown tables of medians. The exit code is 1
// if a run failed, or lost, repeated or reordered a message.
//
// The generator limits the rate if its processor use is near 100 %.
import { measureIdle, runLoad } from './amqp10/load.mjs';
import { brokerKinds } from './support/broker-node.mjs';
import { describeMachine, markdownTable, median, number } from './support/figures.mjs';
import { LoadGenerator } from './support/load.mjs';
import { exitWithUsage, readOptions } from './support/options.mjs';
import { Workshop } from './support/workshop.mjs';
import { steadyScenarios } from './table/scenarios.mjs';

const usage = `node bench/amqp10.mjs [options]
  --only LIST      scenarios (B,C,idle)
  --brokers LIST   brokers to measure (warren,rabbitmq)
  --rounds N       runs of each broker and protocol per scenario (3)
  --warmup S       seconds of load before each measurement (2)
  --seconds S      measured seconds per run, and of rest before the memory is read (3)
  --connections N  idle connections (5000)`;
const acked = { size: 1024, ackEvery: 50, prefetch: 500 };
const scenarios = {
  B: { ...acked, isDurable: false, confirmWindow: 0 },
  C: { ...acked, isDurable: true, confirmWindow: 200 },
};
const protocolsOf = { warren: ['1.0', '0-9-1'], rabbitmq: ['1.0'] };

const values = readOptions(usage, {
  only: { type: 'string', default: 'B,C,idle' },
  brokers: { type: 'string', default: 'warren,rabbitmq' },
  rounds: { type: 'string', default: '3' },
  warmup: { type: 'string', default: '2' },
  seconds: { type: 'string', default: '3' },
  connections: { type: 'string', default: '5000' },
});
const [keys, names] = [values.only.split(','), values.brokers.split(',')];
const isValid =
  keys.every((key) => key === 'idle' || key in scenarios) &&
  names.every((name) => name in brokerKinds) &&
  ['rounds', 'warmup', 'seconds', 'connections'].every((name) => Number(values[name]) > 0);
if (!isValid) exitWithUsage(usage);
const times = { warmupMs: values.warmup * 1000, measuredMs: values.seconds * 1000 };

const workshop = new Workshop();
const generator = new LoadGenerator(workshop);
const subjects = [];
for (const name of names) await start(name);
console.log(`${describeMachine()}; medians of ${values.rounds} x ${values.seconds} s; AMQP 0-9-1 by ${generator.name}`);
for (const scenario of steadyScenarios.filter(({ key }) => keys.includes(key))) await compareRates(scenario);
if (keys.includes('idle')) await compareMemory();
workshop.close();

async function start(name) {
  const reason = brokerKinds[name].missing();
  if (reason !== null) return console.error(`skipped: ${reason}`);
  for (const protocol of protocolsOf[name]) {
    const node = new brokerKinds[name](workshop);
    await node.start();
    if (name === 'rabbitmq' && Number.parseInt(node.version, 10) < 4) {
      console.error(`skipped: RabbitMQ ${node.version}, expected version 4 or later`);
      return node.discard();
    }
    subjects.push({ node, protocol, title: `${name} ${node.version}, AMQP ${protocol}` });
  }
}

function measure({ node, protocol }, { key, options }) {
  if (protocol === '1.0') return runLoad(node, scenarios[key], times);
  const words = [...options.split(' '), '--warmup', values.warmup, '--duration', values.seconds, '--drain-timeout', 20];
  return generator.run(node, words, { withinMs: times.warmupMs + times.measuredMs + 60_000 });
}

async function compareRates(scenario) {
  const runs = new Map(subjects.map((subject) => [subject, []]));
  for (let round = 0; round < Number(values.rounds); round++) {
    for (const subject of round % 2 === 0 ? subjects : subjects.toReversed()) {
      const figures = await measure(subject, scenario);
      runs.get(subject).push(figures);
      console.error(`${scenario.key}, ${subject.title}: ${number(figures.consumed_per_s)}/s`);
    }
  }
  const medians = [...runs].map(([{ title }, own]) => ({
    title,
    rate: median(own.map((run) => run.consumed_per_s)),
    cpuUs: median(own.map((run) => run.broker_cpu_us_per_msg)),
    busyShare: median(own.map((run) => run.tool_cpu_s / run.elapsed_s)),
  }));
  const rows = medians.map(({ title, rate, cpuUs, busyShare }) => [
    title,
    number(rate),
    number(cpuUs),
    `${Math.round(100 * busyShare)} % (${number((busyShare * 1e6) / rate)} µs)`,
    `${number(medians[0].rate / rate)}x, ${number(medians[0].cpuUs / cpuUs)}x`,
  ]);
  const columns = ['received/s', 'broker CPU per message, µs', 'generator CPU', 'first row / this row: rate, CPU'];
  console.log(`\n${markdownTable([`${scenario.key}: ${scenario.title}`, ...columns], rows)}`);
}

async function compareMemory() {
  const count = Math.ceil(Number(values.connections));
  const rows = [];
  for (const { node, title } of subjects.filter(({ protocol }) => protocol === '1.0')) {
    // The connections would otherwise reuse the memory that the load has left free.
    await node.stop();
    await node.start();
    rows.push([title, number(await measureIdle(node, scenarios.B, { count, quietMs: times.measuredMs }))]);
  }
  console.log(
    `\n${markdownTable([`${number(count)} idle connections with one link`, 'RSS per connection, KiB'], rows)}`,
  );
}
