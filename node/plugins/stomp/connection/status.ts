/** Describes a STOMP client for lists and statistics, with RabbitMQ's names. */

import type { ChannelStatus, ConnectionStatus } from '../../../broker/front-end.ts';
import { connectionFields, runningState } from '../../../network/connection-fields.ts';
import type { StompClient } from './client.ts';

export function connectionStatus(client: StompClient): ConnectionStatus {
  const { connection, identity, terms, context } = client;
  const { socket } = connection;
  return {
    protocol: `${socket.isWebSocket === true ? 'Web STOMP' : 'STOMP'} ${terms.version}`,
    ...connectionFields(identity, socket),
    isTls: socket.isTls,
    tls: () => socket.tlsStatus(),
    authMechanism: client.mechanism,
    state: stateOf(client),
    heldBy: client.publishing.heldBy,
    heartbeatSeconds: Math.ceil(Math.max(terms.sendMs, terms.receiveMs) / 1000),
    frameMax: context.settings.frameBytesMax,
    channelMax: 0,
    channels: 1,
    connectedAtMs: client.connectedAtMs,
    sendPendingBytes: connection.outbox.unsentBytes,
    counters: connection.counters,
    clientProperties: { product: 'STOMP client' },
    details: () => ({
      session_id: terms.sessionId,
      version: terms.version,
      implicit_connect: context.settings.isConnectImplicit,
      auth_login: identity.user,
    }),
  };
}

export function channelStatus(client: StompClient): ChannelStatus {
  const { identity, channel, subscriptions, transactions } = client;
  return {
    connectionName: identity.connectionName,
    number: channel.number,
    user: identity.user,
    vhost: identity.vhost,
    isConfirm: channel.counters.publishToConfirm > 0,
    isTransactional: transactions.count > 0,
    prefetch: 0,
    globalPrefetch: 0,
    consumers: subscriptions.count,
    unsettled: subscriptions.unsettledCount,
    unconfirmed: client.receipts.unconfirmedCount,
    uncommitted: transactions.publishCount,
    acksUncommitted: transactions.settleCount,
    state: client.publishing.heldBy === null ? 'running' : 'flow',
    counters: channel.counters,
  };
}

function stateOf({ publishing, context }: StompClient): ConnectionStatus['state'] {
  return runningState(context.node.broker.alarms.reason !== null, publishing.heldBy !== null);
}
