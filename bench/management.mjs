// Measures the management API of one node with many queues: `node bench/management.mjs`, after `npm run build`. Every
// queue has a message, so every queue has counters and samples. The first table shows how long uncached requests take,
// and how long they block the event loop. The second one shows the processor time of the node while dashboards ask for
// the overview and a page of queues every 5 s. Needs Linux.
import { readFileSync } from 'node:fs';
import { Agent, get } from 'node:http';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { connect } from 'amqplib';
import { WarrenNode } from './support/broker-node.mjs';
import { declareQueues } from './support/declarer.mjs';
import { describeMachine, markdownTable, median, number } from './support/figures.mjs';
import * as option from './support/option-table.mjs';
import { findFreePort } from './support/serving.mjs';
import { Workshop } from './support/workshop.mjs';

const options = option.read('node bench/management.mjs [options]', {
  queues: option.whole(10_000, 'queues on the node'),
  repeats: option.whole(10, 'repetitions of each request'),
  dashboards: option.whole(100, 'simulated dashboards'),
  seconds: option.seconds(15, 'length of each measurement of processor time'),
});

const refreshMs = 5000;
/**
 * The number of refreshes before the measurement: as many as 100 dashboards make in five minutes. Without this warm-up,
 * the result would include the work of V8's compiler.
 */
const warmupRefreshes = 6000;
/** Time for the probe to handle a signal. */
const signalMs = 200;
const overview = '/api/overview?lengths_age=60&lengths_incr=5&msg_rates_age=60&msg_rates_incr=5';
const page = '/api/queues?page=1&page_size=100';
const longestFirst = `${page}&sort=messages&sort_reverse=true`;
const requests = [
  ['overview with histories', overview],
  ['page of 100 queues', page],
  ['page, filtered by a pattern', `${page}&name=7.*1&use_regex=true`],
  ['page, sorted by length', longestFirst],
  ['page, sorted by a rate', `${page}&sort=message_stats.publish_details.rate`],
  ['all queues, two columns', '/api/queues?columns=name,messages'],
  ['all queues', '/api/queues?'],
];

class ManagedNode extends WarrenNode {
  #agent = new Agent({ keepAlive: true });
  #probeFile = join(this.folder, 'longest-delay');
  #httpPort = 0;

  async prepare() {
    await super.prepare();
    this.#httpPort = await findFreePort();
  }

  launch() {
    const { command, args, environment } = super.launch();
    const probe = new URL('support/loop-probe.mjs', import.meta.url).href;
    const settings = [`management.tcp.port=${this.#httpPort}`, 'management.tcp.ip=127.0.0.1', 'prometheus.tcp.port=0'];
    return {
      command,
      args: ['--import', probe, ...args, ...settings.flatMap((setting) => ['--set', setting])],
      environment: { ...environment, LOOP_PROBE_FILE: this.#probeFile },
    };
  }

  /** Returns the milliseconds until the last byte of the response. */
  ask(path) {
    const startMs = performance.now();
    const target = { host: '127.0.0.1', port: this.#httpPort, path, auth: 'guest:guest', agent: this.#agent };
    return new Promise((resolve, reject) => {
      get({ ...target, headers: { 'accept-encoding': 'gzip' } }, (response) => {
        if (response.statusCode !== 200) reject(new Error(`${path}: status ${response.statusCode}`));
        response.resume().on('end', () => resolve(performance.now() - startMs));
      }).on('error', reject);
    });
  }

  async longestDelayMs(work) {
    process.kill(this.pid, 'SIGUSR2');
    await sleep(signalMs);
    await work();
    process.kill(this.pid, 'SIGUSR2');
    await sleep(signalMs);
    return Number(readFileSync(this.#probeFile, 'utf8'));
  }

  /** Returns the user and system time of all threads. Linux counts the time in ticks of 10 ms. */
  processorMs() {
    const fields = readFileSync(`/proc/${this.pid}/stat`, 'utf8').split(') ')[1].split(' ');
    return (Number(fields[11]) + Number(fields[12])) * 10;
  }
}

async function fill(node, count) {
  await declareQueues(node.port, { prefix: 'q', count, isDurable: true });
  const connection = await connect(`amqp://127.0.0.1:${node.port}`);
  const channel = await connection.createConfirmChannel();
  for (let i = 0; i < count; i++) {
    for (let k = 0; k <= i % 3; k++) channel.sendToQueue(`q${i}`, Buffer.from('message'));
  }
  await channel.waitForConfirms();
  await connection.close();
}

async function measureRequest(node, path) {
  const firstMs = await node.ask(path);
  const times = [];
  const delayMs = await node.longestDelayMs(async () => {
    for (let i = 0; i < options.repeats; i++) times.push(await node.ask(`${path}&unshared=${i}`));
  });
  return [firstMs, median(times), Math.max(...times), delayMs].map(number);
}

/** Returns the percentage of one core. The refreshes of the dashboards are spread evenly. */
async function measureDashboards(node, paths) {
  const [startMs, usedMs] = [performance.now(), node.processorMs()];
  const answers = [];
  for (let atMs = 0; atMs < options.seconds * 1000; atMs += refreshMs / options.dashboards) {
    await sleep(Math.max(0, startMs + atMs - performance.now()));
    answers.push(...paths.map((path) => node.ask(path)));
  }
  await Promise.all(answers);
  return number((100 * (node.processorMs() - usedMs)) / (performance.now() - startMs));
}

const workshop = new Workshop();
const node = new ManagedNode(workshop);
try {
  await node.start();
  await fill(node, options.queues);
  await sleep(refreshMs); // until the queues have samples
  console.log(`${describeMachine()}; ${options.queues} queues\n`);
  const rows = [];
  for (const [name, path] of requests) rows.push([name, ...(await measureRequest(node, path))]);
  console.log(markdownTable(['request', 'first ms', 'median ms', 'slowest ms', 'longest block ms'], rows), '\n');
  for (let i = 0; i < warmupRefreshes; i++) await Promise.all([node.ask(overview), node.ask(page)]);
  await sleep(refreshMs);
  const loads = [
    [`${options.dashboards} dashboards`, await measureDashboards(node, [overview, page])],
    ['the same, sorted by length', await measureDashboards(node, [overview, longestFirst])],
    ['no requests', await measureDashboards(node, [])],
  ];
  console.log(markdownTable(['load', '% of a core'], loads));
} finally {
  await node.discard();
  workshop.close();
}
