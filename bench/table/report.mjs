// Converts runs into tables. In: runs ({ scenario, broker, round, figures } or with `problem`). Out: rows
// with medians and their ratio, and Markdown.
import { brokerKinds } from '../support/broker-node.mjs';
import { markdownTable, median, number } from '../support/figures.mjs';
import { comparison, medianOf, ratioOf } from '../support/suite.mjs';
import { figuresByScenario } from './rows.mjs';

/** Returns the rows of all scenarios that ran, for the JSON file. */
export function rowsOf(runs) {
  return measuredKeys(runs).flatMap((scenario) => {
    const series = ['warren', 'rabbitmq'].map((broker) => seriesOf(runs, scenario, broker));
    return figuresByScenario[scenario].map((figure) => {
      const [warren, rabbitmq] = series.map((each) => medianOf(each, figure));
      return { scenario, what: figure.name, unit: figure.unit, rabbitmq, warren, ratio: ratioOf(...series, figure) };
    });
  });
}

/** Returns the comparison, the costs, and a line for each failed run. */
export function tablesOf(runs, scenarios, versions) {
  const brokers = Object.keys(brokerKinds).filter((broker) => broker in versions);
  const titles = brokers.map((broker) => `${brokerKinds[broker].product} ${versions[broker]}`);
  const results = measuredKeys(runs).map((key) => ({
    ...scenarios.find((scenario) => scenario.key === key),
    figures: figuresByScenario[key],
    series: brokers.map((broker) => seriesOf(runs, key, broker)),
  }));
  const problems = runs
    .filter(({ problem }) => problem !== undefined)
    .map(({ scenario, broker, round, problem }) => `- ${scenario}, ${broker}, round ${round}: ${problem}`);
  return [comparison(titles, results), costs(runs, results, brokers), ...problems];
}

function measuredKeys(runs) {
  return Object.keys(figuresByScenario).filter((key) => runs.some(({ scenario }) => scenario === key));
}

function seriesOf(runs, scenario, broker) {
  return { runs: runs.filter((run) => run.scenario === scenario && run.broker === broker) };
}

/** Returns the table with processor time, memory and latency of each broker. */
function costs(runs, scenarios, brokers) {
  const columns = [
    'scenario',
    'broker',
    'runs',
    'CPU us per message',
    'cores',
    'peak RSS MB',
    'peak RssAnon MB',
    'p50 / p99 us',
    'confirm p50 / p99 us',
  ];
  const shown = scenarios.flatMap(({ key }) =>
    brokers.flatMap((broker) => {
      const good = seriesOf(runs, key, broker).runs.filter(({ problem }) => problem === undefined);
      if (good.length === 0) return [];
      const of = (...names) =>
        median(good.map(({ figures }) => names.map((name) => figures[name]).find(Number.isFinite)));
      const megabytes = (name) => number(scaleKib(of(name)));
      const pair = (kind) =>
        of(`${kind}_p50_us`) === null ? '' : `${number(of(`${kind}_p50_us`))} / ${number(of(`${kind}_p99_us`))}`;
      return [
        [
          key,
          broker,
          good.length,
          number(of('broker_cpu_us_per_msg', 'fill_cpu_us')),
          number(of('broker_cpu_cores')),
          megabytes('peak_rss_kib'),
          megabytes('peak_anon_kib'),
          pair('latency') || pair('cycle'),
          pair('confirm'),
        ],
      ];
    }),
  );
  return markdownTable(columns, shown);
}

function scaleKib(value) {
  return value === null ? null : (value * 1024) / 1e6;
}
