/** The metric families, by the names that `/metrics/detailed?family=` takes. */

import type { Metric } from '../../../plugin-api/metric.ts';
import { type ListedMetric, listed } from '../object-metric.ts';
import { channelRows, connectionRows, exchangeRows, queueRows, vhostRows } from '../rows.ts';
import { channelMetrics, connectionCoarseMetrics, connectionMetrics, publishOutcomeMetrics } from './clients.ts';
import { loginMetrics } from './logins.ts';
import {
  churnMetrics,
  limitMetrics,
  linkMetrics,
  type NodeReading,
  raftMetrics,
  storeMetrics,
  usageMetrics,
} from './node.ts';
import {
  deliveryMetrics,
  queueCoarseMetrics,
  queueConsumers,
  queueMetrics,
  queuePublished,
  replicaMetrics,
  streamConsumerMetrics,
} from './queues.ts';
import { exchangeBindings, exchangeName, exchangePublished, vhostStatus } from './topology.ts';

/** Families that describe the node as a whole. */
export const nodeFamilies: ReadonlyMap<string, (node: NodeReading) => readonly Metric[]> = new Map([
  ['connection_churn_metrics', churnMetrics],
  ['node_coarse_metrics', (node) => [...usageMetrics(node), ...linkMetrics(node)]],
  ['node_metrics', limitMetrics],
  ['node_persister_metrics', storeMetrics],
  ['auth_attempt_metrics', loginMetrics],
  ['ra_metrics', raftMetrics],
]);

/** Families with one series for each object of this node. */
export const objectFamilies: ReadonlyMap<string, readonly ListedMetric[]> = new Map([
  ['queue_coarse_metrics', listed(queueRows, queueCoarseMetrics)],
  ['queue_consumer_count', listed(queueRows, [queueConsumers])],
  ['queue_metrics', listed(queueRows, queueMetrics)],
  ['queue_replica_metrics', listed(queueRows, replicaMetrics)],
  ['stream_consumer_metrics', listed(queueRows, streamConsumerMetrics)],
  ['connection_coarse_metrics', listed(connectionRows, connectionCoarseMetrics)],
  ['connection_metrics', listed(connectionRows, connectionMetrics)],
  ['channel_metrics', listed(channelRows, channelMetrics)],
  [
    'channel_exchange_metrics',
    [...listed(exchangeRows, [exchangePublished]), ...listed(channelRows, publishOutcomeMetrics)],
  ],
  ['channel_queue_metrics', listed(queueRows, deliveryMetrics)],
  ['channel_queue_exchange_metrics', listed(queueRows, [queuePublished])],
  // In RabbitMQ, this family has only Erlang's reduction counts, so it is empty here. Its name is accepted so that
  // existing scrape configurations work.
  ['channel_process_metrics', []],
]);

/** Families that are the same on every node. Only `/metrics/detailed` has them. */
export const clusterFamilies: ReadonlyMap<string, readonly ListedMetric[]> = new Map([
  ['vhost_status', listed(vhostRows, [vhostStatus])],
  ['exchange_names', listed(exchangeRows, [exchangeName])],
  ['exchange_bindings', listed(exchangeRows, [exchangeBindings])],
]);

/** Login attempts by address and user. The aggregated metrics do not have them. */
export const LOGIN_SOURCE_FAMILY = 'auth_attempt_detailed_metrics';

/** Percentiles of the time in each queue. Only `/metrics/detailed` has them. */
export const QUEUE_WAIT_FAMILY = 'queue_wait_metrics';

/** The state, counters and gauges of each task. The aggregated metrics only count the tasks. */
export const TASK_FAMILY = 'task_metrics';

export const familyNames: readonly string[] = [
  ...nodeFamilies.keys(),
  ...objectFamilies.keys(),
  ...clusterFamilies.keys(),
  LOGIN_SOURCE_FAMILY,
  QUEUE_WAIT_FAMILY,
  TASK_FAMILY,
];

/** Returns the object metrics of these families. A metric that is in several of them is returned once. */
export function objectMetricsOf(families: Iterable<string>): readonly ListedMetric[] {
  const metrics = [...families].flatMap((family) => objectFamilies.get(family) ?? []);
  return [...new Map(metrics.map((metric) => [metric.name, metric])).values()];
}
