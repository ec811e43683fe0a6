// Creates the verdict of a soak test in Markdown. In: samples `{ minute, place, figures }`, where a place is a node, its
// copy or the clients, and the counts of the run. Out: what has grown, what was lost, and a table of the figures.
import { allowanceOf } from './allowances.mjs';
import { grownPerMinute, growthPerMinute, riseOf } from './growth.mjs';

/** Shorter runs are not judged for growth. */
const judgedMinutesMin = 3;
/** Shorter runs are not judged for growth of memory per minute, because it rises for about ten minutes of warm-up. */
const memoryJudgedMinutesMin = 30;
const MiB = 2 ** 20;

/**
 * @param run `{ minutes, cycleMinutes, hasLowerLimits }`
 * @param failures texts about the broker, which fail the run like findings
 * @param notes further paragraphs
 * @returns `{ text, isGood }`
 */
export function summarise({ samples, run, world, failures, notes }) {
  const { minutes } = run;
  const { findings } = world;
  const tableCount = samples.reduce(
    (most, { figures }) => Math.max(most, figures['file messages/N.ldb, count'] ?? 0),
    0,
  );
  const all = seriesOf(samples).map((series) => judge(series, { ...run, tableCount }));
  const grown = minutes < judgedMinutesMin ? [] : all.flatMap(({ complaints }) => complaints);
  const growth = grown.length === 0 ? 'nothing has grown' : 'GROWING';
  const isGood = grown.length + failures.length + findings.total === 0;
  const text = [
    `## Soak of ${minutes.toFixed(1)} minutes`,
    '',
    `Verdict: ${isGood ? 'passed' : 'FAILED'}; ` +
      `${minutes < judgedMinutesMin ? `growth is not judged in less than ${judgedMinutesMin} minutes` : growth}; ` +
      `lost ${findings.lost}, duplicated ${findings.duplicated}, out of order ${findings.reordered}, ` +
      `damaged ${findings.damaged}, refused ${findings.refused}.`,
    ...[...failures, ...grown, ...findings.texts].map((complaint) => `- ${complaint}`),
    '',
    `Published ${world.published} (${Math.round(world.published / minutes / 60)}/s) with ${amount(world.publishedBytes)} ` +
      `bytes, delivered ${world.delivered}, confirmed ${world.confirmed}, returned ${world.returned} of ` +
      `${world.unroutable} unroutable, redelivered ${findings.redelivered}, repeated after an acknowledgement ` +
      `${findings.repeated}; ${world.connections} connections, ${world.retried} opened again; publishers waited ` +
      `${world.held} times.`,
    ...notes,
    '',
    '| figure | place with the largest rise | highest early | lowest late | allowed rise | highest |',
    '|---|---|---|---|---|---|',
    ...tableOf(all),
    '',
  ].join('\n');
  return { text, isGood };
}

/** Returns one series for each figure of each place. A file or key range that a sample lacks has the size 0 there. */
function seriesOf(samples) {
  return [...new Set(samples.map(({ place }) => place))].flatMap((place) => {
    const own = samples.filter((sample) => sample.place === place);
    const names = new Set(own.flatMap(({ figures }) => Object.keys(figures)));
    return [...names].map((name) => {
      const points = own.map(({ minute, figures }) => ({ minute, value: figures[name] ?? 0 }));
      return { name, place, points: points.filter(({ value }) => !Number.isNaN(value)) };
    });
  });
}

function judge({ name, place, points }, run) {
  const { minutes, cycleMinutes } = run;
  const { rise, max } = allowanceOf(name, run);
  const { early, late } = riseOf(points, minutes);
  const highest = points.reduce((most, { value }) => Math.max(most, value), 0);
  const complaints = [];
  if (late - early > rise) {
    complaints.push(
      `grown: ${name} of ${place}, from ${amount(early)} to ${amount(late)}; allowed is +${amount(rise)}`,
    );
  }
  if (highest > max) complaints.push(`too large: ${name} of ${place}, ${amount(highest)}; allowed is ${amount(max)}`);
  if (name.startsWith('memory in use') && minutes >= memoryJudgedMinutesMin) {
    const perMinute = growthPerMinute(points, cycleMinutes) / MiB;
    if (perMinute > grownPerMinute(minutes))
      complaints.push(`grown: ${name} of ${place}, by ${perMinute.toFixed(2)} Mi a minute`);
  }
  return { name, place, early, late, rise, highest, complaints };
}

/** Leaves out the figures that have stayed below a quarter of their allowance. */
function tableOf(all) {
  const byName = new Map();
  for (const one of all.filter(({ early, late }) => !Number.isNaN(late - early))) {
    const other = byName.get(one.name);
    if (other === undefined || one.late - one.early > other.late - other.early) byName.set(one.name, one);
  }
  return [...byName.values()]
    .filter(({ name, highest, rise }) => !/^(file|range) /.test(name) || highest > rise / 4 || !Number.isFinite(rise))
    .sort((a, b) => a.name.localeCompare(b.name))
    .map(({ name, place, early, late, rise, highest }) => {
      return `| ${[name, place, ...[early, late, rise, highest].map(amount)].join(' | ')} |`;
    });
}

/** Examples: 0.25, 17, 312, 48.0 Ki, 1.50 Gi */
export function amount(value) {
  if (!Number.isFinite(value)) return '-';
  const power = value < 10_000 ? 0 : Math.floor(Math.log2(value) / 10);
  const scaled = value / 1024 ** power;
  const digits = scaled >= 100 || (power === 0 && Number.isInteger(value)) ? 0 : scaled >= 10 ? 1 : 2;
  return `${scaled.toFixed(digits)}${['', ' Ki', ' Mi', ' Gi', ' Ti'][power]}`;
}
