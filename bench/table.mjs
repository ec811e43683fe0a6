// Measures Warren and, if installed, RabbitMQ in every scenario of table/, in alternating rounds:
// `node bench/table.mjs`, after `npm run build`. Prints medians and ratios as Markdown on standard
// output, and progress on standard error. The exit code is 1 if a run has failed.
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { brokerKinds, WarrenNode } from './support/broker-node.mjs';
import { describeCheckout, describeMachine } from './support/figures.mjs';
import { LoadGenerator } from './support/load.mjs';
import * as option from './support/option-table.mjs';
import { exitWithUsage } from './support/options.mjs';
import { hasFailed, measureRounds, printReport, Series } from './support/suite.mjs';
import { Workshop } from './support/workshop.mjs';
import { lifecycleScenarios } from './table/lifecycles.mjs';
import { rowsOf, tablesOf } from './table/report.mjs';
import { figuresByScenario } from './table/rows.mjs';
import { steadyScenarios } from './table/scenarios.mjs';

const scenarios = [...steadyScenarios, ...lifecycleScenarios];
const options = option.read('node bench/table.mjs [options]', {
  rounds: option.rounds(5),
  'heavy-rounds': option.rounds(3, 'the same for H and N4, which take minutes; at most --rounds'),
  seconds: option.seconds(6),
  only: option.someOf(scenarios.map(({ key }) => key)),
  warren: option.checkout,
  brokers: option.brokers(brokerKinds),
  load: option.generator,
  scale: option.positive('F', 1, 'a trial: counts of H, I, N3 and N4 and the wait of L times F'),
  json: option.text('FILE', 'everything that was measured, written after each scenario'),
  resume: option.flag('goes on with FILE: leaves out the scenarios that are in it, reports all'),
});
const { rounds, seconds, scale, brokers, json } = options;
if (options.resume && json === undefined) exitWithUsage('--resume: needs --json FILE');

const workshop = new Workshop();
const load = new LoadGenerator(workshop, options.load);
const { runs = [], versions = {} } = options.resume && existsSync(json) ? JSON.parse(readFileSync(json, 'utf8')) : {};
const measured = { machine: describeMachine(), checkout: describeCheckout(WarrenNode.checkout) };

const left = options.only.filter((key) => !runs.some((run) => run.scenario === key));
console.error(`${left.length} scenarios on ${brokers.join(' and ')}; load: ${load.name}${load.remark}`);
for (const key of left) {
  await measure(scenarios.find((scenario) => scenario.key === key));
  save();
}
workshop.close();
const trial = scale === 1 ? '' : `a trial at scale ${scale}, not the table`;
const conditions = [`medians of ${rounds} x ${seconds} s`, `load from ${load.name}`, trial];
printReport(conditions, ...tablesOf(runs, scenarios, versions));
if (hasFailed({ runs })) process.exitCode = 1; // also for the runs before --resume

/** A steady scenario uses one broker of each kind for all rounds. The others get a new one for each run. */
async function measure(scenario) {
  const nodes = new Map();
  for (const broker of steadyScenarios.includes(scenario) ? brokers : []) {
    nodes.set(broker, Object.assign(new brokerKinds[broker](workshop), { plugins: scenario.rabbitPlugins ?? [] }));
    await nodes.get(broker).start();
  }
  const run = async (broker) => {
    const node = nodes.get(broker) ?? new brokerKinds[broker](workshop);
    try {
      return await scenario.run({ node, load, seconds, scale });
    } finally {
      versions[broker] ||= node.version;
      if (!nodes.has(broker)) await node.discard();
    }
  };
  const { key, isHeavy } = scenario;
  const series = brokers.map((broker) => new Series(`${key}, ${broker}`, figuresByScenario[key], () => run(broker)));
  await measureRounds(series, isHeavy ? Math.min(rounds, options['heavy-rounds']) : rounds);
  for (const node of nodes.values()) await node.discard();
  runs.push(
    ...brokers.flatMap((broker, index) => series[index].runs.map((run) => ({ scenario: key, broker, ...run }))),
  );
}

/** Saves the results after every scenario, so that an interruption loses nothing. */
function save() {
  if (json === undefined) return;
  const conditions = { ...measured, versions, rounds, seconds, scale, load: load.name, date: new Date().toISOString() };
  writeFileSync(json, `${JSON.stringify({ ...conditions, rows: rowsOf(runs), runs }, null, 1)}\n`);
}
