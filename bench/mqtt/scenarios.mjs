// The scenarios of bench/mqtt.mjs: options of mqttbench, and the figures that the table shows. All use MQTT 3.1.1, by
// default with clean sessions. A publisher with QoS 1 or 2 has at most 100 unacknowledged messages.
import { deliveries, latencies, less, more } from '../support/figures.mjs';

const shapes = [
  [1, 1],
  [1, 100],
  [100, 1],
];

const rates = [0, 1, 2].flatMap((qos) =>
  shapes.flatMap(([publishers, subscribers]) =>
    [64, 1024].map((size) => ({
      title: `qos${qos} ${publishers}-to-${subscribers} ${size}B`,
      load: `--qos ${qos} --publishers ${publishers} --subscribers ${subscribers} --size ${size}`,
      qos,
      subscribers,
      figures: [deliveries],
    })),
  ),
);

/**
 * `isLocal`: the scenario is not run in a cluster, because it would use only one node. The scenario `idle`
 * runs first and only once, because the broker would reuse the memory of earlier runs.
 */
export const scenarios = [
  {
    title: 'idle',
    load: '--idle-connections 10000',
    isLocal: true,
    rounds: 1,
    figures: [less('RSS per client', 'KiB', 'rss_per_connection_kb')],
  },
  ...[0, 1].map((qos) => ({ title: `ping qos${qos}`, load: `--ping --qos ${qos}`, qos, figures: latencies })),
  {
    title: 'connects',
    load: '--churn 8',
    isLocal: true,
    figures: [more('connections', '/s', 'cycles_per_s')],
  },
  ...rates,
  // Warren syncs messages to disk only for sessions that outlive their connection.
  ...rates
    .filter(({ title }) => /qos[12] 1-to-1 64B/.test(title))
    .map((each) => ({ ...each, title: `${each.title} persistent`, load: `${each.load} --clean 0` })),
];
