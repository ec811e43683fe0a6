// Runs scenarios on several subjects, usually brokers, and compares the medians. The subjects take turns, in reverse
// order every second round, so that a change of the machine's speed affects all of them. In: functions that start a
// subject and measure it once. Out: a Markdown table on standard output, and each run on standard error. A failed run
// does not end the benchmark: its cells say FAILED, and the exit code is 1.
import { describeMachine, markdownTable, median, number, withUnit } from './figures.mjs';

/**
 * Starts the subjects, measures, discards them, and prints a table that compares the first subject with the others.
 *
 * - `start(subject)` returns an object with `title` and optionally `discard()`, or null to leave the subject out.
 * - A scenario has a `title` and optionally a `key`. It can have its own `figures` and number of `rounds`.
 * - `run(started, scenario, round)` returns what the figures read, or null if the scenario does not apply.
 * - With `isInterleaved`, each round has all scenarios, so that the rows can be compared with each other.
 */
export async function runSuite({ options, scenarios, figures, run, start = (subject) => subject, ...rest }) {
  const { subjects = options.brokers, isInterleaved = false, each = `${options.seconds} s`, remark } = rest;
  if (scenarios.length === 0) return;
  const started = [];
  for (const subject of subjects) started.push(await start(subject));
  const present = started.filter((subject) => subject !== null);
  const results = scenarios.map((scenario) => {
    const own = { figures, rounds: options.rounds, ...scenario };
    const seriesOf = (subject) =>
      new Series(`${own.key ?? own.title}, ${subject.title}`, own.figures, (round) => run(subject, scenario, round));
    return { ...own, series: present.map(seriesOf) };
  });
  const groups = isInterleaved
    ? [{ rounds: options.rounds, series: results.flatMap(({ series }) => series) }]
    : results;
  for (const { series, rounds } of groups) await measureRounds(series, rounds);
  for (const subject of present) await subject.discard?.();
  const titles = present.map(({ title }) => title);
  printReport([`medians of ${options.rounds} x ${each}`, remark], comparison(titles, results));
}

/** The runs of one scenario on one subject. Each has its `round`, and either `figures` or a `problem`. */
export class Series {
  runs = [];
  #title;
  #shown;
  #run;

  /** @param shown the figures to print after each run */
  constructor(title, shown, run) {
    [this.#title, this.#shown, this.#run] = [title, shown, run];
  }

  async measure(round) {
    const say = (text) => console.error(`${this.#title}, round ${round}: ${text}`);
    try {
      const figures = await this.#run(round);
      if (figures === null) return;
      say(this.#shown.map(({ name, unit, read }) => `${name} ${withUnit(read(figures), unit)}`).join(', '));
      this.runs.push({ round, figures });
    } catch (error) {
      say(`FAILED: ${error.message}`);
      this.runs.push({ round, problem: error.message });
      process.exitCode = 1;
    }
  }
}

/** With `isTogether`, the runs of a round happen at the same time. */
export async function measureRounds(series, rounds, isTogether = false) {
  for (let round = 1; round <= rounds; round++) {
    const inTurn = round % 2 === 1 ? series : series.toReversed();
    if (isTogether) await Promise.all(inTurn.map((each) => each.measure(round)));
    else for (const each of inTurn) await each.measure(round);
  }
}

export const hasFailed = ({ runs }) => runs.some(({ problem }) => problem !== undefined);

/** Returns null if a run has failed, because the others would give a wrong impression. */
export function medianOf(series, { read }) {
  return hasFailed(series) ? null : median(series.runs.map(({ figures }) => read(figures)));
}

export function cellOf(series, figure) {
  return hasFailed(series) ? 'FAILED' : withUnit(medianOf(series, figure), figure.unit);
}

/** Returns how many times better the first series is than the second, or null if that is unknown. */
export function ratioOf(first, second, figure) {
  const [own, other] = [medianOf(first, figure), medianOf(second, figure)];
  if (figure.isMoreBetter === null || !(own > 0 && other > 0)) return null;
  return figure.isMoreBetter ? own / other : other / own;
}

export const times = (ratio) => (ratio === null ? '-' : `${number(ratio)}x`);

/** Returns a table with a row for each figure. A scenario has one of its `series` for each of the `titles`. */
export function comparison(titles, scenarios) {
  const rows = scenarios.flatMap(({ key, title, figures, series }) =>
    figures.map((figure) => [
      `${key === undefined ? '' : `**${key}** `}${title}: ${figure.name}`,
      ...series.map((each) => cellOf(each, figure)),
      ...series.slice(1).map((other) => times(ratioOf(series[0], other, figure))),
    ]),
  );
  const ratios = titles.slice(1).map((title) => (titles.length === 2 ? 'better by' : `better than ${title} by`));
  return markdownTable(['scenario', ...titles, ...ratios], rows);
}

/** Prints the date, the machine and the `conditions` that are defined, and then the tables. */
export function printReport(conditions, ...tables) {
  const where = `${new Date().toISOString().slice(0, 10)}, ${describeMachine()}`;
  console.log(`${[where, ...conditions.filter(Boolean)].join('; ')}.\n\n${tables.join('\n\n')}\n`);
}
