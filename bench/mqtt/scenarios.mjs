// The scenarios of bench/mqtt.mjs: options of mqttbench, and the figures that the table shows. All use MQTT 3.1.1, by
// default with clean sessions. A publisher with QoS 1 or 2 has at most 100 unacknowledged messages.
const rate = { label: 'received/s', key: 'consumed_per_s', isRate: true };
const latencies = ['p50', 'p99'].map((name) => ({ label: `${name} us`, key: `latency_${name}_us` }));
const shapes = [
  [1, 1],
  [1, 100],
  [100, 1],
];

const rates = [0, 1, 2].flatMap((qos) =>
  shapes.flatMap(([publishers, subscribers]) =>
    [64, 1024].map((size) => ({
      name: `qos${qos} ${publishers}-to-${subscribers} ${size}B`,
      load: `--qos ${qos} --publishers ${publishers} --subscribers ${subscribers} --size ${size}`,
      qos,
      subscribers,
      figures: [rate],
    })),
  ),
);

/**
 * `isLocal`: the scenario is not run in a cluster, because it would use only one node. `needsNewBroker`: the scenario
 * runs first and only once, because the broker would reuse the memory of earlier runs.
 */
export const scenarios = [
  {
    name: 'idle',
    load: '--idle-connections 10000',
    isLocal: true,
    needsNewBroker: true,
    figures: [{ label: 'KiB per client', key: 'rss_per_connection_kb' }],
  },
  ...[0, 1].map((qos) => ({ name: `ping qos${qos}`, load: `--ping --qos ${qos}`, qos, figures: latencies })),
  {
    name: 'connects',
    load: '--churn 8',
    isLocal: true,
    figures: [{ label: 'connections/s', key: 'cycles_per_s', isRate: true }],
  },
  ...rates,
  // Warren syncs messages to disk only for sessions that outlive their connection.
  ...rates
    .filter(({ name }) => /qos[12] 1-to-1 64B/.test(name))
    .map((each) => ({ ...each, name: `${each.name} persistent`, load: `${each.load} --clean 0` })),
];
