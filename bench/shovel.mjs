// Measures a shovel between two brokers, and the memory of idle shovels. Warren's runs between two Warren nodes, and
// RabbitMQ's between two RabbitMQ nodes. Prints Markdown tables of medians. The exit code is 1 if a run failed.
//
// The shovel runs on the source with `on-confirm`, and moves a backlog of persistent 1 KiB messages between durable
// classic queues. The clock runs from the first tenth of the backlog to its end, so the start of the shovel is left out.
// `migrate` moves the same backlog from RabbitMQ to Warren with `warrenctl migrate`.
import { readFileSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { connect } from 'amqplib';
import { brokerKinds, managementOn } from './support/broker-node.mjs';
import { declareQueues } from './support/declarer.mjs';
import { less, more, number } from './support/figures.mjs';
import { backlogQueue, LoadGenerator } from './support/load.mjs';
import * as option from './support/option-table.mjs';
import { runSuite } from './support/suite.mjs';
import { Workshop } from './support/workshop.mjs';

const withinMs = 600_000;

const options = option.read('node bench/shovel.mjs [options]', {
  only: option.someOf(['rate', 'idle', 'migrate']),
  brokers: option.brokers(brokerKinds),
  rounds: option.rounds(3, 'transfers of each broker, after one to warm up'),
  messages: option.whole(100_000, 'messages of each transfer'),
  links: option.whole(1000, 'idle shovels'),
  seconds: option.seconds(10, 'seconds of rest before the memory is read'),
});
const { only, brokers, messages: count, links, seconds } = options;

const workshop = new Workshop();
const generator = new LoadGenerator(workshop);
const transfers = {
  options,
  // The broker with the greater CPU time for each message limits the rate.
  figures: [
    more('rate', '/s', 'rate'),
    less('CPU per message of the source', 'us', 'fromUs'),
    less('CPU per message of the destination', 'us', 'toUs'),
  ],
  each: `${number(count)} messages`,
  run: transfer,
};
if (only.includes('rate')) await runSuite({ ...transfers, scenarios: [{ title: 'shovel' }], start: startWarm });
if (only.includes('idle')) {
  await runSuite({
    options: { ...options, rounds: 1 },
    scenarios: [{ title: `${number(links)} idle shovels` }],
    figures: [less('added RSS', 'MB', 'addedMb'), less('share of a core', '%', 'cpuPercent')],
    start: startPair,
    run: measureIdle,
  });
}
if (only.includes('migrate') && brokers.length === 2) {
  const subjects = [await startWarm('rabbitmq', 'warren')];
  await runSuite({ ...transfers, scenarios: [{ title: 'migration to Warren' }], subjects });
}

async function startWarm(name, toName) {
  const pair = await startPair(name, toName);
  await transfer(pair);
  return pair;
}

/** With another kind of destination, the destination pulls the messages by a migration. */
async function startPair(name, toName = name) {
  const [from, to] = [new brokerKinds[name](workshop), new brokerKinds[toName](workshop)];
  const isMigration = toName !== name;
  // A setting of a plugin enables it.
  if (name === 'warren') from.settings.push('plugins.rabbitmq_shovel.predeclared=false');
  else from.plugins = ['rabbitmq_shovel', 'rabbitmq_management'];
  const fromPort = await from.startWithPort(managementOn);
  const port = isMigration ? await to.startWithPort(managementOn) : await to.start().then(() => fromPort);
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
  return { title: from.title, from, to, source, destination, set, remove, discard };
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

/** The queues exist before the first reading, so the difference belongs to the shovels and their connections. */
async function measureIdle({ from, to, source, destination, set }) {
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
  return { addedMb, cpuPercent: (cpuUsOf(from) - beforeUs) / seconds / 10_000 };
}
