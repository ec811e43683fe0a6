/**
 * The values that client and broker agree on in CONNECT and CONNACK. Older versions get the equivalent values of
 * MQTT 5.
 *
 * Source: MQTT 5, sections 3.1.2.11 and 3.2.2.3.
 */

import { randomUUID } from 'node:crypto';
import { type Connect, PACKET_BYTES_MAX, type ProtocolVersion } from '../../../../proto/mqtt/packets.ts';
import type { MqttProperties } from '../../../../proto/mqtt/properties.ts';
import { RECEIVE_MAXIMUM } from '../context.ts';
import { IN_FLIGHT_MAX } from '../delivery/in-flight.ts';
import type { MqttSettings } from '../settings.ts';

const NEVER_EXPIRES = 0xffff_ffff;

export interface Terms {
  readonly version: ProtocolVersion;
  readonly clientId: string;
  readonly isCleanStart: boolean;
  readonly isBridge: boolean;
  readonly hasWill: boolean;
  /** 0 for none. */
  readonly keepAliveSeconds: number;
  /** 0: the session ends with the connection. Infinity: it never expires. */
  readonly expirySeconds: number;
  /** Maximum number of unacknowledged deliveries. */
  readonly inFlightMax: number;
  /** The limits for packets to the client. */
  readonly packetBytesMax: number;
  readonly topicAliasMax: number;
  readonly userProperties: MqttProperties['userProperties'];
}

export function termsOf(connect: Connect, settings: MqttSettings): Terms {
  const { version, isCleanStart, isBridge, properties } = connect;
  const isKept = version < 5 && !isCleanStart;
  return {
    version,
    clientId: connect.clientId === '' ? randomUUID() : connect.clientId,
    isCleanStart,
    isBridge,
    hasWill: connect.will !== null,
    keepAliveSeconds: grantedKeepAlive(connect, settings.keepAliveSecondsMax),
    expirySeconds: grantedExpiry(isKept ? NEVER_EXPIRES : (properties.sessionExpirySeconds ?? 0), settings),
    inFlightMax: Math.min(
      settings.prefetch || IN_FLIGHT_MAX,
      properties.receiveMaximum ?? IN_FLIGHT_MAX,
      IN_FLIGHT_MAX,
    ),
    packetBytesMax: Math.min(properties.maximumPacketSize ?? PACKET_BYTES_MAX, PACKET_BYTES_MAX),
    topicAliasMax: Math.min(properties.topicAliasMaximum ?? 0, settings.topicAliasMax),
    userProperties: properties.userProperties,
  };
}

export function grantedExpiry(seconds: number, { sessionExpirySecondsMax: limit }: MqttSettings): number {
  return Math.min(seconds === NEVER_EXPIRES ? Infinity : seconds, limit ?? Infinity);
}

/** Returns the keep-alive interval to use. Only MQTT 5 can tell a client to use another interval than it asked for. */
function grantedKeepAlive({ version, keepAliveSeconds }: Connect, secondsMax: number | null): number {
  if (version < 5 || secondsMax === null) return keepAliveSeconds;
  return Math.min(keepAliveSeconds || secondsMax, secondsMax);
}

/** Returns the limits of the broker, and the values that differ from the requested ones. */
export function connackProperties(connect: Connect, terms: Terms, settings: MqttSettings): MqttProperties {
  const sessionExpirySeconds = Math.min(Math.ceil(terms.expirySeconds), NEVER_EXPIRES);
  return {
    receiveMaximum: RECEIVE_MAXIMUM,
    topicAliasMaximum: settings.topicAliasMax,
    maximumPacketSize: settings.packetBytesMax,
    ...(terms.clientId !== connect.clientId && { assignedClientId: terms.clientId }),
    ...(terms.keepAliveSeconds !== connect.keepAliveSeconds && { serverKeepAliveSeconds: terms.keepAliveSeconds }),
    ...(sessionExpirySeconds !== (connect.properties.sessionExpirySeconds ?? 0) && { sessionExpirySeconds }),
  };
}
