/**
 * Events of connections, channels, consumers and logins of this node. Pure.
 */

import { fieldTable } from '../../../proto/amqp091/plain-table.ts';
import type { ConnectionStatus, LoginEvent } from '../../broker/front-end/front-end.ts';
import type { Identity } from '../../broker/front-end/session.ts';
import type { SubscribeRequest } from '../../broker/queue/queue.ts';
import { addressTerm, argumentsOf, type BrokerEvent, event } from './event.ts';

export function loginEvent(login: LoginEvent): BrokerEvent {
  const { error } = login;
  return event(`user.authentication.${error === null ? 'success' : 'failure'}`, {
    name: login.user,
    connection_name: login.connectionName,
    connection_type: 'network',
    auth_mechanism: login.mechanism,
    protocol: '{0,9,1}',
    host: addressTerm(login.host),
    peer_host: addressTerm(login.peerHost),
    peer_port: login.peerPort,
    ssl: login.isTls,
    ...(error === null ? {} : { error }),
  });
}

export function connectionEvent(status: ConnectionStatus, nodeName: string, isOpen: boolean): BrokerEvent {
  const common = {
    name: status.name,
    pid: `<${status.id}>`,
    node: nodeName,
    client_properties: argumentsOf(fieldTable(status.clientProperties)),
  };
  if (!isOpen) return event('connection.closed', common);
  return event('connection.created', {
    ...common,
    type: 'network',
    user: status.user,
    user_who_performed_action: status.user,
    vhost: status.vhost,
    auth_mechanism: status.authMechanism,
    protocol: { 'AMQP 0-9-1': '{0,9,1}', 'AMQP 0-8': '{0,8,0}' }[status.protocol] ?? status.protocol,
    host: addressTerm(status.host),
    port: status.port,
    peer_host: addressTerm(status.peerHost),
    peer_port: status.peerPort,
    ssl: status.isTls,
    timeout: status.heartbeatSeconds,
    frame_max: status.frameMax,
    channel_max: status.channelMax,
    connected_at: status.connectedAtMs,
  });
}

export function channelEvent(identity: Identity, number: number, isOpen: boolean): BrokerEvent {
  const { user, vhost, connectionName, connectionId } = identity;
  const common = { pid: channelPid(identity, number), user_who_performed_action: user };
  if (!isOpen) return event('channel.closed', common);
  const name = `${connectionName} (${number})`;
  return event('channel.created', { ...common, connection: `<${connectionId}>`, name, number, user, vhost });
}

export function consumerEvent(
  identity: Identity,
  queue: string,
  { consumerTag, isAutoAck, isExclusive, prefetch, description }: SubscribeRequest,
  isCreated: boolean,
): BrokerEvent {
  const { user, vhost } = identity;
  const common = {
    consumer_tag: consumerTag,
    queue,
    vhost,
    channel: channelPid(identity, description.channelNumber),
    user_who_performed_action: user,
  };
  if (!isCreated) return event('consumer.deleted', common);
  return event('consumer.created', {
    ...common,
    ack_required: !isAutoAck,
    exclusive: isExclusive,
    prefetch_count: prefetch,
    arguments: argumentsOf(fieldTable(description.arguments)),
  });
}

/** Returns the pid of a channel, as shown in the list of channels. */
function channelPid({ connectionName }: Identity, number: number): string {
  return `<${connectionName}.${number}>`;
}
