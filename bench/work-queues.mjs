// Measures message groups, deduplication, delayed retries and delivery rates on three nodes with a quorum queue:
// `node bench/work-queues.mjs`, after `npm run build`. Needs a C compiler for amqpbench. Prints a Markdown table.
import { setTimeout as sleep } from 'node:timers/promises';
import { connect } from 'amqplib';
import { clusterKinds } from './support/clusters.mjs';
import { markdownTable, median, number } from './support/figures.mjs';
import { LoadGenerator } from './support/load.mjs';
import { readMemory } from './support/memory.mjs';
import * as option from './support/option-table.mjs';
import { printReport } from './support/suite.mjs';
import { Workshop } from './support/workshop.mjs';

/** V8 needs this long under load to compile a node. */
const WARMUP_SECONDS = 8;
const DEDUPLICATION = 'x-message-deduplication=true';
const scenarios = { groups, deduplication, keys: waitingKeys, rate, retries, delayed, 'hot-key': hotKey };
const options = option.read('node bench/work-queues.mjs [options]', {
  only: option.someOf(Object.keys(scenarios)),
  rounds: option.rounds(3, 'runs with and without groups or deduplication'),
  seconds: option.seconds(4),
  retries: option.whole(100_000, 'messages that wait for their retry'),
  timeout: option.whole(1500, 'milliseconds after which a node counts as dead; raise it on a busy machine'),
  failures: option.whole(5000, 'messages that fail per second'),
  backlog: option.whole(500_000, 'waiting keys; delayed messages, or messages of one key, before the healthy jobs'),
});

const workshop = new Workshop();
const generator = new LoadGenerator(workshop, 'amqpbench');
const rows = [];
for (const name of options.only) {
  const cluster = new clusterKinds.warren(workshop, 3);
  // The memory alarm and the heap of a container with 2 GiB.
  cluster.settings = ['vm_memory_high_watermark.absolute=819MiB', `cluster.node_timeout=${options.timeout}`];
  if (options.timeout > 1500) cluster.settings.push('cluster.slow_node_delay=600000');
  cluster.variables = { NODE_OPTIONS: `${process.env.NODE_OPTIONS ?? ''} --max-old-space-size=1024` };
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
  const result = await compareRates(cluster, 'x-message-group-by=routing-key', [...keys, ...workers]);
  return [['10,000 keys, 30 workers with prefetch 10', `${result} without groups`]];
}

/** The workload MQ. The messages for both queues have keys. */
async function deduplication(cluster) {
  const publisher = ['--distinct-keys', '--size', 1024, '--confirm', 200, '--duration', options.seconds];
  const result = await compareRates(cluster, DEDUPLICATION, [...publisher, '--prefetch', 500, '--ack-every', 50]);
  return [['MQ with distinct keys', `${result} without deduplication`]];
}

/** Alternates between a queue with the argument and one without it. */
async function compareRates(cluster, argument, words) {
  const rates = { plain: [], changed: [] };
  for (let round = 0; round <= options.rounds; round++) {
    for (const [name, runs] of Object.entries(rates)) {
      const figures = await load(cluster, name, name === 'changed' ? [argument] : [], words);
      if (round > 0) runs.push(figures.consumed_per_s); // the first round is the warm-up
    }
  }
  const [plain, changed] = [median(rates.plain), median(rates.changed)];
  return `${number(changed)}/s, ${number((100 * changed) / plain)} % of the rate`;
}

/** The backlog is there before the policy, so only the keys add memory. The first publish waits until they are read. */
async function waitingKeys(cluster) {
  const fill = ['--distinct-keys', '--size', 100, '--confirm', 5000, '--preload', options.backlog, '--no-drain'];
  await load(cluster, 'keys', [], fill);
  const before = anonMb(cluster.pids[0]);
  await cluster.setPolicy('keys', '^keys0$', JSON.stringify({ 'message-deduplication': true }));
  const model = await connect(`amqp://127.0.0.1:${cluster.ports[0]}`);
  const channel = await model.createConfirmChannel();
  const startMs = performance.now();
  channel.sendToQueue('keys0', Buffer.alloc(100), { headers: { 'x-deduplication-header': 'new' } });
  await channel.waitForConfirms();
  const seconds = (performance.now() - startMs) / 1000;
  const addedMb = anonMb(cluster.pids[0]) - before;
  await model.close();
  const title = `${number(options.backlog)} waiting keys: added RssAnon of the leader, time to read them`;
  return [[title, `${number(addedMb)} MB, ${number(seconds)} s`]];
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

/** All messages fail once, and wait for a day. */
async function delayed(cluster) {
  const policy = { 'delayed-retry-type': 'all', 'delayed-retry-min': 86_400_000 };
  return behindBacklog(cluster, 'delayed messages', policy, {}, (channel, message) => {
    const { deliveryTag } = message.fields;
    if (deliveryTag % 500 === 0 || deliveryTag >= options.backlog) channel.nack(message, true);
  });
}

/** The worker keeps the first message, which blocks all others. */
async function hotKey(cluster) {
  const [policy, changed] = ['routing-key', 'header:customer'].map((key) => ({ 'message-group-by': key }));
  return behindBacklog(cluster, 'messages of one key', policy, changed, () => {});
}

/**
 * Sends healthy jobs behind a backlog that cannot run: at first, after a failover, and after a restart of the two other nodes.
 * Then it changes the policy, and purges the queue.
 */
async function behindBacklog(cluster, title, policy, changed, onStuck) {
  const setPolicy = (keys) => cluster.setPolicy('jobs', '^jobs0$', JSON.stringify({ 'max-length': 1e9, ...keys }));
  await setPolicy(policy);
  await load(cluster, 'jobs', [], ['--size', 16, '--confirm', 5000, '--preload', options.backlog, '--no-drain']);
  const worst = { mb: 0, pauseMs: 0, alarms: 0 };
  const watch = setInterval(() => cluster.pids.forEach((_, index) => void observe(cluster, index, worst)), 500);
  const seconds = [await passHealthy(cluster, 0, onStuck)];
  await cluster.control(1, 'peek_messages', 'jobs0', '--count', '100');
  process.kill(cluster.pids[0], 'SIGKILL');
  seconds.push(await passHealthy(cluster, 1, onStuck));
  await cluster.startAgain();
  const isSynced = (text) => /^warren_queue_under_replicated\S* 0/m.test(text);
  while (!(await Promise.all(cluster.nodes.map(scrape))).every(isSynced)) await sleep(500);
  for (const pid of cluster.pids.slice(1)) process.kill(pid, 'SIGKILL');
  await sleep(1000);
  await cluster.startAgain();
  seconds.push(await passHealthy(cluster, 0, onStuck));
  const listed = await cluster.control(0, 'list_queues', '--no-table-headers', 'messages');
  await setPolicy(changed);
  await sleep(5000);
  await cluster.control(0, 'purge_queue', 'jobs0');
  clearInterval(watch);
  await Promise.all(cluster.pids.map((_, index) => observe(cluster, index, worst)));
  return [
    [
      `100 healthy jobs behind ${number(options.backlog)} ${title}: at first, after a failover, after a restart`,
      seconds.map((each) => `${number(each)} s`).join(', '),
    ],
    ['messages that still wait after the restart', number(Number(listed))],
    [
      'highest memory of a node, longest pause, memory alarms',
      `${number(worst.mb)} MB, below ${worst.pauseMs} ms, ${worst.alarms}`,
    ],
  ];
}

/** Returns the seconds until a worker has received 100 new jobs with keys of their own. */
async function passHealthy(cluster, index, onStuck) {
  const startMs = performance.now();
  const model = await connect(`amqp://127.0.0.1:${cluster.ports[index]}`);
  model.on('error', () => {}); // its node is killed
  const channel = await model.createConfirmChannel();
  await channel.bindQueue('jobs0', 'amq.fanout', '');
  for (let i = 0; i < 100; i++) channel.publish('amq.fanout', `healthy${i}`, Buffer.alloc(16), { persistent: true });
  await channel.waitForConfirms();
  await channel.prefetch(2000);
  let left = 100;
  const { consumerTag } = await channel.consume('jobs0', (message) => {
    if (message.fields.exchange !== 'amq.fanout') return onStuck(channel, message);
    channel.ack(message);
    left--;
  });
  while (left > 0) await sleep(20);
  const seconds = (performance.now() - startMs) / 1000;
  console.error(`the healthy jobs have passed after ${number(seconds)} s`);
  await channel.cancel(consumerTag);
  await model.close();
  return seconds;
}

/** Returns no text if the node was killed. */
function scrape({ ports }) {
  const answer = fetch(`http://127.0.0.1:${ports.prometheus}/metrics`);
  return answer.then((each) => each.text()).catch(() => '');
}

/** Adds the figures of a node to `worst`. */
async function observe({ nodes, pids }, index, worst) {
  worst.mb = Math.max(worst.mb, anonMb(pids[index]) || 0);
  const text = await scrape(nodes[index]);
  if (/^rabbitmq_alarms_memory_used_watermark\S* 1/m.test(text)) worst.alarms++;
  const buckets = [...text.matchAll(/^warren_event_loop_delay_seconds_bucket.*le="(.+?)".* (\d+)$/gm)];
  const highest = buckets.find((bucket) => bucket[2] === buckets.at(-1)[2]);
  if (highest !== undefined)
    worst.pauseMs = Math.max(worst.pauseMs, 1000 * Number(highest[1].replace('Inf', 'Infinity')));
}
