// Finds long steps of the event loop: `node bench/steps.mjs`, after `npm run build`. Needs Linux. Each scene (steps/) runs
// on three new nodes, at a tenth of its size and at its size. Prints a Markdown table, and fails if a step is too long or
// if the duration of an operation grows much faster than its size.
import { backlogScenes } from './steps/backlogs.mjs';
import { crowdScenes } from './steps/crowds.mjs';
import { departureScenes } from './steps/departures.mjs';
import { limitScenes } from './steps/limits.mjs';
import { metadataScenes } from './steps/metadata.mjs';
import { Stage } from './steps/stage.mjs';
import { WarrenNode } from './support/broker-node.mjs';
import { markdownTable, number } from './support/figures.mjs';
import * as option from './support/option-table.mjs';
import { printReport } from './support/suite.mjs';
import { Workshop } from './support/workshop.mjs';

/** Ten times the size takes 10 times as long if the work is linear, and 100 times if it is quadratic. */
const GROWTH_MAX = 40;
/** Shorter durations are mostly noise, and count as this long. */
const SECONDS_MIN = 0.25;

const scenes = [...backlogScenes, ...crowdScenes, ...departureScenes, ...metadataScenes, ...limitScenes];
const options = option.read('node bench/steps.mjs [options]', {
  only: option.matching(scenes, 'scenes, by title'),
  scale: option.positive('FACTOR', 1, 'multiplies the sizes'),
  once: option.flag('leaves out the run at a tenth of the size'),
  limit: option.whole(500, 'milliseconds of processor time that a step may take'),
  broker: option.oneOf(['warren', 'rabbitmq'], 'RabbitMQ 3.13 can run the scene fanout, without its steps', 'warren'),
  checkout: option.text('DIR', 'a built checkout to measure instead of this one', WarrenNode.checkout),
});
WarrenNode.checkout = options.checkout;

const workshop = new Workshop();
const rows = [];
let failedCount = 0;
for (const scene of options.only) {
  const size = Math.round(scene.size * options.scale);
  const tenth = options.once ? new Map() : await play(scene, Math.ceil(size / 10));
  for (const [name, { error, stepMs, waitMs, mb, writtenMb, seconds }] of await play(scene, size)) {
    const growth = seconds / Math.max(SECONDS_MIN, tenth.get(name)?.seconds);
    const fault = error ?? tenth.get(name)?.error ?? faultOf(stepMs, growth);
    if (fault !== '') failedCount++;
    const figures = [tenth.get(name)?.stepMs, stepMs, waitMs, mb, writtenMb].map((figure) =>
      number(Math.round(figure)),
    );
    rows.push([`${scene.title}, ${number(size)}`, name, ...figures, number(seconds), number(growth), fault]);
  }
}
const columns = [
  'step at a tenth, ms',
  'longest step, ms',
  'bystander, ms',
  'memory, MB',
  'written, MB',
  'duration, s',
  'growth',
];
printReport([], markdownTable(['scene', 'operation', ...columns, 'fault'], rows));
console.log(`${rows.length - failedCount} passed, ${failedCount} failed`);
workshop.close();
process.exit(failedCount === 0 ? 0 : 1);

function faultOf(stepMs, growth) {
  if (stepMs > options.limit) return 'long step';
  return growth > GROWTH_MAX ? 'quadratic' : '';
}

/** Returns the results by the name of their operation. The scene ends with the first operation that fails. */
async function play({ title, operations }, size) {
  const stage = new Stage(workshop, options.broker);
  const results = new Map();
  try {
    await stage.start();
    for (const [name, operation] of Object.entries(operations(stage, size))) {
      const result = await stage.measure(operation).catch(({ message }) => ({ error: message }));
      results.set(name, result);
      const { error, stepMs, waitMs, mb, seconds } = result;
      const figures = `step ${number(stepMs)} ms, bystander ${number(waitMs)} ms, ${number(mb)} MB, ${number(seconds)} s`;
      console.error(`${title}, ${number(size)}, ${name}: ${error ?? figures}`);
      if (error !== undefined) break;
    }
  } finally {
    await stage.discard();
  }
  return results;
}
