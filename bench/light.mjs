// Measures clusters away from their best case: new nodes that compete for processor time, the two minutes after a burst,
// and one message a second. `node bench/light.mjs`, after `npm run build`. It needs Linux, and takes about seven minutes.
// Each measurement of a new node starts a cluster. The light loads run on all brokers at the same time.
import { resolve } from 'node:path';
import { workloads } from './cluster/workloads.mjs';
import { root, WarrenNode } from './support/broker-node.mjs';
import { clusterKinds } from './support/clusters.mjs';
import { less } from './support/figures.mjs';
import { LoadGenerator } from './support/load.mjs';
import { readMemory } from './support/memory.mjs';
import * as option from './support/option-table.mjs';
import { limitToOneCore, whyNoLimit } from './support/processor-limit.mjs';
import { comparison, measureRounds, printReport, Series } from './support/suite.mjs';
import { Workshop } from './support/workshop.mjs';

const options = option.read('node bench/light.mjs [options]', {
  only: option.someOf(['busy', 'limited', 'quiet'], 'parts'),
  brokers: option.brokers(clusterKinds),
  rounds: option.rounds(1, 'runs of each part'),
  seconds: option.seconds(15, 'seconds of each full load; one message a second takes twice as long'),
  rest: option.whole(120, 'seconds of W3 after the burst'),
  against: option.text('CHECKOUT', 'compares with another built version of Warren instead of RabbitMQ'),
});
const { seconds, against } = options;
const workshop = new Workshop();
const generator = new LoadGenerator(workshop, 'amqpbench');
const subjects =
  against === undefined ? options.brokers.map((kind) => ({ kind })) : [{}, { checkout: against, title: against }];
const titles = [];
const scenarios = [];

const noLimit = options.only.includes('limited') ? whyNoLimit() : null;
for (const key of ['W6', 'W1']) {
  if (options.only.includes('busy')) await measureNew(key, 'beside two busy loops', '', startBusyLoops);
  // Erlang would choose one scheduler if it started under the limit.
  if (options.only.includes('limited') && noLimit === null)
    await measureNew(key, 'limited to one core each', '+S 1', ({ pids }) => limitToOneCore(pids));
}
if (options.only.includes('quiet')) await measureQuiet();
const remark = noLimit && `no processor limit can be set (${noLimit})`;
printReport([`medians of ${options.rounds} x ${seconds} s`, remark], comparison(titles, scenarios));
workshop.close();

async function start(index, erlangFlags = '') {
  const { kind = 'warren', checkout = root, ...fields } = subjects[index];
  WarrenNode.checkout = resolve(checkout);
  const cluster = Object.assign(new clusterKinds[kind](workshop, 3), fields);
  // Erlang's busy waiting would count as processor time.
  const flags = `+sbwt none +sbwtdcpu none +sbwtdio none ${erlangFlags}`;
  if (kind === 'rabbitmq') cluster.variables = { RABBITMQ_SERVER_ADDITIONAL_ERL_ARGS: flags };
  await cluster.start();
  titles[index] = cluster.title;
  return cluster;
}

async function run({ ports, pids }, key, duration, warmup = 0) {
  const consumerPorts = [...ports.slice(1), ports[0]].join(',');
  const words = ['--con-port', consumerPorts, '--queue-prefix', key, '--duration', duration, '--warmup', warmup];
  const queues = ['--queue-args', 'x-queue-type=quorum,x-queue-leader-locator=balanced'];
  const node = { port: ports.join(','), pid: pids.join(',') };
  const withinMs = 1000 * (duration + warmup + 120);
  const figures = await generator.run(node, [...words, ...queues, ...workloads[key].load], { withinMs });
  return { ...figures, seconds: duration };
}

/** Adds rows to the table. @param measure gets the index of a subject */
function addScenario(key, title, figures, measure) {
  const series = subjects.map((subject, index) => {
    return new Series(`${key} ${title}, ${subject.title ?? subject.kind ?? 'warren'}`, figures, () => measure(index));
  });
  scenarios.push({ key, title, figures, series });
  return series;
}

/** @param hinder gets the started cluster, and returns a function that ends the hindrance */
function measureNew(key, condition, erlangFlags, hinder) {
  const series = addScenario(key, `on new nodes ${condition}`, workloads[key].figures, async (index) => {
    const cluster = await start(index, erlangFlags);
    const end = hinder(cluster);
    try {
      return await run(cluster, key, seconds);
    } finally {
      await end();
      await cluster.discard();
    }
  });
  return measureRounds(series, options.rounds);
}

function startBusyLoops() {
  const loops = [1, 2].map(() => workshop.start('sh', ['-c', 'while :; do :; done']));
  return () => Promise.all(loops.map((loop) => workshop.stop(loop, 'SIGKILL')));
}

async function measureQuiet() {
  const clusters = [];
  const latency = workloads.W3.figures.filter(({ unit }) => unit === 'ms');
  const memory = less('RSS of the nodes at its end', 'MB', (it) => it.rssKib / 1024);
  const addW0 = (when) =>
    addScenario('W0', `${workloads.W0.title}, ${when}`, workloads.W0.figures, (i) =>
      run(clusters[i], 'W0', 2 * seconds, 1),
    );
  const steps = [
    addW0('on new nodes'),
    addScenario('W1', 'as a burst, on all brokers at once', workloads.W1.figures, (i) =>
      run(clusters[i], 'W1', seconds),
    ),
    addScenario('W3', `for ${options.rest} s after that burst`, [...latency, memory], async (i) => {
      const figures = await run(clusters[i], 'W3', options.rest);
      return { ...figures, rssKib: clusters[i].pids.reduce((sum, pid) => sum + readMemory(pid).rssKib, 0) };
    }),
    addW0('afterwards'),
  ];
  for (let round = 1; round <= options.rounds; round++) {
    for (const index of subjects.keys()) clusters[index] = await start(index);
    for (const series of steps) await Promise.all(series.map((each) => each.measure(round)));
    for (const cluster of clusters) await cluster.discard();
  }
}
