// Runs mixed work for half an hour, to check that nothing grows and nothing is lost.
//
// It starts `bin/warren` (after `npm run build`) with a temporary directory, or uses a running broker. For a
// running broker, --pid and --data-dir enable the figures for memory and disk. At rate 1 it uses about 40 %
// of a core, and with --protocols about one core.
//
// The work, all at the same time and at a fixed rate:
//
// - durable, quorum and transient queues, and a few hundred small ones; direct, topic, fanout and headers
//   exchanges
// - persistent and transient messages of 0 B to 1 MiB; confirms and transactions
// - consumers that ack, requeue and reject, and consumers that are slow or stop reading
// - dead letters, TTLs and priorities
// - connections, channels, queues and bindings that come and go; some connections are cut
// - a backlog that grows and is drained, twelve times in the run
// - with --protocols: AMQP 1.0, MQTT, STOMP, WebSocket, HTTP and the management API (soak/protocols.mjs). Their messages are
//   not in the columns; the summary has a line for them
//
// Every message is recorded. A message that is lost, repeated, out of order or changed is a finding. Every
// ten seconds it prints memory, data on disk, the round trip of a ping (with its own connection and thread),
// rates, messages in flight, and its own processor time, which limits the rate if it approaches 100 %.
//
// At the end it consumes all messages and prints a summary in Markdown, which compares the first quarter
// after the warm-up with the last quarter. Exit codes:
//
// - 3 if there was a finding, if messages are left, or if the broker failed; after ten minutes or more also
//   if disk, heap or latency grew, and after half an hour or more if memory grew
// - 2 if the test could not be carried out
import { once } from 'node:events';
import { appendFileSync } from 'node:fs';
import { setTimeout as delay } from 'node:timers/promises';
import { Worker } from 'node:worker_threads';
import { runningBroker, startBroker } from './soak/broker.mjs';
import { World } from './soak/client.mjs';
import { backlog, churn, pausing, shuffle, slow } from './soak/disturbances.mjs';
import * as loads from './soak/loads.mjs';
import { diskOf, heapOf, inUseOf, memoryOf, percentile, processorSeconds } from './soak/sampler.mjs';
import { number, summarise } from './soak/summary.mjs';
import { Findings } from './soak/track.mjs';
import * as option from './support/option-table.mjs';

const tickMs = 10;
const sampleMs = 10_000;
/** Samples between two readings of the heap, because each one runs warrenctl. */
const heapEverySamples = 6;
const pingsPerSecond = 50;
const drainMsMax = 180_000;
const cyclesPerRun = 12;
const endingMs = 1000;
const columns = [
  'min',
  'RSS',
  'anon',
  'heap',
  'in use',
  'disk MB',
  'p50 ms',
  'p99 ms',
  'cpu %',
  'pub/s',
  'dlv/s',
  'open',
  'found',
];

const options = option.read('node bench/soak.mjs [options]', {
  minutes: option.positive('N', 30, 'length of the run'),
  rate: option.positive('F', 1, 'factor for the rates of all loads'),
  protocols: option.flag('adds the other protocols'),
  uri: option.text('URI', 'a running broker, as amqp://guest:guest@127.0.0.1:5672'),
  pid: option.whole(undefined, 'the process of that broker'),
  'data-dir': option.text('FOLDER', 'its data directory'),
  keep: option.text('FOLDER', 'keeps the data of the started broker there'),
  out: option.text('FILE', 'appends the summary to this file'),
  program: option.text('FILE', 'starts this instead of bin/warren'),
  warrenctl: option.text('FILE', 'runs this instead of bin/warrenctl'),
});
const { minutes, rate } = options;
if (options.protocols && options.uri !== undefined) {
  console.error('soak: --protocols starts its own broker, so it cannot be combined with --uri');
  process.exit(2);
}

// Loaded on demand, because it needs the built tests.
const protocols = options.protocols ? await (await import('./soak/protocols.mjs')).Protocols.create() : null;
const broker = await openBroker();
for (const signal of ['SIGINT', 'SIGTERM']) {
  // Replaces the handler of the Workshop, which would kill the broker.
  process.removeAllListeners(signal).on(signal, () => broker.stop().then(() => process.exit(2)));
}
let isGood = false;
try {
  isGood = await soak();
  process.exitCode = isGood ? 0 : 3;
} catch (error) {
  console.error(`soak: ${error.stack}`);
  process.on('uncaughtException', () => {}); // ignore errors of clients whose broker is stopping
  process.exitCode = 2;
  await delay(endingMs); // clients may notice the end of the broker before this process does
  if (!broker.isRunning()) console.error(`soak: the broker has ended with ${broker.ending()}`);
  await broker.stop();
}
process.exit();

function openBroker() {
  if (options.uri === undefined) {
    const { keep = null, program = null, warrenctl = null } = options;
    return startBroker({ folder: keep, program, warrenctl, moreSettings: protocols?.settings ?? [] });
  }
  return runningBroker({ uri: options.uri, pid: options.pid ?? null, dataDir: options['data-dir'] ?? null });
}

async function soak() {
  const findings = new Findings();
  const world = new World(broker.uri, findings, rate);
  const startedAt = performance.now();
  const sinceStart = () => performance.now() - startedAt;
  await startLoads(world, sinceStart);
  await protocols?.start(world, Number(new URL(broker.uri).port));
  const ping = await startPing();
  ping.on('error', (error) => world.fail(new Error('the ping has failed', { cause: error })));
  startTicker(world);
  const samples = [];
  const untilMs = sinceStart() + minutes * 60_000;
  console.log(head());
  world.failed.catch(() => world.end());
  await Promise.race([sampleUntil(untilMs, { world, ping, samples, sinceStart }), world.failed]);
  const counts = countsOf(world);
  const [drained, others] = await Promise.race([Promise.all([drain(world), protocols?.finish()]), world.failed]);
  ping.postMessage('stop');
  await world.close();
  for (const track of world.tracks) track.close();
  Object.assign(drained, { disk: diskOf(broker.dataDir), rss: memoryOf(broker.pid).rss });
  const { returned, unroutable } = world;
  const stopCode = await broker.stop();
  const summary = summarise({
    samples,
    minutes,
    cycleMinutes: minutes / cyclesPerRun,
    counts: { ...counts, returned, unroutable, redelivered: sum(world.tracks, 'redelivered') },
    findings,
    drained,
    stopCode,
  });
  say(`\n${summary.text}`);
  if (others !== undefined) say(others.text);
  return summary.isGood && (others?.isGood ?? true);
}

/** Messages per second at rate 1, about 5,000 in total. */
async function startLoads(world, clock) {
  await loads.confirmed(world, 'soak.confirmed', 800);
  await loads.confirmed(world, 'soak.quorum', 300, { 'x-queue-type': 'quorum' });
  await loads.fast(world, 1200);
  await loads.routed(world, 500);
  await loads.transactions(world, 300);
  await loads.worked(world, 400);
  await loads.expiring(world, 100, true);
  await loads.expiring(world, 100, false);
  await loads.prioritised(world, 200);
  await loads.many(world, 300, 400);
  await loads.large(world, 4);
  await slow(world, 30);
  await pausing(world, 150);
  await churn(world, 3);
  await shuffle(world, 5);
  await backlog(world, 400, (minutes * 60_000) / cyclesPerRun, clock);
}

function startTicker(world) {
  let last = performance.now();
  const timer = setInterval(() => {
    const now = performance.now();
    world.tick(now - last);
    last = now;
  }, tickMs);
  world.ends.push(() => clearInterval(timer));
}

async function startPing() {
  const workerData = { uri: broker.uri, perSecond: pingsPerSecond };
  const ping = new Worker(new URL('./soak/ping.mjs', import.meta.url), { workerData });
  await nextMessage(ping);
  return ping;
}

async function nextMessage(worker) {
  const [message] = await once(worker, 'message'); // rejects if the worker has an error
  return message;
}

async function sampleUntil(untilMs, { world, ping, samples, sinceStart }) {
  let before = { at: sinceStart(), processor: processorSeconds(broker.pid), own: ownSeconds(), ...countsOf(world) };
  while (sinceStart() < untilMs) {
    await delay(Math.min(sampleMs, Math.max(1, untilMs - sinceStart())));
    if (!broker.isRunning()) throw new Error('the broker has ended');
    const answer = nextMessage(ping);
    ping.postMessage('times');
    const times = await answer;
    const now = { at: sinceStart(), processor: processorSeconds(broker.pid), own: ownSeconds(), ...countsOf(world) };
    const seconds = (now.at - before.at) / 1000;
    const sample = {
      minute: now.at / 60_000,
      ...memoryOf(broker.pid),
      heap: samples.length % heapEverySamples === 0 ? await heapOf(broker) : Number.NaN,
      inUse: inUseOf(broker),
      disk: diskOf(broker.dataDir),
      p50: percentile(times, 0.5),
      p99: percentile(times, 0.99),
      processor: ((now.processor - before.processor) / seconds) * 100,
      own: ((now.own - before.own) / seconds) * 100,
    };
    samples.push(sample);
    console.log(line(now, before, seconds, sample, world));
    before = now;
  }
}

function ownSeconds() {
  const { user, system } = process.cpuUsage();
  return (user + system) / 1e6;
}

function countsOf(world) {
  const { published, delivered, confirmed, connections, retried, held } = world;
  return { published, delivered, confirmed, connections, retried, held };
}

/** Stops publishing and consumes all remaining messages. */
async function drain(world) {
  world.isPublishing = false;
  for (const stop of world.stops) stop();
  for (const settle of world.settles) await settle();
  console.log(`publishing has ended, ${world.openCount} messages are under way`);
  const giveUpAt = performance.now() + drainMsMax;
  while (world.openCount > 0 && performance.now() < giveUpAt) await delay(100);
  await delay(1000); // wait for repeated and returned messages
  world.end();
  return { isEmpty: world.openCount === 0, left: world.openCount };
}

function head() {
  return columns.map((name) => name.padStart(8)).join('');
}

function line(now, before, seconds, sample, world) {
  const cells = [
    (now.at / 60_000).toFixed(1),
    ...['rss', 'anon', 'heap', 'inUse', 'disk', 'p50', 'p99', 'processor', 'own'].map((name) => number(sample[name])),
    ...['published', 'delivered'].map((name) => Math.round((now[name] - before[name]) / seconds)),
    world.openCount,
    world.findings.total,
  ];
  return cells.map((cell) => String(cell).padStart(8)).join('');
}

function sum(items, name) {
  return items.reduce((total, item) => total + item[name], 0);
}

function say(text) {
  console.log(text);
  if (options.out !== undefined) appendFileSync(options.out, `${text}\n`);
}
