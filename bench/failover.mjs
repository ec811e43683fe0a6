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
import { clusterKinds, startMirrored } from './support/clusters.mjs';
import { less, markdownTable, number } from './support/figures.mjs';
import { backlogQueue, LoadGenerator } from './support/load.mjs';
import * as option from './support/option-table.mjs';
import { hasFailed, measureRounds, medianOf, printReport, ratioOf, Series, times } from './support/suite.mjs';
import { killPid, Workshop } from './support/workshop.mjs';

const options = option.read('node bench/failover.mjs [options]', {
  only: option.someOf(['killed', 'balanced', 'silent', 'back']),
  rounds: option.rounds(3, 'runs of the scenarios killed, balanced and silent'),
  rate: option.whole(2000, 'messages per second during the failure', 0),
  backlog: option.whole(0, 'scenario back: messages of 1 KiB in the queue when the node stops', 0),
  missed: option.whole(1_000_000, 'scenario back: messages that are published while the node is down'),
  brokers: option.brokers(clusterKinds),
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
const gaps = [less('gap in confirms', 'ms', 'max_confirm_gap_ms'), less('in deliveries', 'ms', 'max_deliver_gap_ms')];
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
const { only, brokers, rounds, backlog, missed } = options;
if (only.includes('killed')) await compare('killed (kill -9)', brokers, 'SIGKILL', placesOfOthers);
if (only.includes('balanced')) await compare('killed, clients on all nodes', brokers, 'SIGKILL', placesOfAll);
if (only.includes('silent')) await compare('silent (SIGSTOP)', ['warren'], 'SIGSTOP', placesOfOthers);
const back = only.includes('back') ? [await comeBack()] : [];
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
printReport(
  [`${nodeCount} nodes, ${rounds} rounds`],
  ...(rows.length > 0 ? [markdownTable(heads, rows)] : []),
  ...back,
);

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
  const present = contenders.filter(({ name }) => brokers.includes(name));
  const run = async ({ name, victimOf }) => {
    const cluster = await startMirrored(new clusterKinds[name](workshop, nodeCount));
    return lose(cluster, victimOf, signal, placesOf).finally(() => cluster.discard());
  };
  const all = present.map((contender) => new Series(`${what}, ${contender.label}`, gaps, () => run(contender)));
  await measureRounds(all, rounds);
  const rabbit = all[present.findIndex(({ name }) => name === 'rabbitmq')] ?? { runs: [] };
  for (const [index, series] of all.entries()) {
    const cell = (text) => (hasFailed(series) ? 'FAILED' : text(series.runs.map(({ figures }) => figures)));
    const [confirms, deliveries] = gaps.map((gap) =>
      cell((runs) => `${number(medianOf(series, gap))} (${number(Math.max(...runs.map(gap.read)))})`),
    );
    const sums = ['lost', 'duplicated', 'duplicated_redelivered'].map((field) =>
      cell((runs) => number(runs.reduce((total, each) => total + each[field], 0))),
    );
    rows.push([what, present[index].label, confirms, times(ratioOf(series, rabbit, gaps[0])), deliveries, ...sums]);
  }
}

/** Declares a queue on one node, which then leads it, and sends `signal` to that node under load. Returns the figures. */
async function lose(cluster, victimOf, signal, placesOf) {
  const victim = await victimOf(cluster);
  const node = { port: cluster.ports[victim], pid: cluster.pids[victim] };
  const words = [
    ...flow,
    ...placesOf(cluster.ports, victim),
    ...['--admin-port', node.port, '--queue-prefix', 'mirrored', '--keep'],
    ...['--rate', options.rate, '--warmup', warmupSeconds, '--duration', runSeconds[signal]],
  ];
  const fault = sleep(beforeMs).then(() => killPid(node.pid, signal));
  const run = await load.run(node, words, { withinMs: 60_000 }).finally(async () => {
    await fault;
    killPid(node.pid, 'SIGCONT');
  });
  if (run.max_confirm_gap_at_s + run.max_confirm_gap_ms / 1000 >= runSeconds[signal]) {
    throw new Error('no confirms again before the end of the run');
  }
  return run;
}

/**
 * Measures how long a node needs to be in sync again, how much data it receives, and how much this slows down
 * publishers.
 */
async function comeBack() {
  const cluster = await startMirrored(new clusterKinds.warren(workshop, nodeCount));
  await cluster.setPolicy('backlog', '^bench', '{"ha-mode":"all"}');
  const node = { port: cluster.ports[leader], pid: cluster.pids[leader] };
  const fill = (count) => load.fill(node, { count, size: 1024, quietMs: 1000, withinMs: syncedWithinMs });
  if (backlog > 0) await fill(backlog);
  const before = await publishRate(node);
  killPid(cluster.pids[away], 'SIGKILL');
  await fill(missed);
  console.error(`back: ${missed} messages were published without the node; restarting it`);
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
  return `A node that lacks ${number(missed)} messages of 1 KiB is in sync again after ${number(seconds)} s and ${number(received / 1e6)} MB. Published per second: ${number(before)} before, ${number(meanwhile.confirmed_per_s)} while it caught up (${number(meanwhile.confirmed)} messages), ${number(after)} afterwards.`;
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
