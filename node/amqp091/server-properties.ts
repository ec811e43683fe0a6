/**
 * The server properties in connection.start. Clients depend on product and version (behaviour 2), so these are
 * RabbitMQ's. Warren's name is an additional property.
 *
 * Source: behaviours 2, 3, 6.
 */
import type { FieldTable, FieldValue } from '../../proto/amqp091/field-table.ts';
import type { ProductInfo } from '../network/front-end-context.ts';

/** The version of RabbitMQ whose behaviour Warren implements and reports. */
export const RABBITMQ_VERSION = '3.13.7';

export const OWN_CLUSTER_TEXT = 'the address leads to this cluster itself, expected another broker';

const capabilities: readonly string[] = [
  'publisher_confirms',
  'exchange_exchange_bindings',
  'basic.nack',
  'consumer_cancel_notify',
  'connection.blocked',
  'consumer_priorities',
  'authentication_failure_close',
  'per_consumer_qos',
  'direct_reply_to',
];

export function serverProperties(product: ProductInfo, hasCapabilities: boolean): FieldTable {
  const able = hasCapabilities ? capabilities.map((name) => [name, { t: 't', v: true }] as const) : [];
  return [
    ['capabilities', { t: 'F', v: able }],
    ['cluster_name', text(product.clusterName())],
    ['copyright', text('Copyright (c) the Warren contributors')],
    ['information', text('Licensed under the Apache License 2.0')],
    ['platform', text(product.platform)],
    ['product', text('RabbitMQ')],
    ['version', text(RABBITMQ_VERSION)],
    ['broker_name', text(product.name)],
    ['broker_version', text(product.version)],
    ['broker_cluster_id', text(product.clusterId())],
  ];
}

/** Returns whether a server with these properties is a node of this cluster. Up to 0.12, nodes send only its name. */
export function isOwnCluster(product: ProductInfo, properties: Readonly<Record<string, unknown>>): boolean {
  const { broker_cluster_id: id, broker_name: broker, cluster_name: name } = properties;
  return id === undefined ? broker === product.name && name === product.clusterName() : id === product.clusterId();
}

function text(value: string): FieldValue {
  return { t: 'S', v: value };
}
