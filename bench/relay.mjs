// Measures what the relay of a migration costs: scenario C through a Warren that relays to RabbitMQ, and directly on
// RabbitMQ. `node bench/relay.mjs`, after `npm run build`. The exit code is 1 if a run failed.
import { managementOn, RabbitNode, WarrenNode } from './support/broker-node.mjs';
import { brokerCpu, deliveries } from './support/figures.mjs';
import { LoadGenerator } from './support/load.mjs';
import * as option from './support/option-table.mjs';
import { runSuite } from './support/suite.mjs';
import { Workshop } from './support/workshop.mjs';
import { steadyScenarios } from './table/scenarios.mjs';

const keys = steadyScenarios.map(({ key }) => key);
const options = option.read('node bench/relay.mjs [options]', {
  scenario: option.oneOf(keys, 'a scenario of table.mjs', 'C'),
  rounds: option.rounds(3, 'runs of each path'),
  seconds: option.seconds(3),
});
const missing = RabbitNode.missing() ?? WarrenNode.missing();
if (missing !== null) throw new Error(missing);

const workshop = new Workshop();
const load = new LoadGenerator(workshop);
const [rabbit, warren] = [new RabbitNode(workshop), new WarrenNode(workshop)];
rabbit.plugins = ['rabbitmq_management'];
await startMigration(await rabbit.startWithPort(managementOn), await warren.startWithPort(managementOn));
warren.title = 'through Warren';
await runSuite({
  options,
  subjects: [warren, rabbit],
  scenarios: steadyScenarios.filter(({ key }) => key === options.scenario),
  figures: [deliveries, { ...brokerCpu, name: 'CPU of that broker per message', isMoreBetter: null }],
  remark: `load from ${load.name}`,
  run: (node, scenario) => scenario.run({ node, load, seconds: options.seconds }),
});

async function startMigration(fromPort, toPort) {
  const response = await fetch(`http://127.0.0.1:${toPort}/api/operations/migration_step`, {
    method: 'POST',
    headers: { authorization: `Basic ${btoa('guest:guest')}`, 'content-type': 'application/json' },
    body: JSON.stringify({ step: 'start', url: `http://guest:guest@127.0.0.1:${fromPort}` }),
  });
  if (!response.ok) throw new Error(`the migration did not start: ${await response.text()}`);
}
