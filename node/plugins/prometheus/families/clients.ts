/** The metrics of a connection and of a channel. Source of the names: RabbitMQ 3.13.7. */
import type { ChannelStatus } from '../../../broker/front-end/front-end.ts';
import { type ObjectMetric, objectCounter, objectGauge } from '../object-metric.ts';
import type { ChannelRow, ConnectionRow } from '../rows.ts';
import type { Totals } from '../totals.ts';

type ConnectionMetric = ObjectMetric<ConnectionRow>;
type ChannelMetric = ObjectMetric<ChannelRow>;

function connectionCounter(name: string, help: string, key: keyof Totals['connections']): ConnectionMetric {
  const value = ({ connection }: ConnectionRow): number => connection.counters[key];
  return objectCounter(`rabbitmq_connection_${name}`, help, value, ({ connections }) => connections[key]);
}

function channelGauge(name: string, help: string, value: (status: ChannelStatus) => number): ChannelMetric {
  return objectGauge(`rabbitmq_${name}`, help, ({ status }) => value(status));
}

function channelCounter(name: string, help: string, key: keyof Totals['channels']): ChannelMetric {
  const value = ({ status }: ChannelRow): number => status.counters[key];
  return {
    ...objectCounter(`rabbitmq_channel_${name}`, help, value, ({ channels }) => channels[key]),
    labels: ({ labels, status }) => ({ ...labels, vhost: status.vhost }),
  };
}

export const connectionCoarseMetrics: readonly ConnectionMetric[] = [
  connectionCounter('incoming_bytes_total', 'Bytes read from the client', 'receivedBytes'),
  connectionCounter('outgoing_bytes_total', 'Bytes written to the client', 'sentBytes'),
];

export const connectionMetrics: readonly ConnectionMetric[] = [
  connectionCounter('incoming_packets_total', 'Frames read from the client', 'receivedFrames'),
  connectionCounter('outgoing_packets_total', 'Frames written to the client', 'sentFrames'),
  objectGauge(
    'rabbitmq_connection_pending_packets',
    'Bytes that wait to be sent to the client',
    ({ connection }) => connection.status().sendPendingBytes,
    ({ sendPendingBytes }) => sendPendingBytes,
  ),
  objectGauge(
    'rabbitmq_connection_channels',
    'Open channels of the connection',
    ({ connection }) => connection.status().channels,
    ({ channelCount }) => channelCount,
  ),
];

export const channelMetrics: readonly ChannelMetric[] = [
  channelGauge('channel_consumers', 'Consumers of the channel', ({ consumers }) => consumers),
  channelGauge('channel_messages_unacked', 'Deliveries that wait for an acknowledgement', ({ unsettled }) => unsettled),
  channelGauge('channel_messages_unconfirmed', 'Publishes that wait for a confirm', ({ unconfirmed }) => unconfirmed),
  channelGauge('channel_messages_uncommitted', 'Publishes in the open transaction', ({ uncommitted }) => uncommitted),
  channelGauge('channel_acks_uncommitted', 'Acks in the open transaction', ({ acksUncommitted }) => acksUncommitted),
  channelGauge('consumer_prefetch', 'Prefetch limit of each new consumer', ({ prefetch }) => prefetch),
  channelGauge('channel_prefetch', 'Prefetch limit of the whole channel', ({ globalPrefetch }) => globalPrefetch),
];

/** RabbitMQ counts these for each pair of channel and exchange. Warren counts them for each channel. */
export const publishOutcomeMetrics: readonly ChannelMetric[] = [
  channelCounter('messages_confirmed_total', 'Publishes answered with an ack or nack', 'confirm'),
  channelCounter('messages_unroutable_returned_total', 'Mandatory publishes that reached no queue', 'returned'),
  channelCounter('messages_unroutable_dropped_total', 'Other publishes that reached no queue', 'dropped'),
];
