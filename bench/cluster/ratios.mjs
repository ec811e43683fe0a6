// The rows of bench/cluster-ratios.mjs. Each row compares one figure of two runs: `ours`, and the `reference`.
// Rows that need the same run share its object, so that it is measured once per round.
import { brokerCpu, deliveries } from '../support/figures.mjs';
import { onItsNode, onTwoNodes, roundTrip, scenarios, throughAnother } from './scenarios.mjs';

const nats = run('nats', 'M');
const quorum = run('warren', 'MQ');

export const ratios = [
  {
    key: 'cpu',
    name: 'M on tmpfs, against the bare LevelDB program (lower is better)',
    figure: brokerCpu,
    isLowerBetter: true,
    ours: run('warren on tmpfs', 'M'),
    reference: run('bare program on tmpfs', 'M'),
  },
  {
    key: 'nats',
    name: 'M against NATS JetStream without sync',
    figure: deliveries,
    ours: run('warren', 'M'),
    reference: nats,
  },
  { key: 'nats', name: 'MQ against NATS JetStream without sync', figure: deliveries, ours: quorum, reference: nats },
  {
    key: 'MQ',
    name: "MQ against RabbitMQ's quorum queues",
    figure: deliveries,
    ours: quorum,
    reference: run('rabbitmq', 'MQ'),
  },
  {
    key: 'B',
    name: "B through another node, against B on the queue's node",
    figure: deliveries,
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
    figure: deliveries,
    ours: run('warren', 'C1', throughAnother),
    reference: run('rabbitmq', 'C1', throughAnother),
  },
];

function run(system, key, arrangement = onTwoNodes) {
  return { name: `${key} ${arrangement.name}, ${system}`, system, scenario: scenarios[key], arrangement };
}
