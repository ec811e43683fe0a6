// Measures a cluster with many replicated queues that are all led by one node: `node bench/many-queues.mjs`, after `npm
// run build`. That node is killed, comes back, and then all nodes are stopped normally one after the other. During each
// event, clients of the remaining nodes visit every queue: a queue is available when it has confirmed a message and
// delivered one. The queues are visited in two ways. Visiting all queues at once takes several seconds even without a
// fault. Visiting them one after the other shows when clients stop having to wait. Finally every confirmed message must
// be delivered. Prints a Markdown table on standard output, and progress on standard error.
import { existsSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { clusterKinds } from './support/clusters.mjs';
import { declareQueues } from './support/declarer.mjs';
import { describeMachine, markdownTable, median, number } from './support/figures.mjs';
import { Ledger, NumberedClient } from './support/numbered.mjs';
import * as option from './support/option-table.mjs';
import { killPid, Workshop } from './support/workshop.mjs';

const options = option.read('node bench/many-queues.mjs [options]', {
  queues: option.whole(10_000, 'durable queues, declared through the first node'),
  messages: option.whole(2, 'messages in each queue at the start', 0),
  connections: option.whole(20, 'connections that check whether the queues are available'),
  only: option.someOf(['killed', 'in-turn', 'rolling'], 'experiments'),
});

const nodeCount = 3;
const prefix = 'many';
const queueCount = options.queues;
const connectionCount = Math.min(queueCount, options.connections);
const visitMsMax = 120_000;
const betweenVisitsMs = 500;
const syncedMsMax = 300_000;
/**
 * For `visitInTurn`: queues visited per second (few enough to cause no load), duration, the wait that counts
 * as noticeable, and the timer interval.
 */
const [inTurnPerSecond, inTurnSeconds, noticedMs, tickMs] = [100, 20, 250, 10];
/**
 * Distance between two queues that a client visits in succession. Queues that were declared together may get
 * their leaders together.
 */
const stride = 379;
const experiments = {
  async killed() {
    await measure('nothing', 0, visitAll);
    await measure('the leader of all queues is killed', 0, (visitors) => {
      killPid(cluster.pids[0], 'SIGKILL');
      return visitAll(visitors);
    });
    await measure('the node restarts', 0, (visitors) => visitDuring(visitors, bringBack));
  },
  async 'in-turn'() {
    for (const [what, fault] of [
      ['nothing', () => {}],
      ['the leader of all queues is killed', () => killPid(cluster.pids[0], 'SIGKILL')],
    ]) {
      turns.push([what, ...(await visitInTurn(fault)).map(number)]);
      say(turns.at(-1).join(': '));
    }
    await bringBack();
  },
  async rolling() {
    for (let i = 0; i < nodeCount; i++) {
      await measure(`node ${i + 1} is stopped normally`, i, (visitors) => visitDuring(visitors, () => stop(i)));
      await measure('the node restarts', i, (visitors) => visitDuring(visitors, bringBack));
    }
  },
};

const workshop = new Workshop();
const ledger = new Ledger();
const rows = [];
const turns = [];
let cluster;
try {
  // Each experiment gets a new cluster, because after a failure several nodes lead the queues.
  for (const name of options.only) {
    cluster = new clusterKinds.warren(workshop, nodeCount);
    await fill();
    await experiments[name]();
    await emptyAll();
    await cluster.discard();
  }
} finally {
  workshop.close();
}
console.log(
  `${new Date().toISOString().slice(0, 10)}, ${describeMachine()}; ${nodeCount} nodes, ${queueCount} queues.\n`,
);
console.log(markdownTable(['event', 'median time until a queue is available, ms', 'maximum, ms'], rows));
if (turns.length > 0) {
  console.log(`\n${number(inTurnPerSecond)} queues are checked per second, in rotation, for ${inTurnSeconds} s:\n`);
  const after = `time until all waits are below ${noticedMs} ms, ms`;
  console.log(markdownTable(['event', 'median wait, ms', 'longest wait, ms', after], turns));
}
const { confirmed, lost, flagged, unflagged } = ledger;
console.log(
  `\n${number(confirmed)} confirmed messages: ${lost} lost, ${flagged} duplicates with the redelivered flag, ${unflagged} without it.`,
);
if (lost + unflagged > 0) process.exitCode = 1;

/** Starts the cluster and puts messages into all queues. The first node leads all of them. */
async function fill() {
  await cluster.start();
  await cluster.setPolicy(prefix, `^${prefix}`, '{"ha-mode":"all"}');
  const seconds = await declareQueues(cluster.ports[0], { prefix, count: queueCount, isDurable: true });
  say(`${queueCount} queues in ${number(seconds)} s`);
  const visitors = await openVisitors(cluster.ports);
  for (let i = 0; i < options.messages; i++) await visitAll(visitors, { isTaking: false });
  for (const { client } of visitors) client.close();
}

/** Measures what clients of all nodes except node `index` notice during `work`. */
async function measure(what, index, work) {
  const visitors = await openVisitors(cluster.ports.filter((_, i) => i !== index));
  const visits = await work(visitors);
  for (const { client } of visitors) client.close();
  rows.push([what, number(median(visits)), number(visits.reduce((a, b) => Math.max(a, b), 0))]);
  say(rows.at(-1).join(': '));
}

/** Connects the clients. Each one visits its share of the queues. */
function openVisitors(ports) {
  const firstOf = (i) => Math.floor((i * queueCount) / connectionCount);
  return Promise.all(
    Array.from({ length: connectionCount }, async (_, i) => ({
      client: await new NumberedClient(ports[i % ports.length], ledger).open(),
      queues: Array.from({ length: firstOf(i + 1) - firstOf(i) }, (_, k) => `${prefix}${firstOf(i) + k}`),
    })),
  );
}

/**
 * Visits all queues at once.
 * @returns for each queue the milliseconds until it had confirmed a message and delivered one
 */
async function visitAll(visitors, { isTaking = true } = {}) {
  const startedAtMs = performance.now();
  const visits = [];
  const work = visitors.map(({ client, queues }) => {
    const isDone = new Promise((resolve) => {
      let left = queues.length;
      const end = () => {
        visits.push(performance.now() - startedAtMs);
        if (--left === 0) resolve();
      };
      const take = (queue) => client.get(queue, (isThere) => (isThere ? end() : take(queue)));
      const first = client.publish(queues);
      client.onConfirmed = (number) => (isTaking ? take(queues[number - first]) : end());
    });
    return Promise.race([isDone, client.failed]);
  });
  const impatience = setTimeout(() => {
    say(`${queueCount - visits.length} queues are still unavailable after ${visitMsMax} ms`);
    process.exit(1);
  }, visitMsMax);
  await Promise.all(work);
  clearTimeout(impatience);
  return visits;
}

/**
 * Visits the queues one after the other.
 * @returns milliseconds: median wait, longest wait, and the time from `fault` to the end of the last
 *   noticeable wait
 */
async function visitInTurn(fault) {
  const visitors = await openVisitors(cluster.ports.slice(1));
  const waits = [];
  let [startedAtMs, lastNoticedMs, underWay] = [performance.now(), 0, 0];
  for (const visitor of visitors) {
    visitor.asked = new Map();
    visitor.client.onConfirmed = (number) => {
      const { queue, sinceMs } = visitor.asked.get(number);
      visitor.asked.delete(number);
      const take = () => visitor.client.get(queue, (isThere) => (isThere ? end(sinceMs) : take()));
      take();
    };
  }
  const end = (sinceMs) => {
    const nowMs = performance.now();
    underWay--;
    waits.push(nowMs - sinceMs);
    if (nowMs - sinceMs > noticedMs) lastNoticedMs = nowMs;
  };
  fault();
  startedAtMs = performance.now();
  for (let visited = 0; visited < inTurnPerSecond * inTurnSeconds; ) {
    const dueCount = ((performance.now() - startedAtMs) * inTurnPerSecond) / 1000;
    for (; visited < dueCount; visited++) {
      const { client, queues, asked } = visitors[visited % visitors.length];
      const queue = queues[(Math.floor(visited / visitors.length) * stride) % queues.length];
      asked.set(client.publish([queue]), { queue, sinceMs: performance.now() });
      underWay++;
    }
    await sleep(tickMs);
  }
  const giveUpAtMs = performance.now() + visitMsMax;
  while (underWay > 0) {
    if (performance.now() > giveUpAtMs) throw new Error(`${underWay} queues are unavailable`);
    await sleep(tickMs);
  }
  for (const { client } of visitors) client.close();
  return [median(waits), waits.reduce((a, b) => Math.max(a, b), 0), Math.max(0, lastNoticedMs - startedAtMs)];
}

/** Visits all queues repeatedly until `work` is done. @returns all visits */
async function visitDuring(visitors, work) {
  let isOver = false;
  const working = work().finally(() => (isOver = true));
  const all = [];
  while (!isOver) {
    for (const visit of await visitAll(visitors)) all.push(visit);
    await sleep(betweenVisitsMs);
  }
  await working;
  return all;
}

async function stop(index) {
  const pid = cluster.pids[index];
  killPid(pid, 'SIGTERM');
  while (existsSync(`/proc/${pid}`)) await sleep(50);
}

/** Starts the node again, and waits until it is in sync. */
async function bringBack() {
  await cluster.startAgain();
  const giveUpAtMs = performance.now() + syncedMsMax;
  for (;;) {
    const states = (await cluster.control(1, 'list_queues', 'state', '--no-table-headers')).trim().split('\n');
    if (states.every((state) => state === 'running')) return;
    if (performance.now() > giveUpAtMs) throw new Error('the restarted node is not in sync');
    await sleep(1000);
  }
}

/** Consumes all remaining messages. */
async function emptyAll() {
  const visitors = await openVisitors(cluster.ports);
  const empty = ({ client, queues }) =>
    new Promise((resolve) => {
      let left = queues.length;
      const take = (queue) =>
        client.get(queue, (isThere) => {
          if (isThere) take(queue);
          else if (--left === 0) resolve();
        });
      queues.forEach(take);
    });
  await Promise.all(visitors.map((visitor) => Promise.race([empty(visitor), visitor.client.failed])));
  for (const { client } of visitors) client.close();
}

function say(text) {
  process.stderr.write(`${text}\n`);
}
