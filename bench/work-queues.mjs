// Measures message groups, delayed retries and delivery rates on three nodes with a quorum queue:
// `node bench/work-queues.mjs`, after `npm run build`. Needs a C compiler for amqpbench. Prints a Markdown table.
import { setTimeout as sleep } from 'node:timers/promises';
import { connect } from 'amqplib';
import { clusterKinds } from './support/clusters.mjs';
import { markdownTable, median, number } from './support/figures.mjs';
import { LoadGenerator } from './support/load.mjs';
import { readMemory, withPeakMemory } from './support/memory.mjs';
import * as option from './support/option-table.mjs';
import { printReport } from './support/suite.mjs';
import { Workshop } from './support/workshop.mjs';

/** V8 needs this long under load to compile a node. */
const WARMUP_SECONDS = 8;
const scenarios = { groups, rate, retries, 'hot-key': hotKey };
const options = option.read('node bench/work-queues.mjs [options]', {
  only: option.someOf(Object.keys(scenarios)),
  rounds: option.rounds(3, 'runs with and without groups'),
  seconds: option.seconds(4),
  retries: option.whole(100_000, 'messages that wait for their retry'),
  failures: option.whole(5000, 'messages that fail per second'),
  backlog: option.whole(10_000_000, 'messages of one key; a tenth of them is measured first'),
});

const workshop = new Workshop();
const generator = new LoadGenerator(workshop, 'amqpbench');
const rows = [];
for (const name of options.only) {
  const cluster = new clusterKinds.warren(workshop, 3);
  try {
    await cluster.start();
    rows.push(...(await scenarios[name](cluster)));
  } finally {
    await cluster.discard();
  }
}
printReport([], markdownTable(['measure', 'result'], rows));
workshop.close();

/** Runs amqpbench on the quorum queue `${prefix}0`, which the first node leads. */
function load({ ports, pids }, prefix, queueArguments, words) {
  const queue = ['--queue-prefix', prefix, '--queue-args', ['x-queue-type=quorum', ...queueArguments].join()];
  const all = [...queue, '--durable', '--persistent', '--con-port', ports.join(), ...words];
  return generator.run({ port: ports[0], pid: pids.join() }, all, { withinMs: 3_600_000 });
}

async function channelOf({ ports }) {
  const model = await connect(`amqp://127.0.0.1:${ports[0]}`);
  model.on('error', () => {}); // the cluster stops first
  return model.createChannel();
}

function anonMb(pid) {
  return readMemory(pid).anonKib / 1024;
}

async function groups(cluster) {
  const keys = ['--exchange', 'x-random', '--key-cycle', 10_000, '--size', 1024, '--confirm', 200];
  const workers = ['--consumers', 30, '--prefetch', 10, '--ack-every', 1, '--duration', options.seconds];
  const rates = { plain: [], grouped: [] };
  for (let round = 0; round <= options.rounds; round++) {
    for (const [name, runs] of Object.entries(rates)) {
      const queueArguments = name === 'grouped' ? ['x-message-group-by=routing-key'] : [];
      const figures = await load(cluster, name, queueArguments, [...keys, ...workers]);
      if (round > 0) runs.push(figures.consumed_per_s); // the first round is the warm-up
    }
  }
  const [plain, grouped] = [median(rates.plain), median(rates.grouped)];
  const result = `${number(grouped)}/s, ${number((100 * grouped) / plain)} % of the rate without groups`;
  return [['10,000 keys, 30 workers with prefetch 10', result]];
}

async function rate(cluster) {
  const rows = [];
  for (const wanted of [100, 1000, 5000]) {
    const supply = ['--rate', 1.5 * wanted, '--size', 100, '--confirm', 1000, '--duration', options.seconds];
    const workers = ['--consumers', 3, '--prefetch', 100, '--ack-every', 1, '--warmup', WARMUP_SECONDS];
    const figures = await load(cluster, `rate${wanted}.`, [`x-delivery-rate=${wanted}`], [...supply, ...workers]);
    rows.push([`\`delivery-rate\` of ${number(wanted)}`, `${number(figures.consumed_per_s)}/s`]);
  }
  return rows;
}

/** The first wave passes without retries, so that the memory of an active node is not counted. */
async function retries(cluster) {
  const count = options.retries;
  const delayMs = 5000 + (1000 * count) / options.failures;
  const queueArguments = ['x-delayed-retry-type=all', `x-delayed-retry-min=${Math.ceil(delayMs)}`];
  const fill = ['--size', 1024, '--confirm', 1000, '--preload', count];
  await load(cluster, 'retry', queueArguments, [...fill, '--ack-every', 1, '--prefetch', 100]);
  await load(cluster, 'retry', queueArguments, [...fill, '--no-drain']);
  const before = cluster.pids.map(anonMb);
  const channel = await channelOf(cluster);
  const rejectedAtMs = [];
  const lateMs = [];
  const received = [];
  await channel.prefetch(500);
  await channel.consume('retry0', (message) => {
    if (message.fields.redelivered) {
      lateMs.push(performance.now() - rejectedAtMs[lateMs.length] - delayMs); // equal delays keep the order
      channel.ack(message);
    } else received.push(message);
  });
  for (let lastMs = performance.now(); rejectedAtMs.length < count; await sleep(10)) {
    const nowMs = performance.now();
    for (const message of received.splice(0, Math.ceil(((nowMs - lastMs) * options.failures) / 1000))) {
      rejectedAtMs.push(nowMs);
      channel.reject(message);
    }
    lastMs = nowMs;
  }
  if (lateMs.length > 0) throw new Error('the first retry was due before the last message was rejected');
  const addedMb = Math.max(...cluster.pids.map((pid, i) => anonMb(pid) - before[i]));
  while (lateMs.length < count) await sleep(100);
  lateMs.sort((a, b) => a - b);
  const [p50, p99] = [0.5, 0.99].map((share) => number(lateMs[Math.floor(share * count)]));
  return [
    [`${number(count)} waiting retries of 1 KiB: added RssAnon of a node`, `${number(addedMb)} MB`],
    ['their lateness: median, p99', `${p50} ms, ${p99} ms`],
  ];
}

/** One worker holds the only slot, and a second one makes the queue look ahead. */
async function hotKey(cluster) {
  const rows = [];
  const backlog = options.backlog;
  for (const count of [backlog / 10, backlog].map(Math.ceil)) {
    const fill = ['--size', 16, '--confirm', 5000, '--preload', count, '--no-drain'];
    const channel = await channelOf(cluster);
    await load(cluster, 'hot', ['x-message-group-by=routing-key'], fill);
    const beforeMb = anonMb(cluster.pids[0]);
    const { peak } = await withPeakMemory(cluster.pids[0], async () => {
      for (let i = 0; i < 2; i++) await channel.consume('hot0', () => {});
      await sleep(1000 * options.seconds);
    });
    await channel.deleteQueue('hot0');
    const result = `${number(beforeMb)} MB, ${number(peak.anonKib / 1024)} MB`;
    rows.push([`${number(count)} messages of one key: the leader's RssAnon after the fill, and with workers`, result]);
  }
  return rows;
}
