// Measures what it costs to use a queue through another node: `node bench/cluster.mjs`, after
// `npm run build`. It starts a cluster of Warren and, if installed, one of RabbitMQ. Each scenario runs with
// clients on the queue's node and on other nodes. Prints a Markdown table of medians. The exit code is 1 if a run failed.
import { spawnSync } from 'node:child_process';
import { runScenario, scenarios } from './cluster/scenarios.mjs';
import { clusterKinds, startMirrored } from './support/clusters.mjs';
import { LoadGenerator } from './support/load.mjs';
import * as option from './support/option-table.mjs';
import { exitWithUsage } from './support/options.mjs';
import { runSuite } from './support/suite.mjs';
import { Workshop } from './support/workshop.mjs';

const realTimePriority = '5';
const options = option.read('node bench/cluster.mjs [options]', {
  nodes: option.whole(3, 'nodes of each cluster', 2),
  rounds: option.rounds(3),
  seconds: option.seconds(4),
  only: option.someOf(Object.keys(scenarios)),
  brokers: option.brokers(clusterKinds),
  'real-time': option.flag('real-time priority for the nodes; needs root. An endless loop then blocks the machine'),
});
const plan = options.only
  .map((key) => scenarios[key])
  .flatMap((scenario) =>
    scenario.arrangements
      .filter(({ consumer }) => consumer < options.nodes)
      .map((arrangement) => ({ ...scenario, arrangement, title: `${scenario.name}, clients ${arrangement.name}` })),
  );

const workshop = new Workshop();
const load = new LoadGenerator(workshop, 'amqpbench');
await runSuite({ options, scenarios: plan, isInterleaved: true, remark: `${options.nodes} nodes`, start, run });

async function start(name) {
  const cluster = await startMirrored(new clusterKinds[name](workshop, options.nodes));
  if (options['real-time']) for (const pid of cluster.pids) prefer(pid);
  return cluster;
}

function run(cluster, scenario) {
  return runScenario(load, cluster, { scenario, arrangement: scenario.arrangement, seconds: options.seconds });
}

function prefer(pid) {
  const { status } = spawnSync('chrt', ['-a', '-r', '-p', realTimePriority, String(pid)], { stdio: 'ignore' });
  if (status !== 0) exitWithUsage(`--real-time: chrt could not raise the priority of process ${pid}; it needs root`);
}
