// Measures how costs grow: `node bench/scale.mjs`, after `npm run build`. It increases the number of
// connections, queues, bindings, backlogs and the body size step by step, each time with a new broker. Prints
// a Markdown table per sweep with rate, processor time and memory. A step is marked as a cliff if a figure is
// more than three times worse than in the previous step. The exit code is 1 if a step failed.
import { writeFileSync } from 'node:fs';
import { sweeps } from './scale/sweeps.mjs';
import { brokerKinds, WarrenNode } from './support/broker-node.mjs';
import { describeCheckout, describeMachine, markdownTable, number } from './support/figures.mjs';
import { LoadGenerator } from './support/load.mjs';
import * as option from './support/option-table.mjs';
import { Workshop } from './support/workshop.mjs';

const cliffFactor = 3;
const options = option.read('node bench/scale.mjs [options]', {
  only: {
    ...option.someOf(
      sweeps.map(({ key }) => key),
      'sweeps, by the start of their names',
    ),
    parse(words) {
      const found = words.split(',').map((wanted) => sweeps.filter(({ key }) => key.startsWith(wanted)));
      return found.every(({ length }) => length > 0) ? [...new Set(found.flat())] : null;
    },
  },
  'up-to': option.positive('N', Infinity, 'skips the steps above N'),
  seconds: option.seconds(3, 'measured seconds per step'),
  warren: option.checkout,
  brokers: option.brokers(brokerKinds, 'warren'),
  load: option.generator,
  json: option.text('FILE', 'writes all results to this file'),
});
const { only: chosen, 'up-to': sizeMax, seconds, brokers } = options;

const workshop = new Workshop();
const load = new LoadGenerator(workshop, options.load);
const results = [];
const measured = {
  date: new Date().toISOString(),
  machine: describeMachine(),
  checkout: describeCheckout(WarrenNode.checkout),
};

console.error(
  `${chosen.map(({ key }) => key).join(', ')} on ${brokers.join(' and ')}; load: ${load.name}${load.remark}`,
);
try {
  for (const sweep of chosen) {
    for (const size of sweep.steps) {
      if (size > sizeMax) continue;
      for (const broker of brokers) {
        results.push(await runStep(sweep, size, broker));
        save();
      }
    }
  }
} finally {
  workshop.close();
}
console.log(`${measured.date.slice(0, 10)}, ${measured.machine}; ${seconds} s per step.`);
for (const sweep of chosen) for (const broker of brokers) report(sweep, broker);
/** Saves the results after every step, so that an interruption loses nothing. */
function save() {
  if (options.json === undefined) return;
  writeFileSync(options.json, `${JSON.stringify({ ...measured, seconds, results }, null, 1)}\n`);
}

async function runStep(sweep, size, broker) {
  const node = new brokerKinds[broker](workshop);
  const result = { sweep: sweep.key, size, broker };
  try {
    result.figures = await sweep.run({ node, load, seconds, size });
  } catch (error) {
    result.problem = error.message;
    process.exitCode = 1;
  } finally {
    await node.discard();
  }
  const shown = sweep.figures.map(({ name, title }) => `${title} ${number(result.figures?.[name])}`).join(', ');
  console.error(`${sweep.key} ${number(size)} ${broker}: ${result.problem ?? shown}`);
  return result;
}

function report(sweep, broker) {
  const steps = results.filter((result) => result.sweep === sweep.key && result.broker === broker);
  const rows = steps.map((step, index) => {
    const cells = sweep.figures.map(({ name }) => number(step.figures?.[name]));
    return [number(step.size), ...cells, step.problem ?? cliffs(sweep, steps[index - 1], step)];
  });
  const columns = [sweep.key, ...sweep.figures.map(({ title }) => title), 'cliff'];
  console.log(`\n${sweep.title}; ${broker}\n\n${markdownTable(columns, rows)}`);
}

/** Returns the figures that are worse than in the previous step by more than the factor. */
function cliffs(sweep, before, now) {
  if (before?.figures === undefined) return '';
  return sweep.figures
    .flatMap(({ name, title, isMoreBetter }) => {
      if (isMoreBetter === null) return [];
      const ratio = now.figures[name] / before.figures[name];
      const worse = isMoreBetter ? 1 / ratio : ratio;
      return worse > cliffFactor ? [`CLIFF: ${title} ${number(worse)}x worse`] : [];
    })
    .join('; ');
}
