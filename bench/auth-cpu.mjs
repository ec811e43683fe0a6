// Compares the processor time of the broker per connection and per message, with an internal user, between this
// checkout and another built one. Both brokers run at the same time and get the load in turns, so that a change of the
// machine's speed affects both. The result is the median of the ratios of all rounds.
//
//   node bench/auth-cpu.mjs --against CHECKOUT [--rounds 15] [--seconds 1]
import { resolve } from 'node:path';
import { parseArgs } from 'node:util';
import { root, WarrenNode } from './support/broker-node.mjs';
import { describeMachine, markdownTable, median, number } from './support/figures.mjs';
import { LoadGenerator } from './support/load.mjs';
import { Workshop } from './support/workshop.mjs';

const WARMUP_SECONDS = 3;
const loads = [
  {
    name: 'connection (login, channel, exclusive queue, close)',
    options: ['--churn', 8],
    microseconds: (figures) => (figures.broker_cpu_s * 1e6) / figures.cycles,
  },
  {
    name: 'message (100 bytes, confirmed and acknowledged)',
    options: ['--size', 100, '--confirm', 1000, '--prefetch', 2000, '--ack-every', 50],
    microseconds: (figures) => figures.broker_cpu_us_per_msg,
  },
];

const { values } = parseArgs({
  options: {
    against: { type: 'string' },
    rounds: { type: 'string', default: '15' },
    seconds: { type: 'string', default: '1' },
  },
});
if (values.against === undefined || !(Number(values.rounds) >= 1 && Number(values.seconds) > 0)) {
  console.error('usage: node bench/auth-cpu.mjs --against CHECKOUT [--rounds 15] [--seconds 1]');
  process.exit(64);
}

const workshop = new Workshop();
const generator = new LoadGenerator(workshop);
const nodes = [await startFrom(resolve(values.against)), await startFrom(root)];
const rows = [];
for (const load of loads) rows.push(await compare(load));
console.log(`${describeMachine()}; ${generator.name}\n`);
console.log(markdownTable(['broker CPU per', 'other, µs', 'this, µs', 'change', 'middle half of the rounds'], rows));
workshop.close();

async function startFrom(checkout) {
  WarrenNode.checkout = checkout;
  const node = new WarrenNode(workshop);
  await node.start();
  return node;
}

async function compare(load) {
  const measure = async (node, seconds) => {
    const options = [...load.options, '--warmup', 0, '--duration', seconds];
    return load.microseconds(await generator.run(node, options, { withinMs: seconds * 1000 + 60_000 }));
  };
  for (const node of nodes) await measure(node, WARMUP_SECONDS);
  const times = [[], []];
  for (let round = 0; round < Number(values.rounds); round++) {
    for (const index of round % 2 === 0 ? [0, 1] : [1, 0])
      times[index].push(await measure(nodes[index], Number(values.seconds)));
  }
  const ratios = times[1].map((time, round) => time / times[0][round]).sort((a, b) => a - b);
  const quarter = ratios.length >> 2;
  const spread = `${percent(ratios[quarter])} to ${percent(ratios.at(-1 - quarter))}`;
  return [load.name, ...times.map((own) => number(median(own))), percent(median(ratios)), spread];
}

function percent(ratio) {
  return `${ratio >= 1 ? '+' : ''}${((ratio - 1) * 100).toFixed(1)} %`;
}
