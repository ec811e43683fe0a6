/** Derives the ports of a protocol plugin from its settings, by RabbitMQ's rules. */

import type { TcpPortSettings, WebSocketSettings } from '../../config/settings/ports.ts';
import type { TlsSettings } from '../../config/settings/tls.ts';
import { addressOf, type ListenAddress } from '../../config/values.ts';
import type { TcpOptions } from '../listener.ts';
import type { WebSocketEndpoint } from '../websocket/endpoint.ts';

export interface PortPlan {
  /** For lists of listeners, in the forms `amqp/ssl` and `AMQP over TLS`. */
  readonly protocol: string;
  readonly purpose: string;
  /** The setting that chooses another port, for messages. */
  readonly key: string;
  readonly address: ListenAddress;
  readonly tcp: TcpOptions;
  readonly hasProxyProtocol: boolean;
  /** `ssl_options`: the certificates of the AMQP listeners. */
  readonly tls: 'ssl_options' | { readonly prefix: string; readonly settings: TlsSettings } | null;
  /** The port opens only if the certificates in `ssl_options` are usable. */
  readonly hasStartTls?: boolean;
  readonly webSocket: WebSocketEndpoint | null;
}

/** @param name of the protocol, in lower case */
export function tcpPlans(name: string, settings: TcpPortSettings): readonly PortPlan[] {
  const purpose = name.toUpperCase();
  const common = { tcp: settings, hasProxyProtocol: settings.hasProxyProtocol, webSocket: null };
  const plain = { ...common, protocol: name, purpose, key: `${name}.listeners.tcp.default` };
  const secure = {
    ...common,
    protocol: `${name}/ssl`,
    purpose: `${purpose} over TLS`,
    key: `${name}.listeners.ssl.default`,
  };
  return [
    ...settings.plainAddresses.map((address): PortPlan => ({ ...plain, address, tls: null })),
    ...settings.tlsAddresses.map((address): PortPlan => ({ ...secure, address, tls: 'ssl_options' })),
  ];
}

/** Room for the headers of a packet whose body has the largest allowed size. */
const HEADER_BYTES_MAX = 1024 * 1024;

export interface WebSocketProtocol
  extends Pick<WebSocketEndpoint, 'subProtocols' | 'isSubProtocolRequired' | 'acceptsText' | 'loginBytesMax'> {
  readonly defaultPorts: readonly [plain: number, tls: number];
  readonly bodyBytesMax: number;
}

export function webSocketPlans(
  name: string,
  settings: WebSocketSettings,
  protocol: WebSocketProtocol,
): readonly PortPlan[] {
  const prefix = `web_${name}`;
  const purpose = `${name.toUpperCase()} over WebSockets`;
  const messageBytesMax = settings.messageBytesMax ?? protocol.bodyBytesMax + HEADER_BYTES_MAX;
  const common = {
    hasProxyProtocol: settings.hasProxyProtocol,
    webSocket: { ...settings, ...protocol, prefix, messageBytesMax },
  };
  const plain = settings.plainAddress ?? addressOf(settings.plainHost, settings.plainPort, protocol.defaultPorts[0]);
  const secure = settings.tlsAddress ?? addressOf(settings.tlsHost, settings.tlsPort, protocol.defaultPorts[1]);
  const plans: PortPlan[] = [];
  if (plain !== 'none') {
    plans.push({
      ...common,
      protocol: `http/web-${name}`,
      purpose,
      key: `${prefix}.tcp.port`,
      address: plain,
      tcp: { backlog: settings.plainBacklog },
      tls: null,
    });
  }
  if (secure !== 'none' && (secure.isExplicit || settings.tls.certFile !== null)) {
    plans.push({
      ...common,
      protocol: `https/web-${name}`,
      purpose: `${purpose} and TLS (HTTPS)`,
      key: `${prefix}.ssl.port`,
      address: secure,
      tcp: { backlog: settings.tlsBacklog },
      tls: { prefix: `${prefix}.ssl`, settings: settings.tls },
    });
  }
  return plans;
}
