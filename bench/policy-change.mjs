// Measures what a policy change costs a long queue and its clients: `node bench/policy-change.mjs`, after
// `npm run build`. The queue begins with two replicas, then gets one on every node, then two again, then two
// on nodes that do not include the leader. Meanwhile one client publishes and another one consumes. Finally
// the queue is emptied, and every message must have arrived exactly once. Prints a Markdown table on standard
// output, and progress on standard error.
import { setTimeout as sleep } from 'node:timers/promises';
import { clusterKinds } from './support/clusters.mjs';
import { declareQueues } from './support/declarer.mjs';
import { describeMachine, markdownTable, number } from './support/figures.mjs';
import { readMemory } from './support/memory.mjs';
import { Ledger, NumberedClient } from './support/numbered.mjs';
import * as option from './support/option-table.mjs';
import { Workshop } from './support/workshop.mjs';

const options = option.read('node bench/policy-change.mjs [options]', {
  messages: option.whole(1_000_000, 'messages in the queue', 0),
  size: option.whole(100, 'bytes per message'),
  rate: option.positive('N', 2000, 'messages published and consumed per second during the change'),
});

const nodeCount = 3;
const queue = 'long0';
const tickMs = 10;
const calmMs = 5000;
const syncedMsMax = 900_000;
const unconfirmedMax = 5000;
const { messages: messageCount, size, rate } = options;

const workshop = new Workshop();
const cluster = new clusterKinds.warren(workshop, nodeCount);
const ledger = new Ledger();
const rows = [];
/** Values since the beginning of the last measurement. */
const seen = { confirmed: 0, lastAtMs: 0, longestMs: 0, memoryMib: 0 };
try {
  await cluster.start();
  await setPolicy({ 'ha-mode': 'exactly', 'ha-params': 2 });
  await declareQueues(cluster.ports[0], { prefix: 'long', count: 1, isDurable: true });
  const publisher = await new NumberedClient(cluster.ports[0], ledger, size).open();
  const consumer = await new NumberedClient(cluster.ports[1], ledger, size).open();
  await fill(publisher);
  publisher.onConfirmed = noteConfirm;
  await consumer.consume(queue, 500);
  const use = startUse(publisher, consumer);
  const { leader } = await placeOfQueue();
  const others = cluster.nodes.map(({ nodeName }) => nodeName).filter((name) => name !== leader);
  await measure('nothing', () => sleep(calmMs));
  await measure('from two replicas to all three', () => change({ 'ha-mode': 'all' }, (nodes) => nodes.length === 3));
  await measure('from three to two', () =>
    change({ 'ha-mode': 'exactly', 'ha-params': 2 }, (nodes) => nodes.length === 2),
  );
  await measure('to a pair without the leader', () =>
    change({ 'ha-mode': 'nodes', 'ha-params': others }, (nodes) => String(nodes) === String(others)),
  );
  clearInterval(use);
  await empty(publisher, consumer);
} finally {
  workshop.close();
}
console.log(
  `${new Date().toISOString().slice(0, 10)}, ${describeMachine()}; ${nodeCount} nodes, ${number(messageCount)} messages of ${size} bytes.\n`,
);
const heads = [
  'the policy changes',
  'done after, s',
  'confirmed/s',
  'longest pause of confirms, ms',
  'largest node, MiB',
];
console.log(markdownTable(heads, rows));
const { confirmed, lost, flagged, unflagged } = ledger;
console.log(
  `\n${number(confirmed)} confirmed messages: ${lost} lost, ${flagged} duplicates with the redelivered flag, ${unflagged} without it.`,
);
if (lost + unflagged > 0) process.exitCode = 1;

/** Sets a policy with automatic synchronisation, so that new replicas also get the existing messages. */
async function setPolicy(definition) {
  await cluster.setPolicy('long', '^long', JSON.stringify({ ...definition, 'ha-sync-mode': 'automatic' }));
}

async function change(definition, isMeant) {
  await setPolicy(definition);
  const giveUpAtMs = performance.now() + syncedMsMax;
  for (;;) {
    const { nodes, isInSync } = await placeOfQueue();
    if (isInSync && isMeant(nodes)) return;
    if (performance.now() > giveUpAtMs) throw new Error(`after ${syncedMsMax} ms the replicas are on ${nodes}`);
    await sleep(100);
  }
}

/** Returns the leader and the replicas of the queue, sorted. */
async function placeOfQueue() {
  const columns = ['pid', 'slave_pids', 'synchronised_slave_pids'];
  const text = await cluster.control(2, 'list_queues', ...columns, '--no-table-headers');
  const [[leader], others, synced] = text.split('\t').map((cell) => cell.match(/[^<\s]+@[^.]+/g) ?? []);
  return { leader, nodes: [leader, ...others].sort(), isInSync: others.length === synced.length };
}

async function fill(publisher) {
  const isLow = () => publisher.unconfirmedCount < unconfirmedMax / 2;
  const batch = Array.from({ length: unconfirmedMax / 2 }, () => queue);
  while (ledger.published < messageCount) {
    publisher.publish(batch.slice(0, messageCount - ledger.published));
    await until(isLow, publisher);
  }
  await until(() => publisher.unconfirmedCount === 0, publisher);
  say(`${number(messageCount)} messages are in the queue`);
}

/** Publishes and consumes at the requested rate. After a delay of the broker, it catches up. */
function startUse(publisher, consumer) {
  const startedAtMs = performance.now();
  let done = 0;
  return setInterval(() => {
    const count = Math.floor(((performance.now() - startedAtMs) * rate) / 1000) - done;
    done += count;
    publisher.publish(Array.from({ length: count }, () => queue));
    consumer.acknowledge(count);
  }, tickMs);
}

function noteConfirm() {
  const nowMs = performance.now();
  seen.confirmed++;
  seen.longestMs = Math.max(seen.longestMs, nowMs - seen.lastAtMs);
  seen.lastAtMs = nowMs;
}

async function measure(what, work) {
  const startedAtMs = performance.now();
  Object.assign(seen, { confirmed: 0, lastAtMs: startedAtMs, longestMs: 0, memoryMib: 0 });
  const watch = setInterval(() => {
    for (const pid of cluster.pids) seen.memoryMib = Math.max(seen.memoryMib, readMemory(pid).rssKib / 1024);
  }, 100);
  await work();
  clearInterval(watch);
  const seconds = (performance.now() - startedAtMs) / 1000;
  rows.push([what, ...[seconds, seen.confirmed / seconds, seen.longestMs, seen.memoryMib].map(number)]);
  say(rows.at(-1).join(': '));
}

/** Waits until every published message has arrived. */
async function empty(publisher, consumer) {
  const giveUpAtMs = performance.now() + syncedMsMax;
  await until(() => {
    consumer.acknowledge(unconfirmedMax);
    const isOver = publisher.unconfirmedCount === 0 && ledger.received === ledger.published;
    return isOver || performance.now() > giveUpAtMs;
  }, consumer);
}

async function until(isTrue, client) {
  while (!isTrue()) await Promise.race([sleep(1), client.failed]);
}

function say(text) {
  process.stderr.write(`${text}\n`);
}
