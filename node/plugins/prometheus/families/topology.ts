/** The metrics of an exchange and of a virtual host. Source of the names: RabbitMQ 3.13.7. */
import type { Exchange } from '../../../broker/exchange/exchange.ts';
import { type ObjectMetric, objectCounter, objectGauge } from '../object-metric.ts';
import type { ExchangeRow, Row } from '../rows.ts';

/** RabbitMQ counts this for each pair of channel and exchange. Warren counts it for each exchange. */
export const exchangePublished = objectCounter<ExchangeRow>(
  'rabbitmq_channel_messages_published_total',
  'Messages published to the exchange through this node',
  ({ exchange }) => exchange.counters.publishIn,
  ({ channels }) => channels.publish,
);

/** Returns a gauge for each exchange. Leaves out the default exchange, as RabbitMQ does. */
function namedExchangeGauge(
  name: string,
  help: string,
  value: (exchange: Exchange) => number,
): ObjectMetric<ExchangeRow> {
  return {
    ...objectGauge<ExchangeRow>(
      name,
      help,
      ({ exchange }) => (exchange.definition.name === '' ? null : value(exchange)),
      'none',
    ),
    labels: ({ labels, exchange }) => ({ ...labels, type: exchange.definition.type }),
  };
}

export const exchangeBindings = namedExchangeGauge(
  'rabbitmq_cluster_exchange_bindings',
  'Bindings whose source is the exchange',
  ({ bindingsFrom }) => bindingsFrom.size,
);

export const exchangeName = namedExchangeGauge('rabbitmq_cluster_exchange_name', '1 for each exchange', () => 1);

/** A virtual host cannot fail separately from its node, so each one that exists is running. */
export const vhostStatus = objectGauge<Row>(
  'rabbitmq_cluster_vhost_status',
  '1 for each running virtual host',
  () => 1,
  'none',
);
