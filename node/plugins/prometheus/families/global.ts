/** The counts of objects and messages of a whole node. Source of the `rabbitmq_` names: RabbitMQ 3.13.7. */

import { usesSubscriptionQueues } from '../../../../cluster/metadata/subscription-queue.ts';
import { strangerFaults } from '../../../../cluster/transport/stranger.ts';
import { bucketSamples, counter, gauge, histogram } from '../../../base/metric.ts';
import { type BrokerMeters, DEFAULT_PROTOCOL } from '../../../broker/meters/broker-meters.ts';
import type { DeathReason } from '../../../broker/meters/drops.ts';
import type { Metric, Sample } from '../../../plugin-api/metric.ts';
import type { MetricSources } from '../sources.ts';
import type { ProtocolTotals, Totals } from '../totals.ts';

const DEATH_REASONS: readonly DeathReason[] = ['rejected', 'expired', 'maxlen', 'delivery_limit'];

const typeLabel = (type: string): { queue_type: string } => ({ queue_type: `rabbit_${type}_queue` });

function byProtocol({ protocols }: Totals, read: (own: ProtocolTotals, protocol: string) => number): Sample[] {
  return [...protocols].map(([protocol, own]) => ({ labels: { protocol }, value: read(own, protocol) }));
}

export function globalMetrics({ broker, config }: MetricSources, totals: Totals): Metric[] {
  const consumers = byProtocol(totals, ({ consumerCount }) => consumerCount);
  const publishers = byProtocol(totals, ({ publisherCount }) => publisherCount);
  const throttled = Object.entries(totals.throttled).map(([reason, value]) => ({ labels: { reason }, value }));
  const links = Object.entries(totals.links).map(([direction, value]) => ({ labels: { direction }, value }));
  return [
    gauge('rabbitmq_connections', 'Open client connections', broker.connections.count),
    gauge('rabbitmq_channels', 'Open channels', totals.channelCount),
    gauge('rabbitmq_consumers', 'Consumers connected to this node', totals.consumerCount),
    gauge('rabbitmq_queues', 'Queues that this node leads', totals.queueCount),
    gauge('rabbitmq_global_consumers', 'Consumers connected to this node', consumers),
    gauge('rabbitmq_global_publishers', 'Open channels that have published', publishers),
    gauge('warren_amqp10_sessions', 'Open sessions of AMQP 1.0', totals.sessionCount),
    gauge('warren_amqp10_links', 'Attached links of AMQP 1.0', links),
    gauge('warren_throttled_publishers', 'Connections paused by flow control or by an alarm', throttled),
    gauge('warren_unavailable_queues', 'Queues without a reachable leader', totals.unavailableQueueCount),
    counter('warren_invariant_violations_total', 'Failed internal checks of queues', broker.meters.violationCount),
    counter('warren_connection_faults_total', 'Exceptions in connections before their login', strangerFaults.count),
    counter(
      'warren_unchecked_keys_total',
      'Messages stored while their queue did not know all its keys of deduplication',
      broker.meters.uncheckedKeyCount,
    ),
    counter('warren_forgotten_rests_total', 'Groups that may exceed their rate once', broker.meters.forgottenRestCount),
    counter('warren_unscheduled_messages_total', 'Messages ready before their time', broker.meters.unscheduledCount),
    ...publishMetrics(broker.meters, totals),
    ...deliveryMetrics(broker.meters, totals, config.values.sessionQueueType),
    ...DEATH_REASONS.map((reason) => deathMetric(broker.meters, reason)),
  ];
}

function publishMetrics(meters: BrokerMeters, totals: Totals): Metric[] {
  const total = (name: string, help: string, key: keyof ProtocolTotals['channels']): Metric =>
    counter(
      `rabbitmq_global_messages_${name}_total`,
      help,
      byProtocol(totals, ({ channels }) => channels[key]),
    );
  const routed = byProtocol(totals, (_, protocol) => meters.ofProtocol(protocol).routed);
  const sizes = [...totals.protocols.keys()].flatMap((protocol) =>
    bucketSamples(meters.ofProtocol(protocol).bodyBytes, 'bytes', { protocol }),
  );
  return [
    total('received', 'Messages that clients published', 'publish'),
    total('received_confirm', 'Messages published in confirm mode', 'publishToConfirm'),
    counter(
      'rabbitmq_global_messages_routed_total',
      'Published messages, counted once for each queue that they were routed to',
      routed,
    ),
    total('confirmed', 'Publishes answered with an ack or nack', 'confirm'),
    total('unroutable_returned', 'Mandatory publishes that reached no queue', 'returned'),
    total('unroutable_dropped', 'Other publishes that reached no queue', 'dropped'),
    histogram('rabbitmq_message_size_bytes', 'Size of published bodies', sizes),
  ];
}

type DeliveryKey = keyof Totals['queues']['classic'] & keyof ProtocolTotals['channels'];

/**
 * Returns the delivery counters by protocol. A queue does not know the protocol of a consumer on another node. If a
 * protocol has its own queues, its deliveries are counted by its connections. Other protocols share queues with AMQP, so
 * their deliveries are labelled as AMQP.
 */
function deliveryMetrics(
  { queueTypes }: BrokerMeters,
  { amqpQueues, protocols }: Totals,
  sessionQueueType: string,
): Metric[] {
  const series = [
    ...Object.entries(amqpQueues).map(([type, counters]) => ({ protocol: DEFAULT_PROTOCOL, type, counters })),
    ...[...protocols]
      .filter(([protocol]) => usesSubscriptionQueues(protocol))
      .map(([protocol, { channels }]) => ({ protocol, type: sessionQueueType, counters: channels })),
  ];
  const total = (name: string, help: string, ...keys: DeliveryKey[]): Metric => {
    const samples = series.map(({ protocol, type, counters }) => ({
      labels: { protocol, ...typeLabel(type) },
      value: keys.reduce((sum, key) => sum + counters[key], 0),
    }));
    return counter(`rabbitmq_global_messages_${name}_total`, help, samples);
  };
  const waits = Object.entries(queueTypes).flatMap(([type, { waitMs }]) =>
    bucketSamples(waitMs, 'ms', typeLabel(type)),
  );
  return [
    total('delivered', 'Delivered and fetched messages', 'deliver', 'deliverNoAck', 'get', 'getNoAck'),
    total('delivered_consume_manual_ack', 'Deliveries with manual acknowledgement', 'deliver'),
    total('delivered_consume_auto_ack', 'Deliveries with automatic acknowledgement', 'deliverNoAck'),
    total('delivered_get_manual_ack', 'Messages fetched with manual acknowledgement', 'get'),
    total('delivered_get_auto_ack', 'Messages fetched with automatic acknowledgement', 'getNoAck'),
    total('get_empty', 'Fetches that found no message', 'getEmpty'),
    total('redelivered', 'Deliveries marked as redelivered', 'redeliver'),
    total('acknowledged', 'Acknowledged deliveries', 'ack'),
    histogram('warren_queue_wait_seconds', 'Time from the arrival in a queue to the first delivery', waits),
  ];
}

/**
 * Returns the counter of dead letters for one reason. Every queue keeps a dead letter until its targets have it.
 * RabbitMQ calls this strategy `at_least_once`.
 */
function deathMetric({ queueTypes }: BrokerMeters, reason: DeathReason): Metric {
  const samples = Object.entries(queueTypes).flatMap(([type, { discarded, deadLettered }]) => [
    { labels: { ...typeLabel(type), dead_letter_strategy: 'disabled' }, value: discarded[reason] },
    { labels: { ...typeLabel(type), dead_letter_strategy: 'at_least_once' }, value: deadLettered[reason] },
  ]);
  const help = `Messages dropped or dead-lettered for the reason ${reason}`;
  return counter(`rabbitmq_global_messages_dead_lettered_${reason}_total`, help, samples);
}
