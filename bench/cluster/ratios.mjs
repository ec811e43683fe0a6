// The rows of bench/cluster-ratios.mjs. Each row compares one figure of two runs: `ours`, and the `reference`.
// Rows that need the same run share its object, so that it is measured once per round.
import { onItsNode, onTwoNodes, scenarios, throughAnother } from './scenarios.mjs';

const rate = { field: 'consumed_per_s', unit: 'delivered/s' };
const cost = { field: 'broker_cpu_us_per_msg', unit: 'CPU us per message' };
/** The ratio is one of speeds: the reference's time divided by ours. */
const roundTrip = { field: 'latency_p50_us', unit: 'p50 us', isInverse: true };

const nats = run('nats', 'M');
const quorum = run('warren', 'MQ');

export const ratios = [
  {
    key: 'cpu',
    name: 'processor time of M on tmpfs, against the bare LevelDB program (lower is better)',
    figure: cost,
    ours: run('warren on tmpfs', 'M'),
    reference: run('bare program on tmpfs', 'M'),
  },
  {
    key: 'nats',
    name: 'M against NATS JetStream without sync',
    figure: rate,
    ours: run('warren', 'M'),
    reference: nats,
  },
  { key: 'nats', name: 'MQ against NATS JetStream without sync', figure: rate, ours: quorum, reference: nats },
  {
    key: 'MQ',
    name: "MQ against RabbitMQ's quorum queues",
    figure: rate,
    ours: quorum,
    reference: run('rabbitmq', 'MQ'),
  },
  {
    key: 'B',
    name: "B through another node, against B on the queue's node",
    figure: rate,
    ours: run('warren', 'B', throughAnother),
    reference: run('warren', 'B', onItsNode),
  },
  {
    key: 'P',
    name: 'P through another node, against RabbitMQ',
    figure: roundTrip,
    ours: run('warren', 'P', throughAnother),
    reference: run('rabbitmq', 'P', throughAnother),
  },
  {
    key: 'C1',
    name: 'C1 through another node, against RabbitMQ',
    figure: rate,
    ours: run('warren', 'C1', throughAnother),
    reference: run('rabbitmq', 'C1', throughAnother),
  },
];

function run(system, key, arrangement = onTwoNodes) {
  return { name: `${key} ${arrangement.name}, ${system}`, system, scenario: scenarios[key], arrangement };
}
