// Compares a cluster of three Warren nodes with RabbitMQ, NATS JetStream and a bare LevelDB program, after
// `npm run build`. The two sides of a ratio run one after the other, in reverse order every second round. Prints the
// medians and their ratios as a Markdown table, and each run on standard error. The exit code is 1 if a run failed.
// bench/failover.mjs measures the pause after the loss of a leader.
import { existsSync } from 'node:fs';
import { measureBare } from './cluster/bare.mjs';
import { measureCatchUp } from './cluster/catch-up.mjs';
import { measureNats, missingNats } from './cluster/nats.mjs';
import { ratios } from './cluster/ratios.mjs';
import { runScenario, startForScenarios } from './cluster/scenarios.mjs';
import { clusterKinds } from './support/clusters.mjs';
import { describeMachine, markdownTable, median, number } from './support/figures.mjs';
import { LoadGenerator } from './support/load.mjs';
import { exitWithUsage, readOptions } from './support/options.mjs';
import { Workshop } from './support/workshop.mjs';

const nodeCount = 3;
const tmpfs = '/dev/shm';
const keys = [...new Set(ratios.map(({ key }) => key)), 'catch-up'];
const usage = `node bench/cluster-ratios.mjs [options]
  --only LIST   rows to measure (${keys})
  --rounds N    runs of each side of a ratio (3); catch-up runs once
  --seconds S   measured seconds per run (2)
  --warmup S    seconds of each scenario before the first round, on brokers that keep running (6)
Rows that need rabbitmq-server or nats-server are left out unless the program is in PATH.`;

const options = readOptions(usage, {
  only: { type: 'string', default: keys.join() },
  rounds: { type: 'string', default: '3' },
  seconds: { type: 'string', default: '2' },
  warmup: { type: 'string', default: '6' },
});
const only = options.only.split(',');
const rounds = Number(options.rounds);
const seconds = Number(options.seconds);
const warmupSeconds = Number(options.warmup);
if (!only.every((key) => keys.includes(key))) refuse('only', `some of ${keys}`);
if (!Number.isInteger(rounds) || rounds < 1) refuse('rounds', 'a whole number above 0');
if (!Number.isFinite(seconds) || seconds <= 0) refuse('seconds', 'a number above 0');
if (!(warmupSeconds >= 0)) refuse('warmup', 'a number from 0');

const onDisk = new Workshop();
const inMemory = new Workshop(tmpfs);
const load = new LoadGenerator(onDisk, 'amqpbench');
/** `missing` returns why a system can't be measured, or null. Systems with `start` keep running between rounds. */
const systems = {
  warren: amqpSystem(clusterKinds.warren, onDisk),
  rabbitmq: amqpSystem(clusterKinds.rabbitmq, onDisk),
  nats: { missing: missingNats, measure: () => measureNats(onDisk, seconds) },
  'warren on tmpfs': amqpSystem(clusterKinds.warren, inMemory),
  'bare program on tmpfs': {
    missing: () => (existsSync(tmpfs) ? null : `there is no ${tmpfs}`),
    measure: () => measureBare(inMemory, seconds),
  },
};

const chosen = ratios.filter(({ key }) => only.includes(key));
const rows = chosen.filter((row) => whyMissing(row) === null);
const results = await measureRounds([...new Set(rows.flatMap(({ ours, reference }) => [ours, reference]))]);
const cells = rows.map(cellsOf);
if (only.includes('catch-up')) cells.push(await catchUpCells());

console.log(`${describeMachine()}; medians of ${rounds} x ${seconds} s\n`);
console.log(markdownTable(['measure', 'figure', 'Warren', 'reference', 'ratio'], cells));
for (const row of chosen) if (!rows.includes(row)) console.log(`\nLeft out: ${row.name}: ${whyMissing(row)}`);

function amqpSystem(Cluster, workshop) {
  let cluster = null;
  return {
    missing: Cluster.missing,
    start() {
      cluster = new Cluster(workshop, nodeCount);
      return startForScenarios(cluster);
    },
    measure: (run) => runScenario(load, cluster, { ...run, seconds }),
    warmUp: (run) => runScenario(load, cluster, { ...run, seconds: warmupSeconds }),
  };
}

function whyMissing({ ours, reference }) {
  return systems[ours.system].missing() ?? systems[reference.system].missing();
}

/** Returns the figures of all rounds, by run. */
async function measureRounds(runs) {
  const figuresByRun = new Map(runs.map((run) => [run, []]));
  for (const name of new Set(runs.map(({ system }) => system))) await systems[name].start?.();
  // On two busy processors, V8 needs about ten seconds to optimise the code of three nodes.
  if (warmupSeconds > 0) for (const run of runs) await systems[run.system].warmUp?.(run);
  for (let round = 1; round <= rounds; round++) {
    for (const run of round % 2 === 1 ? runs : runs.toReversed()) {
      try {
        const figures = await systems[run.system].measure(run);
        figuresByRun.get(run).push(figures);
        const [rate, cost] = [figures.consumed_per_s, figures.broker_cpu_us_per_msg].map(number);
        console.error(`round ${round}, ${run.name}: ${rate}/s, CPU ${cost} us per message`);
      } catch (error) {
        console.error(`round ${round}, ${run.name}: ${error.message}`);
        process.exitCode = 1;
      }
    }
  }
  onDisk.close();
  inMemory.close();
  return figuresByRun;
}

function cellsOf({ name, figure, ours, reference }) {
  const medians = [ours, reference].map((run) => median(results.get(run).map((figures) => figures[figure.field])));
  const [dividend, divisor] = figure.isInverse ? medians.toReversed() : medians;
  return [name, figure.unit, ...medians.map(number), number(medians.includes(null) ? null : dividend / divisor)];
}

async function catchUpCells() {
  const name = 'a replica catches up with 1 GB while its queue is in use';
  try {
    const result = await measureCatchUp(onDisk, { bytes: 1e9 });
    const share = `clients keep ${Math.round(result.clientShare * 100)} % of their rate`;
    return [name, 's', `${number(result.seconds)} (${share})`, '-', '-'];
  } catch (error) {
    console.error(`catch-up: ${error.message}`);
    process.exitCode = 1;
    return [name, 's', '-', '-', '-'];
  }
}

function refuse(name, expected) {
  exitWithUsage(`--${name}: ${options[name]}, expected ${expected}\n${usage}`);
}
