// Measures how the loss of a node affects the clients of the other nodes, and what the node's return costs: `node
// bench/failover.mjs`, after `npm run build`. Queues have a replica on every node (ha-mode all). Prints a Markdown
// table on standard output, and progress on standard error. The brokers take turns, each run with a new cluster. Warren
// runs twice, because the lost node may also be the controller, which then has to be elected first.
//
//   killed    kill -9 of the leader's node under load; also for RabbitMQ, if installed
//   balanced  the same with clients on all nodes, as behind a load balancer; the dead node's clients reconnect
//   silent    the leader's node is suspended (SIGSTOP), as if its network had failed
//   back      a node returns to a queue that was used without it, while publishers continue
import { readFileSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { clusterKinds } from './support/clusters.mjs';
import { describeMachine, markdownTable, median, number } from './support/figures.mjs';
import { backlogQueue, LoadGenerator } from './support/load.mjs';
import { readOptions } from './support/options.mjs';
import { killPid, Workshop } from './support/workshop.mjs';

const usage = `node bench/failover.mjs [options]
  --only A,B      killed, balanced, silent, back (all)
  --rounds N      runs of the scenarios killed, balanced and silent (3)
  --rate N        messages per second during the failure (2000)
  --backlog N     scenario back: messages of 1 KiB in the queue when the node stops (0)
  --missed N      scenario back: messages that are published while the node is down (1000000)
  --brokers A,B   rabbitmq, warren (both, if installed)`;

const options = readOptions(usage, {
  only: { type: 'string', default: 'killed,balanced,silent,back' },
  rounds: { type: 'string', default: '3' },
  rate: { type: 'string', default: '2000' },
  backlog: { type: 'string', default: '0' },
  missed: { type: 'string', default: '1000000' },
  brokers: { type: 'string', default: 'rabbitmq,warren' },
});

const nodeCount = 3;
/** The nodes of the scenario `back`: the queue's leader, and the node that is stopped and restarted. */
const leader = 0;
const away = 2;
const warmupSeconds = 1.5;
const beforeMs = 2000;
/** Measured time after the warm-up, by the signal that the node gets. */
const runSeconds = { SIGKILL: 2, SIGSTOP: 6 };
const contenders = [
  { label: 'rabbitmq', name: 'rabbitmq', victimOf: () => 0 },
  { label: 'warren, the controller', name: 'warren', victimOf: (cluster) => cluster.controller() },
  {
    label: 'warren, another node',
    name: 'warren',
    victimOf: async (cluster) => ((await cluster.controller()) + 1) % nodeCount,
  },
];
const syncedWithinMs = 600_000;
const rounds = Number(options.rounds);
const flow = ['--size', 1024, '--durable', '--persistent', '--confirm', 200, '--ack-every', 50, '--prefetch', 500];
const publishWords = [
  ...flow,
  '--consumers',
  0,
  '--keep',
  '--no-purge',
  '--no-check',
  '--queue-prefix',
  'bench.backlog',
];

const workshop = new Workshop();
const load = new LoadGenerator(workshop, 'amqpbench');
const rows = [];
try {
  const asked = options.only.split(',');
  const brokers = options.brokers.split(',').filter((name) => clusterKinds[name].missing() === null);
  if (asked.includes('killed')) await compare('killed (kill -9)', brokers, 'SIGKILL', placesOfOthers);
  if (asked.includes('balanced')) await compare('killed, clients on all nodes', brokers, 'SIGKILL', placesOfAll);
  if (asked.includes('silent')) await compare('silent (SIGSTOP)', ['warren'], 'SIGSTOP', placesOfOthers);
  if (asked.includes('back')) await comeBack();
} finally {
  workshop.close();
}
console.log(`${new Date().toISOString().slice(0, 10)}, ${describeMachine()}; ${nodeCount} nodes, ${rounds} rounds.\n`);
const heads = [
  'the leader’s node is',
  'broker',
  'gap in confirms ms',
  'RabbitMQ’s against this',
  'in deliveries ms',
  'lost',
  'duplicates',
  'flagged',
];
if (rows.length > 0) console.log(markdownTable(heads, rows));

/** Returns the options for one publisher and one consumer on the remaining nodes. */
function placesOfOthers(ports, victim) {
  const [publisher, consumer] = ports.toSpliced(victim, 1);
  return ['--pub-port', publisher, '--con-port', consumer];
}

/**
 * Returns the options for one publisher and one consumer per node. A client that loses its connection uses the next
 * node.
 */
function placesOfAll(ports) {
  const clients = ['--publishers', ports.length, '--consumers', ports.length, '--reconnect'];
  return [...clients, '--pub-port', ports.join(), '--con-port', ports.join()];
}

/** Adds rows with the median and the maximum of the longest gaps, and the number of lost and repeated messages. */
async function compare(what, brokers, signal, placesOf) {
  const results = contenders.filter(({ name }) => brokers.includes(name)).map((each) => ({ ...each, runs: [] }));
  for (let round = 1; round <= rounds; round++) {
    for (const contender of results) {
      const run = await lose(contender, signal, placesOf);
      contender.runs.push(run);
      say(`${what}, ${contender.label}, round ${round}: ${Math.round(run.max_confirm_gap_ms)} ms`);
    }
  }
  const pauseOf = (runs) => median(runs.map((run) => run.max_confirm_gap_ms));
  const rabbit = results.find(({ name }) => name === 'rabbitmq');
  for (const { label, runs } of results) {
    const gap = (read) => `${number(median(runs.map(read)))} (${number(Math.max(...runs.map(read)))})`;
    const sum = (read) => number(runs.reduce((total, run) => total + read(run), 0));
    rows.push([
      what,
      label,
      gap((run) => run.max_confirm_gap_ms),
      number(rabbit === undefined ? null : pauseOf(rabbit.runs) / pauseOf(runs)),
      gap((run) => run.max_deliver_gap_ms),
      sum((run) => run.lost),
      sum((run) => run.duplicated),
      sum((run) => run.duplicated_redelivered),
    ]);
  }
}

/** Declares a queue on one node, which then leads it, and sends `signal` to that node under load. Returns the figures. */
async function lose({ name, victimOf }, signal, placesOf) {
  const cluster = await clusterOf(name);
  const victim = await victimOf(cluster);
  const node = { port: cluster.ports[victim], pid: cluster.pids[victim] };
  const words = [
    ...flow,
    ...placesOf(cluster.ports, victim),
    ...['--admin-port', node.port, '--queue-prefix', 'mirrored', '--keep'],
    ...['--rate', options.rate, '--warmup', warmupSeconds, '--duration', runSeconds[signal]],
  ];
  const running = load.run(node, words, { withinMs: 60_000 });
  await sleep(beforeMs);
  killPid(node.pid, signal);
  const run = await running;
  killPid(node.pid, 'SIGCONT');
  await cluster.discard();
  if (run.max_confirm_gap_at_s + run.max_confirm_gap_ms / 1000 >= runSeconds[signal]) {
    throw new Error(`${name} has not confirmed again before the end of the run`);
  }
  return run;
}

/**
 * Measures how long a node needs to be in sync again, how much data it receives, and how much this slows down
 * publishers.
 */
async function comeBack() {
  const cluster = await clusterOf('warren');
  await cluster.setPolicy('backlog', '^bench', '{"ha-mode":"all"}');
  const node = { port: cluster.ports[leader], pid: cluster.pids[leader] };
  const [backlog, missed] = [Number(options.backlog), Number(options.missed)];
  const fill = (count) => load.fill(node, { count, size: 1024, quietMs: 1000, withinMs: syncedWithinMs });
  if (backlog > 0) await fill(backlog);
  const before = await publishRate(node);
  killPid(cluster.pids[away], 'SIGKILL');
  await fill(missed);
  say(`back: ${missed} messages were published without the node; restarting it`);
  await cluster.startAgain();
  const sinceMs = performance.now();
  const receivedBefore = bytesRead(cluster.pids[away]);
  const publishing = load.startEndless(node, publishWords);
  while (!(await isInSync(cluster))) {
    if (performance.now() - sinceMs > syncedWithinMs) throw new Error('the restarted node is not in sync');
    await sleep(100);
  }
  const seconds = (performance.now() - sinceMs) / 1000;
  const received = bytesRead(cluster.pids[away]) - receivedBefore;
  const meanwhile = await publishing.stop();
  const after = await publishRate(node);
  await cluster.discard();
  console.log(
    `A node that missed ${number(missed)} messages of 1 KiB is in sync again after ${number(seconds)} s and ${number(received / 1e6)} MB. Published per second: ${number(before)} before, ${number(meanwhile.confirmed_per_s)} while it caught up (${number(meanwhile.confirmed)} messages), ${number(after)} afterwards.\n`,
  );
}

async function publishRate(node) {
  const figures = await load.run(node, [...publishWords, '--duration', 5], { withinMs: 60_000 });
  return figures.confirmed_per_s;
}

/**
 * Returns the bytes that the process has read from disk and network. LevelDB's tables are memory-mapped and not
 * included.
 */
function bytesRead(pid) {
  return Number(/^rchar: (\d+)$/m.exec(readFileSync(`/proc/${pid}/io`, 'latin1'))[1]);
}

async function isInSync(cluster) {
  const text = await cluster.control(leader, 'list_queues', 'name', 'synchronised_slave_pids');
  const row = text.split('\n').find((line) => line.startsWith(`${backlogQueue}\t`)) ?? '';
  return cluster.nodes.slice(1).every(({ nodeName }) => row.includes(nodeName));
}

async function clusterOf(name) {
  const cluster = new clusterKinds[name](workshop, nodeCount);
  await cluster.start();
  await cluster.setPolicy('mirrored', '^mirrored', '{"ha-mode":"all"}');
  return cluster;
}

function say(text) {
  process.stderr.write(`${text}\n`);
}
