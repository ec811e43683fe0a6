/** The listeners of a node for the protocols other than AMQP 0-9-1: their settings, and connections to them. */

import { connect } from 'node:net';
import type { Duplex } from 'node:stream';
import { createWebSocketStream, WebSocket } from 'ws';
import { freePort } from '../../support/broker/ports.ts';
import { builtSettings } from '../../support/stomp/presence.ts';

const LISTENERS = ['amqp', 'webAmqp', 'mqtt', 'webMqtt', 'stomp', 'webStomp', 'httpPublish', 'management'] as const;

export type ProtocolPorts = Readonly<Record<(typeof LISTENERS)[number], number>>;

export interface Endpoint {
  readonly host: string;
  readonly ports: ProtocolPorts;
}

/** The listeners with a stream of bytes, and their sub-protocol of WebSocket. */
const STREAM_LISTENERS = {
  amqp: null,
  webAmqp: 'amqp',
  mqtt: null,
  stomp: null,
  webMqtt: 'mqtt',
  webStomp: 'v12.stomp',
} as const;

export type StreamListener = keyof typeof STREAM_LISTENERS;

export async function freeProtocolPorts(): Promise<ProtocolPorts> {
  const ports = { amqp: 0, webAmqp: 0, mqtt: 0, webMqtt: 0, stomp: 0, webStomp: 0, httpPublish: 0, management: 0 };
  for (const listener of LISTENERS) ports[listener] = await freePort();
  return ports;
}

export function settingsOf({ host, ports }: Endpoint): Readonly<Record<string, string | number>> {
  return builtSettings({
    'listeners.tcp.other': `${host}:${ports.amqp}`,
    'web_amqp.tcp.ip': host,
    'web_amqp.tcp.port': ports.webAmqp,
    'mqtt.listeners.tcp.default': `${host}:${ports.mqtt}`,
    'mqtt.prefetch': 50,
    'stomp.listeners.tcp.default': `${host}:${ports.stomp}`,
    'web_mqtt.tcp.ip': host,
    'web_mqtt.tcp.port': ports.webMqtt,
    'web_stomp.tcp.ip': host,
    'web_stomp.tcp.port': ports.webStomp,
    'warren.http_publish.ip': host,
    'warren.http_publish.port': ports.httpPublish,
    'management.tcp.ip': host,
    'management.tcp.port': ports.management,
  });
}

/** Returns a TCP connection or a WebSocket at once. It buffers writes until it is open, and can be destroyed before. */
export function dial({ host, ports }: Endpoint, listener: StreamListener): Duplex {
  const subProtocol = STREAM_LISTENERS[listener];
  if (subProtocol === null) return connect({ host, port: ports[listener], noDelay: true });
  return createWebSocketStream(new WebSocket(`ws://${host}:${ports[listener]}/ws`, subProtocol));
}
