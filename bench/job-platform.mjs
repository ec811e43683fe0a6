// Measures a job platform on three nodes with quorum queues: a fair share of the workers, the search for a running job, and
// scheduled jobs. Run `node bench/job-platform.mjs` after `npm run build`. Needs a C compiler for amqpbench. Prints a
// Markdown table.
import { setTimeout as sleep } from 'node:timers/promises';
import { connect } from 'amqplib';
import { clusterKinds } from './support/clusters.mjs';
import { markdownTable, median, number } from './support/figures.mjs';
import { LoadGenerator } from './support/load.mjs';
import { readMemory } from './support/memory.mjs';
import * as option from './support/option-table.mjs';
import { printReport } from './support/suite.mjs';
import { Workshop } from './support/workshop.mjs';

const FAIR = JSON.stringify({ 'message-group-by': 'routing-key', 'message-group-order': 'fair' });
const MONTH_MS = 30 * 86_400_000;
const IMPORT_JOB_MS = 2000;
const BODY = Buffer.alloc(100);
const scenarios = { share, search, schedule, unscheduled };
const options = option.read('node bench/job-platform.mjs [options]', {
  only: option.someOf(Object.keys(scenarios)),
  seconds: option.seconds(8),
  rest: option.whole(60, 'seconds in which the nodes can return the garbage of a failover'),
  backlog: option.whole(1_000_000, 'waiting or scheduled jobs'),
  due: option.whole(200, 'jobs that become due per second'),
  timeout: option.whole(1500, 'milliseconds after which a node counts as dead; raise it on a busy machine'),
});

const workshop = new Workshop();
const generator = new LoadGenerator(workshop, 'amqpbench');
const rows = [];
for (const name of options.only) {
  const cluster = new clusterKinds.warren(workshop, 3);
  // The memory alarm and the heap of a container with 512 MiB.
  cluster.settings = ['vm_memory_high_watermark.absolute=307MiB', `cluster.node_timeout=${options.timeout}`];
  if (options.timeout > 1500) cluster.settings.push('cluster.slow_node_delay=600000');
  cluster.variables = { NODE_OPTIONS: `${process.env.NODE_OPTIONS ?? ''} --max-old-space-size=256` };
  try {
    await cluster.start();
    rows.push(...(await scenarios[name](cluster)));
  } finally {
    await cluster.discard();
  }
}
printReport([], markdownTable(['measure', 'result'], rows));
workshop.close();

/** Returns a channel on which `amq.fanout` leads to the queue `jobs0`. The node of the first call leads that queue. */
async function channelOf({ ports }, index) {
  const model = await connect(`amqp://127.0.0.1:${ports[index]}`, { noDelay: true });
  const channel = await model.on('error', () => {}).createConfirmChannel(); // the cluster stops first
  await channel.assertQueue('jobs0', { arguments: { 'x-queue-type': 'quorum' } });
  await channel.bindQueue('jobs0', 'amq.fanout', '');
  return channel;
}

async function publish(channel, count, key, propertiesOf = () => ({})) {
  for (let i = 0; i < count; i++) {
    channel.publish('amq.fanout', key, BODY, { persistent: true, ...propertiesOf(i) });
    if (i % 2000 === 1999) await channel.waitForConfirms();
  }
  await channel.waitForConfirms();
}

async function until(condition) {
  while (!(await condition())) await sleep(2);
}

/** Ten workers with prefetch 1 get 100 jobs of 10 ms: alone, and right after they have all begun a job of an import. */
async function share(cluster) {
  await cluster.setPolicy('jobs', '^jobs0$', FAIR);
  const publisher = await channelOf(cluster, 0);
  const counts = { started: 0, done: 0 };
  let isWorking = true;
  for (let i = 0; i < 10; i++) {
    const worker = await channelOf(cluster, i % 3);
    await worker.prefetch(1);
    await worker.consume('jobs0', async (job) => {
      const isShort = job.fields.routingKey === 'short';
      if (!isShort) counts.started++;
      await sleep(isShort ? 10 : IMPORT_JOB_MS);
      if (isShort) counts.done++;
      if (isWorking) worker.ack(job);
    });
  }
  const shortJobsMs = async () => {
    const startMs = performance.now();
    counts.done = 0;
    await publish(publisher, 100, 'short');
    await until(() => counts.done === 100);
    return performance.now() - startMs;
  };
  const alone = [];
  while (alone.length < 5) alone.push(await shortJobsMs());
  await publish(publisher, 1000, 'import');
  await until(() => counts.started >= 10);
  const besideMs = await shortJobsMs();
  isWorking = false;
  const factor = ((besideMs - IMPORT_JOB_MS) / median(alone)).toFixed(2);
  return [
    ['100 short jobs alone', `${number(median(alone))} ms`],
    ['beside an import', `${number(besideMs)} ms: one job of the import, plus ${factor} times their time alone`],
  ];
}

/** The first 1,000 jobs run. A node that does not lead the queue is asked for ten of them, right after the backlog has arrived. */
async function search(cluster) {
  await cluster.setPolicy('jobs', '^jobs0$', FAIR);
  await publish(await channelOf(cluster, 0), 1000, 'first', (i) => ({ messageId: `job${i}` }));
  const queue = ['--queue-prefix', 'jobs', '--queue-args', 'x-queue-type=quorum', '--durable', '--persistent'];
  const worker = await channelOf(cluster, 1);
  let runningCount = 0;
  await worker.prefetch(1000);
  await worker.consume('jobs0', () => runningCount++);
  await until(() => runningCount === 1000);
  const api = `http://127.0.0.1:${cluster.nodes[2].ports.management}/api`;
  const get = async (path) =>
    (await fetch(api + path, { headers: { authorization: `Basic ${btoa('guest:guest')}` } })).json();
  await get('/overview'); // the first request loads the code of the API, and that of fetch
  const backlog = ['--size', 100, '--confirm', 5000, '--preload', options.backlog, '--no-drain'];
  await generator.run({ port: cluster.ports[0], pid: cluster.pids[0] }, [...queue, ...backlog], { withinMs: 600_000 });
  const times = [];
  for (let id = 999; id >= 0; id -= 111) {
    const startMs = performance.now();
    const { items } = await get(`/queues/%2F/jobs0/messages?count=1&message_id=job${id}`);
    if (items?.[0]?.unacknowledged === undefined) throw new Error(`job${id} was not found as running`);
    times.push(performance.now() - startMs);
  }
  const result = `${number(median(times))} ms, ${number(Math.max(...times))} ms`;
  return [[`finding a running job beside ${number(options.backlog)} others: median, longest`, result]];
}

function at(timeMs) {
  return { headers: { 'x-opt-delivery-time': Math.round(timeMs) } };
}

/** Publishes the backlog, and returns a function for the memory that each node has gained since before it. */
async function addBacklog(cluster, timeOf) {
  const importer = await channelOf(cluster, 0);
  const restingMb = async (seconds = options.seconds) => {
    await sleep(1000 * seconds);
    return cluster.pids.map((pid) => readMemory(pid).anonKib / 1024);
  };
  // Ordinary jobs first grow the heaps and the caches that any load needs.
  await publish(importer, Math.ceil(options.backlog / 5), '');
  await importer.purgeQueue('jobs0');
  const before = await restingMb();
  await publish(importer, options.backlog, '', () => at(timeOf()));
  return async (seconds) => (await restingMb(seconds)).map((mb, i) => `${number(mb - before[i])} MB`);
}

/** For comparison with `schedule`: the same jobs, with a time that has passed. */
async function unscheduled(cluster) {
  const added = await addBacklog(cluster, () => Date.now() - MONTH_MS);
  return [
    [
      `${number(options.backlog)} ready jobs: added RssAnon of the leader and the followers`,
      (await added()).join(', '),
    ],
  ];
}

/** Schedules the backlog for next month, and then measures other jobs: at first, and after the leader was killed. */
async function schedule(cluster) {
  const added = await addBacklog(cluster, () => Date.now() + MONTH_MS * (1 + Math.random()));
  const memory = (await added()).join(', ');
  const [publisher, worker] = [await channelOf(cluster, 1), await channelOf(cluster, 2)];
  let waits;
  await worker.prefetch(100);
  await worker.consume('jobs0', (job) => {
    const { fields, properties } = job;
    waits[fields.routingKey].set(properties.messageId, Date.now() - properties.headers['x-opt-delivery-time']);
    worker.ack(job);
  });
  /** The ordinary jobs have the time of their publish. @param begin returns when the measured time begins */
  const measure = async (begin) => {
    waits = { due: new Map(), ordinary: new Map() };
    const count = Math.ceil(options.due * options.seconds);
    const startMs = Date.now() + 2000;
    await publish(publisher, count, 'due', (i) => ({ ...at(startMs + (1000 * i) / options.due), messageId: `${i}` }));
    await begin();
    const fromMs = Date.now();
    let sent = 0;
    for (; Date.now() < startMs + 1000 * options.seconds || sent === 0; await sleep(20)) {
      publisher.publish('amq.fanout', 'ordinary', BODY, {
        persistent: true,
        ...at(Date.now()),
        messageId: `${sent++}`,
      });
    }
    await until(() => waits.due.size === count && waits.ordinary.size === sent);
    const due = [...waits.due].filter(([id]) => startMs + (1000 * id) / options.due >= fromMs);
    return [due, [...waits.ordinary]].map((pairs) => quantiles(pairs.map(([, ms]) => ms))).join('; ');
  };
  const calm = await measure(() => {});
  const killed = await measure(async () => {
    await cluster.stopNode(0, 'SIGKILL');
    await publisher.checkQueue('jobs0'); // the new leader answers
  });
  const title = `${number(options.backlog)} jobs for next month`;
  return [
    [`${title}: added RssAnon of the leader and the followers`, memory],
    ['lateness of due jobs: median, p99, longest; the same for ordinary jobs', calm],
    ['the same from the first answer of a new leader', killed],
    ['added RssAnon of the two other nodes after that', (await added()).slice(1).join(', ')],
    [`the same ${options.rest} s later`, (await added(options.rest)).slice(1).join(', ')],
  ];
}

function quantiles(values) {
  values.sort((a, b) => a - b);
  return [0.5, 0.99, 1].map((share) => `${values[Math.ceil(share * values.length) - 1]} ms`).join(', ');
}
