/**
 * Opens the ports for AMQP. If the default port cannot be opened, the node starts without it. If a configured one cannot
 * be opened, the start fails.
 */

import type { NodeParts } from '../admin/node-parts.ts';
import { amqp091 } from '../amqp091/protocol.ts';
import { ListenFault } from '../base/listen-fault.ts';
import { StartError } from '../base/start-error.ts';
import type { Stops } from '../base/stops.ts';
import type { NodeConfig } from '../config/config.ts';
import type { ListenAddress } from '../config/values.ts';
import type { Acceptor, ListenerTls } from '../network/accept/acceptor.ts';
import { protocolAcceptor } from '../network/accept/first-bytes.ts';
import type { FrontEndContext } from '../network/front-end-context.ts';
import { Listener } from '../network/listener.ts';
import type { ListenerStatus } from '../network/listener-status.ts';
import type { PortParts } from '../network/ports/protocol-ports.ts';
import type { ServerTls } from '../network/tls/server-tls.ts';
import type { TrustStore } from '../network/tls/trust-store.ts';

/** Returns one sentence for each default port that could not be opened. @throws StartError */
export async function openAmqpPorts(
  { config, frontEnds, log, sharedCertificates }: PortParts & Pick<NodeParts, 'log'>,
  stops: Stops,
): Promise<readonly string[]> {
  const accept = protocolAcceptor([amqp091(frontEnds.context), ...frontEnds.amqpProtocols], frontEnds.context);
  const faults: string[] = [];
  for (const { address, listenerTls } of await placesOf(config.values, sharedCertificates)) {
    const listener = await openListener(address, listenerTls, config.values, frontEnds.context, accept);
    if (listener instanceof ListenFault) {
      faults.push(`${listener.message}: AMQP is not served there; ${hintOf(address)}`);
    } else {
      frontEnds.ports.add({ status: () => statusOf(listener), setListening: (isOn) => listener.setListening(isOn) });
      stops.add(() => listener.close());
      log.info(startedText(listener));
    }
  }
  return faults;
}

/** Returns RabbitMQ's text for an open port. Testcontainers for Go waits for the one with TLS. */
function startedText({ host, port, tls }: Listener): string {
  const place = host?.includes(':') ? `[${host}]` : (host ?? '[::]');
  return `started ${tls === null ? 'TCP' : 'TLS (SSL)'} listener on ${place}:${port}`;
}

function statusOf({ host, port, tls }: Listener): ListenerStatus {
  const place = { interface: host ?? '[::]', port };
  if (tls === null) return { ...place, protocol: 'amqp', purpose: 'AMQP 0-9-1' };
  return { ...place, protocol: 'amqp/ssl', purpose: 'AMQP 0-9-1 over TLS', certificates: tls.certificates.status() };
}

interface Place {
  readonly address: ListenAddress;
  readonly listenerTls: ListenerTls | null;
}

/** Returns the configured addresses, those without TLS first. @throws StartError for certificates that can't be used */
async function placesOf(values: NodeConfig, certificates: () => Promise<ServerTls>): Promise<readonly Place[]> {
  const plain = values.tcpListeners.map((address) => ({ address, listenerTls: null }));
  if (values.tlsListeners.length === 0) return plain;
  const listenerTls = { certificates: await certificates(), handshakeTimeoutMs: values.tlsHandshakeTimeoutMs };
  return [...plain, ...values.tlsListeners.map((address) => ({ address, listenerTls }))];
}

/** Returns a function that loads the certificates in `ssl_options` once, for the listeners of all protocols. */
export function certificatesOnDemand({
  config: { values },
  plugins,
  tls,
}: Pick<NodeParts, 'config' | 'plugins' | 'tls'>): () => Promise<ServerTls> {
  const { trustStoreDirectory: directory, trustStoreRefreshSeconds: refreshSeconds } = values;
  let trustStore: TrustStore | null = null;
  let certificates: ServerTls | null = null;
  return async () => {
    if (directory !== null) trustStore ??= await tls.openTrustStore(directory, refreshSeconds * 1000);
    // RabbitMQ's trust store plugin makes client certificates mandatory. Do the same, because a configuration may rely
    // on it to keep clients out.
    const isRequired = trustStore !== null || plugins.isEnabled('rabbitmq_trust_store');
    const required = isRequired ? { isPeerVerified: true, isPeerCertRequired: true } : {};
    certificates ??= await tls.open('ssl_options', { ...values.tlsOptions, ...required }, trustStore);
    return certificates;
  };
}

/**
 * Opens a listener. If a default port can't be opened, it returns the fault.
 * @throws StartError if a configured port can't be opened
 */
async function openListener(
  address: ListenAddress,
  tls: ListenerTls | null,
  values: NodeConfig,
  context: FrontEndContext,
  accept: Acceptor,
): Promise<Listener | ListenFault> {
  const proxy = values.hasProxyProtocol
    ? { trusted: values.trustedProxies, timeoutMs: values.handshakeTimeoutMs }
    : null;
  const options = {
    backlog: values.tcpBacklog,
    isNoDelay: values.tcpNoDelay,
    hasKeepAlive: values.tcpKeepAlive,
    tls,
    proxy,
  };
  try {
    return await Listener.open(address, options, context, accept);
  } catch (error) {
    if (!(error instanceof ListenFault)) throw error;
    if (address.isExplicit) {
      const setting = tls === null ? '--port or listeners.tcp.default' : 'listeners.ssl.default';
      throw new StartError(`${error.message}; set another one with ${setting}`, error);
    }
    return error;
  }
}

function hintOf({ port }: ListenAddress): string {
  return `set another port with --port or listeners.tcp.default (port ${port} was the default)`;
}
