/**
 * The packets that an MQTT client sends, as the parser passes them on. All versions use the terms of MQTT 5;
 * the packets of older versions have no properties and the default options.
 *
 * Source: MQTT 5.0 §2.1.2 and §3.
 */
import { type MqttProperties, NO_MQTT_PROPERTIES } from './properties.ts';

/** The protocol level of CONNECT: 3 is MQTT 3.1, 4 is MQTT 3.1.1. */
export type ProtocolVersion = 3 | 4 | 5;
export type Qos = 0 | 1 | 2;

export const PacketType = {
  connect: 1,
  connack: 2,
  publish: 3,
  puback: 4,
  pubrec: 5,
  pubrel: 6,
  pubcomp: 7,
  subscribe: 8,
  suback: 9,
  unsubscribe: 10,
  unsuback: 11,
  pingreq: 12,
  pingresp: 13,
  disconnect: 14,
  auth: 15,
} as const;
export type AckType = (typeof PacketType)['puback' | 'pubrec' | 'pubrel' | 'pubcomp'];

/** The largest packet that the format allows: a fixed header of 5 bytes and the largest remaining length. */
export const PACKET_BYTES_MAX = 268_435_460;

export interface Will {
  readonly topic: string;
  readonly payload: Buffer;
  readonly qos: Qos;
  readonly isRetain: boolean;
  readonly properties: MqttProperties;
}

export interface Connect {
  readonly type: 'connect';
  readonly version: ProtocolVersion;
  /** The client is a bridge of mosquitto, which expects "no local" and "retain as published". */
  readonly isBridge: boolean;
  /** "Clean session" before MQTT 5. */
  readonly isCleanStart: boolean;
  readonly keepAliveSeconds: number;
  /** Empty if the server must assign one. */
  readonly clientId: string;
  readonly will: Will | null;
  readonly username: string | null;
  readonly password: Buffer | null;
  readonly properties: MqttProperties;
}

export interface SubscriptionRequest {
  /** Includes the prefix `$share/<name>/` of a shared subscription. Only a strict parser checks its syntax. */
  readonly filter: string;
  readonly qos: Qos;
  readonly isNoLocal: boolean;
  readonly isRetainAsPublished: boolean;
  /** Send retained messages: 0 always, 1 if the subscription is new, 2 never. */
  readonly retainHandling: 0 | 1 | 2;
}

export interface Subscribe {
  readonly type: 'subscribe';
  readonly packetId: number;
  /** 0 if there is none. */
  readonly subscriptionId: number;
  readonly subscriptions: readonly SubscriptionRequest[];
}

export interface Unsubscribe {
  readonly type: 'unsubscribe';
  readonly packetId: number;
  readonly filters: readonly string[];
}

export interface Disconnect {
  readonly type: 'disconnect';
  readonly reasonCode: number;
  readonly properties: MqttProperties;
}

export interface Auth {
  readonly type: 'auth';
  readonly reasonCode: number;
  readonly properties: MqttProperties;
}

/** Packets that are decoded into objects. They own their buffers. */
export type ControlPacket = Connect | Subscribe | Unsubscribe | Disconnect | Auth | { readonly type: 'pingreq' };

export const NO_BYTES: Buffer = Buffer.alloc(0);

/** A PUBLISH as ranges of `bytes`. A parser reuses one instance, so it is valid only during `onPublish`. */
export class PublishView {
  bytes: Buffer = NO_BYTES;
  qos: Qos = 0;
  isRetain = false;
  isDup = false;
  /** 0 with QoS 0. */
  packetId = 0;
  /** The topic is not validated yet: call `readTopic` for bytes that are not cached. Empty only with an alias. */
  topicStart = 0;
  topicEnd = 0;
  /** 0 if there is none. */
  topicAlias = 0;
  /** NO_MQTT_PROPERTIES if the packet has none, or only a topic alias. */
  properties: MqttProperties = NO_MQTT_PROPERTIES;
  payloadStart = 0;
  payloadEnd = 0;

  /** Returns a view that the next packet does not overwrite. `Object.assign` would take ten times as long. */
  copy(): PublishView {
    const copy = new PublishView();
    copy.bytes = this.bytes;
    copy.qos = this.qos;
    copy.isRetain = this.isRetain;
    copy.isDup = this.isDup;
    copy.packetId = this.packetId;
    copy.topicStart = this.topicStart;
    copy.topicEnd = this.topicEnd;
    copy.topicAlias = this.topicAlias;
    copy.properties = this.properties;
    copy.payloadStart = this.payloadStart;
    copy.payloadEnd = this.payloadEnd;
    return copy;
  }
}

/** Returns the name of a packet type as the specification writes it. */
export function packetName(type: number): string {
  return Object.keys(PacketType)[type - 1]?.toUpperCase() ?? `packet type ${type}`;
}
