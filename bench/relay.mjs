// Measures what the relay of a migration costs: scenario C directly on RabbitMQ, and through a Warren that relays to it, in
// alternating rounds. `node bench/relay.mjs`, after `npm run build`.
import { RabbitNode, WarrenNode } from './support/broker-node.mjs';
import { describeMachine, markdownTable, median, number } from './support/figures.mjs';
import { LoadGenerator } from './support/load.mjs';
import { exitWithUsage, readOptions } from './support/options.mjs';
import { findFreePort, waitUntilListening } from './support/serving.mjs';
import { Workshop } from './support/workshop.mjs';
import { steadyScenarios } from './table/scenarios.mjs';

const usage = `node bench/relay.mjs [options]
  --scenario KEY  a scenario of table.mjs (C)
  --rounds N      runs of each path (3)
  --seconds S     measured seconds per run (3)`;

const options = readOptions(usage, {
  scenario: { type: 'string', default: 'C' },
  rounds: { type: 'string', default: '3' },
  seconds: { type: 'string', default: '3' },
});
const scenario = steadyScenarios.find(({ key }) => key === options.scenario);
const [rounds, seconds] = [Number(options.rounds), Number(options.seconds)];
if (scenario === undefined || !(rounds >= 1 && seconds > 0)) exitWithUsage(usage);
const missing = RabbitNode.missing() ?? WarrenNode.missing();
if (missing !== null) throw new Error(missing);

const workshop = new Workshop();
try {
  const load = new LoadGenerator(workshop);
  const [rabbit, warren] = [new RabbitNode(workshop), new WarrenNode(workshop)];
  rabbit.plugins = ['rabbitmq_management'];
  await startMigration(await start(rabbit), await start(warren));
  const paths = [
    { title: `RabbitMQ ${rabbit.version}`, node: rabbit, runs: [] },
    { title: 'the same through Warren', node: warren, runs: [] },
  ];
  for (let round = 0; round < rounds; round++) {
    for (const { node, runs } of paths) runs.push(await scenario.run({ node, load, seconds }));
  }
  const medianOf = ({ runs }, figure) => median(runs.map((run) => run[figure]));
  const rows = paths.map((path) => [
    path.title,
    number(medianOf(path, 'consumed_per_s')),
    number((100 * medianOf(path, 'consumed_per_s')) / medianOf(paths[0], 'consumed_per_s')),
    number(medianOf(path, 'broker_cpu_us_per_msg')),
  ]);
  console.log(`${describeMachine()}; medians of ${rounds} rounds, load from ${load.name}.\n`);
  console.log(markdownTable([scenario.title, 'messages/s', '%', 'CPU of that broker per message, µs'], rows));
} finally {
  workshop.close();
}

/** Returns the port of the management API. */
async function start(node) {
  const port = await findFreePort();
  node.settings = [`management.tcp.port=${port}`, 'management.tcp.ip=127.0.0.1'];
  await node.start();
  await waitUntilListening(port);
  return port;
}

async function startMigration(fromPort, toPort) {
  const response = await fetch(`http://127.0.0.1:${toPort}/api/operations/migration_step`, {
    method: 'POST',
    headers: { authorization: `Basic ${btoa('guest:guest')}`, 'content-type': 'application/json' },
    body: JSON.stringify({ step: 'start', url: `http://guest:guest@127.0.0.1:${fromPort}` }),
  });
  if (!response.ok) throw new Error(`the migration did not start: ${await response.text()}`);
}
