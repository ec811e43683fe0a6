/** Describes an MQTT client for lists and statistics, with RabbitMQ's names. */

import type { ChannelStatus, ConnectionStatus } from '../../../broker/front-end.ts';
import { connectionFields, runningState } from '../../../network/connection-fields.ts';
import type { SubscriptionRequest } from '../interfaces/sessions.ts';
import type { MqttClient } from './client.ts';

const VERSION_NAMES = { 3: '3-1', 4: '3-1-1', 5: '5-0' } as const;

export function connectionStatus(client: MqttClient): ConnectionStatus {
  const { connection, identity, terms } = client;
  const { socket } = connection;
  return {
    protocol: `${connection.isWebSocket ? 'Web MQTT' : 'MQTT'} ${VERSION_NAMES[terms.version]}`,
    ...connectionFields(identity, socket),
    isTls: socket.isTls,
    tls: () => socket.tlsStatus(),
    authMechanism: client.mechanism,
    state: stateOf(client),
    heldBy: connection.state === 'running' ? (client.requests.heldBy ?? connection.input.gate.heldBy) : null,
    heartbeatSeconds: terms.keepAliveSeconds,
    frameMax: 0,
    channelMax: 0,
    channels: 1,
    connectedAtMs: client.connectedAtMs,
    sendPendingBytes: connection.outbox.unsentBytes,
    counters: connection.counters,
    clientProperties: { ...Object.fromEntries(terms.userProperties ?? []), client_id: terms.clientId },
    details: () => detailsOf(client),
    subscriptions: (countMax) =>
      subscriptionsOf(client)
        .slice(0, countMax)
        .map(({ filter, qos }) => ({ topic_filter: filter, qos })),
  };
}

export function channelStatus({
  identity,
  channel,
  terms,
  deliveries,
  publishing,
  requests,
}: MqttClient): ChannelStatus {
  return {
    connectionName: identity.connectionName,
    number: channel.number,
    user: identity.user,
    vhost: identity.vhost,
    isConfirm: channel.counters.publishToConfirm > 0,
    isTransactional: false,
    prefetch: terms.inFlightMax,
    globalPrefetch: 0,
    consumers: deliveries.remaining,
    unsettled: deliveries.inFlightCount,
    unconfirmed: publishing.unconfirmedCount,
    uncommitted: 0,
    acksUncommitted: 0,
    state: requests.heldBy === null ? 'running' : 'flow',
    counters: channel.counters,
  };
}

/** The columns of list_mqtt_connections that other protocols do not have. */
function detailsOf(client: MqttClient): Record<string, unknown> {
  const { terms } = client;
  return {
    client_id: terms.clientId,
    clean_sess: terms.isCleanStart,
    will_msg: terms.hasWill,
    exchange: client.context.settings.exchange,
    prefetch: terms.inFlightMax,
    messages_unconfirmed: client.publishing.unconfirmedCount,
    messages_unacknowledged: client.deliveries.inFlightCount,
    user_property: terms.userProperties ?? [],
    ssl_login_name: client.mechanism === 'EXTERNAL' ? client.identity.user : null,
    subscription_count: subscriptionsOf(client).length,
  };
}

function subscriptionsOf(client: MqttClient): readonly Pick<SubscriptionRequest, 'filter' | 'qos'>[] {
  return client.connection.state === 'running' ? [...client.session.subscriptions()] : [];
}

function stateOf({ connection, requests, context }: MqttClient): ConnectionStatus['state'] {
  if (connection.state !== 'running') return connection.isEnded ? 'closing' : 'starting';
  return runningState(context.node.broker.alarms.reason !== null, requests.heldBy !== null);
}
