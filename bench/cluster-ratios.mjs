// Compares a cluster of three Warren nodes with RabbitMQ, NATS JetStream and a bare LevelDB program, after
// `npm run build`. The two sides of a ratio run one after the other, in reverse order every second round. Prints the
// medians and their ratios as a Markdown table, and each run on standard error. The exit code is 1 if a run failed.
// bench/failover.mjs measures the pause after the loss of a leader.
import { existsSync } from 'node:fs';
import { measureBare } from './cluster/bare.mjs';
import { measureCatchUp } from './cluster/catch-up.mjs';
import { measureNats, missingNats } from './cluster/nats.mjs';
import { ratios } from './cluster/ratios.mjs';
import { runScenario } from './cluster/scenarios.mjs';
import { clusterKinds, startMirrored } from './support/clusters.mjs';
import { brokerCpu, deliveries, less, markdownTable, more } from './support/figures.mjs';
import { LoadGenerator } from './support/load.mjs';
import * as option from './support/option-table.mjs';
import { cellOf, measureRounds, printReport, ratioOf, Series, times } from './support/suite.mjs';
import { Workshop } from './support/workshop.mjs';

const nodeCount = 3;
const tmpfs = '/dev/shm';
const keys = [...new Set(ratios.map(({ key }) => key)), 'catch-up'];
const { only, rounds, seconds, warmup } = option.read('node bench/cluster-ratios.mjs [options]', {
  only: option.someOf(keys, 'rows to measure; some need rabbitmq-server or nats-server in PATH'),
  rounds: option.rounds(3, 'runs of each side of a ratio; catch-up runs once'),
  seconds: option.seconds(2),
  warmup: option.warmup(6, 'seconds of each scenario before the first round, on brokers that keep running'),
});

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
const results = await measureAll([...new Set(rows.flatMap(({ ours, reference }) => [ours, reference]))]);
const cells = rows.map(cellsOf);
if (only.includes('catch-up')) cells.push(...(await catchUpCells()));
printReport(
  [`medians of ${rounds} x ${seconds} s`],
  markdownTable(['measure', 'Warren', 'reference', 'ratio'], cells),
  ...chosen.filter((row) => !rows.includes(row)).map((row) => `Left out: ${row.name}: ${whyMissing(row)}`),
);

function amqpSystem(Cluster, workshop) {
  let cluster = null;
  return {
    missing: Cluster.missing,
    start: async () => (cluster = await startMirrored(new Cluster(workshop, nodeCount))),
    measure: (run) => runScenario(load, cluster, { ...run, seconds }),
    warmUp: (run) => runScenario(load, cluster, { ...run, seconds: warmup }),
  };
}

function whyMissing({ ours, reference }) {
  return systems[ours.system].missing() ?? systems[reference.system].missing();
}

/** Returns the series of each run. */
async function measureAll(runs) {
  for (const name of new Set(runs.map(({ system }) => system))) await systems[name].start?.();
  // On two busy processors, V8 needs about ten seconds to optimise the code of three nodes.
  if (warmup > 0) for (const run of runs) await systems[run.system].warmUp?.(run);
  const series = runs.map(
    (run) => new Series(run.name, [deliveries, brokerCpu], () => systems[run.system].measure(run)),
  );
  await measureRounds(series, rounds);
  onDisk.close();
  inMemory.close();
  return new Map(runs.map((run, index) => [run, series[index]]));
}

function cellsOf({ name, figure, ours, reference, isLowerBetter }) {
  const sides = [results.get(ours), results.get(reference)];
  const ratio = ratioOf(...(isLowerBetter ? sides.toReversed() : sides), figure);
  return [`${name}: ${figure.name}`, ...sides.map((side) => cellOf(side, figure)), times(ratio)];
}

async function catchUpCells() {
  const name = 'a replica catches up with 1 GB while its queue is in use';
  const figures = [less('time', 's', 'seconds'), more('rate that clients keep', '%', (run) => run.clientShare * 100)];
  const series = new Series(name, figures, () => measureCatchUp(onDisk, { bytes: 1e9 }));
  await series.measure(1);
  return figures.map((figure) => [`${name}: ${figure.name}`, cellOf(series, figure), '-', '-']);
}
