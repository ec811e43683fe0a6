// Measures a shovel between two brokers, and the memory of idle shovels. Warren's runs between two Warren nodes, and
// RabbitMQ's between two RabbitMQ nodes. The pairs take turns. Prints Markdown tables of medians.
//
// The shovel runs on the source with `on-confirm`, and moves a backlog of persistent 1 KiB messages between durable
// classic queues. The clock runs from the first tenth of the backlog to its end, so the start of the shovel is left out.
// `migrate` moves the same backlog from RabbitMQ to Warren with `warrenctl migrate`.
import { readFileSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { connect } from 'amqplib';
import { brokerKinds } from './support/broker-node.mjs';
import { declareQueues } from './support/declarer.mjs';
import { describeMachine, markdownTable, median, number } from './support/figures.mjs';
import { backlogQueue, LoadGenerator } from './support/load.mjs';
import { exitWithUsage, readOptions } from './support/options.mjs';
import { findFreePort, waitUntilListening } from './support/serving.mjs';
import { Workshop } from './support/workshop.mjs';

const usage = `node bench/shovel.mjs [options]
  --only LIST      scenarios (rate,idle,migrate)
  --brokers LIST   brokers to measure (warren,rabbitmq)
  --rounds N       transfers of each broker, after one to warm up (3)
  --messages N     messages of each transfer (100000)
  --links N        idle shovels (1000)
  --seconds S      seconds of rest before the memory is read (10)`;
const withinMs = 600_000;

const values = readOptions(usage, {
  only: { type: 'string', default: 'rate,idle,migrate' },
  brokers: { type: 'string', default: 'warren,rabbitmq' },
  rounds: { type: 'string', default: '3' },
  messages: { type: 'string', default: '100000' },
  links: { type: 'string', default: '1000' },
  seconds: { type: 'string', default: '10' },
});
const [keys, names] = [values.only.split(','), values.brokers.split(',')];
const [rounds, count, links, seconds] = ['rounds', 'messages', 'links', 'seconds'].map((key) => Number(values[key]));
const isValid =
  keys.every((key) => ['rate', 'idle', 'migrate'].includes(key)) &&
  names.every((name) => name in brokerKinds) &&
  [rounds, count, links, seconds].every((value) => Number.isInteger(value) && value > 0);
if (!isValid) exitWithUsage(usage);

const workshop = new Workshop();
const generator = new LoadGenerator(workshop);
const usable = names.filter((name) => {
  const reason = brokerKinds[name].missing();
  if (reason !== null) console.error(`skipped: ${reason}`);
  return reason === null;
});
console.log(`${describeMachine()}; medians of ${rounds} x ${number(count)} messages`);
if (keys.includes('rate')) await compareRates();
if (keys.includes('idle')) await compareMemory();
if (keys.includes('migrate') && usable.length === 2) await measureMigration();
workshop.close();

/** With another kind of destination, the destination pulls the messages by a migration. */
async function startPair(name, toName = name) {
  const [from, to] = [new brokerKinds[name](workshop), new brokerKinds[toName](workshop)];
  const isMigration = toName !== name;
  const serve = async (node) => {
    const port = await findFreePort();
    node.settings = [`management.tcp.port=${port}`, 'management.tcp.ip=127.0.0.1'];
    return port;
  };
  const fromPort = await serve(from);
  const port = isMigration ? await serve(to) : fromPort;
  // A setting of a plugin enables it.
  if (name === 'warren') from.settings.push('plugins.rabbitmq_shovel.predeclared=false');
  else from.plugins = ['rabbitmq_shovel', 'rabbitmq_management'];
  await from.start();
  await to.start();
  for (const each of [fromPort, port]) await waitUntilListening(each);
  const call = async (method, path, body) => {
    const headers = { authorization: `Basic ${btoa('guest:guest')}`, 'content-type': 'application/json' };
    const response = await fetch(`http://127.0.0.1:${port}/api/${path}`, { method, headers, body });
    const text = await response.text();
    if (!response.ok) throw new Error(`${method} ${path}: ${response.status} ${text}`);
    return text;
  };
  const migrate = (input) => call('POST', 'operations/migration_step', JSON.stringify(input));
  const set = async (queue) => {
    if (isMigration) {
      await migrate({ step: 'start', url: `http://guest:guest@127.0.0.1:${fromPort}` });
      return migrate({ step: 'finish', force: true }); // our own connection stays on the source
    }
    const uris = { 'src-uri': 'amqp://', 'dest-uri': `amqp://127.0.0.1:${to.port}` };
    const value = { ...uris, 'src-queue': queue, 'dest-queue': queue, 'ack-mode': 'on-confirm' };
    return call('PUT', `parameters/shovel/%2F/${queue}`, JSON.stringify({ value }));
  };
  const remove = (queue) =>
    isMigration ? migrate({ step: 'finish', force: true }) : call('DELETE', `parameters/shovel/%2F/${queue}`);
  const models = await Promise.all([from, to].map((node) => connect(`amqp://127.0.0.1:${node.port}`)));
  const [source, destination] = await Promise.all(models.map((model) => model.createChannel()));
  const discard = async () => {
    for (const model of models) await model.close();
    for (const node of [from, to]) await node.discard();
  };
  return { title: `${name} ${from.version}`, from, to, source, destination, set, remove, discard, runs: [] };
}

/** Returns the first result of `read` that is at least `least`. */
async function reached(least, read) {
  for (const untilMs = performance.now() + withinMs; performance.now() < untilMs; await sleep(10)) {
    const value = await read();
    if (value >= least) return value;
  }
  throw new Error(`${read} is below ${least} after ${withinMs} ms`);
}

/** User and system time, which Linux counts in hundredths of a second. */
function cpuUsOf({ pid }) {
  const fields = readFileSync(`/proc/${pid}/stat`, 'latin1').split(') ')[1].split(' ');
  return (Number(fields[11]) + Number(fields[12])) * 10_000;
}

async function transfer({ from, to, source, destination, set, remove }) {
  await generator.fill(from, { count, size: 1024, quietMs: 500, withinMs });
  const arrived = async () => (await destination.assertQueue(backlogQueue)).messageCount;
  const mark = async (least) => [await reached(least, arrived), performance.now(), cpuUsOf(from), cpuUsOf(to)];
  await arrived();
  const [first] = await Promise.all([mark(count / 10), set(backlogQueue)]);
  const [moved, ms, fromUs, toUs] = (await mark(count)).map((value, index) => value - first[index]);
  await sleep(500); // for the last acknowledgements
  await remove(backlogQueue);
  const left = (await source.deleteQueue(backlogQueue)).messageCount;
  const { messageCount } = await destination.deleteQueue(backlogQueue);
  if (left > 0 || messageCount !== count) throw new Error(`${messageCount} of ${count} arrived, ${left} are left`);
  return { rate: (moved * 1000) / ms, fromUs: fromUs / moved, toUs: toUs / moved };
}

async function compareRates() {
  const pairs = [];
  for (const name of usable) pairs.push(await startPair(name));
  for (let round = 0; round <= rounds; round++) {
    for (const pair of round % 2 === 0 ? pairs : pairs.toReversed()) {
      const figures = await transfer(pair);
      if (round > 0) pair.runs.push(figures);
      console.error(`${pair.title}: ${number(figures.rate)}/s`);
    }
  }
  const medians = pairs.map(({ runs }) => ['rate', 'fromUs', 'toUs'].map((key) => median(runs.map((run) => run[key]))));
  const rows = medians.map((row, at) => [pairs[at].title, ...row.map(number), `${number(medians[0][0] / row[0])}x`]);
  const columns = ['messages/s', 'CPU per message: source and shovel, µs', 'destination, µs', 'first row / this row'];
  console.log(`\n${markdownTable(['shovel', ...columns], rows)}`);
  for (const pair of pairs) await pair.discard();
}

/** The broker with the greater CPU time for each message limits the rate. */
async function measureMigration() {
  const pair = await startPair('rabbitmq', 'warren');
  const runs = [];
  for (let round = 0; round <= rounds; round++) runs.push(await transfer(pair));
  const medians = ['rate', 'fromUs', 'toUs'].map((key) => number(median(runs.slice(1).map((run) => run[key]))));
  const columns = ['migration from', 'messages/s', 'CPU per message: source, µs', 'Warren, µs'];
  console.log(`\n${markdownTable(columns, [[pair.title, ...medians]])}`);
  await pair.discard();
}

/** The queues exist before the first reading, so the difference belongs to the shovels and their connections. */
async function compareMemory() {
  const rows = [];
  for (const name of usable) {
    const { title, from, to, source, destination, set, discard } = await startPair(name);
    const queues = Array.from({ length: links }, (_, index) => `link${index}`);
    for (const { port } of [from, to]) await declareQueues(port, { prefix: 'link', count: links, isDurable: true });
    await sleep(seconds * 1000);
    const beforeKib = from.memory().rssKib;
    for (let at = 0; at < links; at += 20) await Promise.all(queues.slice(at, at + 20).map((queue) => set(queue)));
    for (const queue of queues) source.sendToQueue(queue, Buffer.alloc(1024), { persistent: true });
    for (const queue of queues) await reached(1, async () => (await destination.checkQueue(queue)).messageCount);
    const beforeUs = cpuUsOf(from);
    await sleep(seconds * 1000);
    const addedMb = ((from.memory().rssKib - beforeKib) * 1024) / 1e6;
    rows.push([title, number(addedMb), number((cpuUsOf(from) - beforeUs) / seconds / 10_000)]);
    await discard();
  }
  console.log(`\n${markdownTable([`${number(links)} idle shovels`, 'added RSS, MB', 'CPU, % of a processor'], rows)}`);
}
