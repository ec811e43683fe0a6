/**
 * Opens the ports of a protocol plugin.
 *
 * A port that cannot be opened at the start of the node causes a warning: the node still serves its other clients and
 * its replicas. A command that enables a plugin fails instead, unless the port is a default one.
 */
import type { Warnings } from '../../alarms/warnings.ts';
import { ListenFault } from '../../base/listen-fault.ts';
import { StartError } from '../../base/start-error.ts';
import type { Stops } from '../../base/stops.ts';
import type { Basics } from '../../config/basics.ts';
import type { AcceptSteps } from '../accept/acceptor.ts';
import type { FrontEndContext } from '../front-end-context.ts';
import type { FrontEnds } from '../front-ends.ts';
import type { NodeTls } from '../tls/node-tls.ts';
import type { ServerTls } from '../tls/server-tls.ts';
import type { WebSocketPort } from '../websocket/example-types.ts';
import { PluginPort } from './plugin-port.ts';
import type { PortPlan } from './port-plans.ts';
import type { PortService } from './service.ts';

export interface PortParts extends Pick<Basics, 'config'> {
  readonly warnings: Warnings;
  readonly tls: NodeTls;
  readonly frontEnds: FrontEnds;
  /** Returns the certificates in `ssl_options`. @throws StartError */
  sharedCertificates(): Promise<ServerTls>;
}

export interface ProtocolPorts {
  /** The name in warnings. */
  readonly name: string;
  readonly plans: readonly PortPlan[];
  readonly context: FrontEndContext;
  /** Called for the first client. */
  service(): Promise<PortService>;
}

/** @throws StartError if `isCommand` */
export async function openPorts(
  parts: PortParts,
  ports: ProtocolPorts,
  stops: Stops,
  isCommand: boolean,
): Promise<void> {
  const problems: string[] = [];
  for (const plan of ports.plans) {
    try {
      stops.add(await openPort(parts, ports, plan));
    } catch (error) {
      if (!(error instanceof StartError) || (isCommand && plan.address.isExplicit)) throw error;
      problems.push(`${plan.purpose} is not served: ${error.message}`);
    }
  }
  if (problems.length === 0) return;
  parts.warnings.raise(`listener ${ports.name}`, problems.join('. '));
  stops.add(() => parts.warnings.clear(`listener ${ports.name}`));
}

/** Returns a function that closes the port. @throws StartError if the port or its certificates cannot be used */
async function openPort(parts: PortParts, { context, service }: ProtocolPorts, plan: PortPlan): Promise<() => void> {
  const { frontEnds } = parts;
  const owner = { service, webSocketPorts: () => webSocketPortsOf(frontEnds) };
  const port = new PluginPort(plan, await stepsOf(parts, plan), context, owner);
  const close = (): void => {
    frontEnds.ports.delete(port);
    port.close();
    if (port.steps.tls !== null && plan.tls !== 'ssl_options') parts.tls.close(port.steps.tls.certificates);
  };
  try {
    await port.listen();
    frontEnds.ports.add(port);
    await port.setListening(frontEnds.isListening);
    return close;
  } catch (error) {
    close();
    if (!(error instanceof ListenFault)) throw error;
    throw new StartError(`${error.message}; set another one with ${plan.key}`, error);
  }
}

async function stepsOf(parts: PortParts, { hasProxyProtocol, hasStartTls, tls }: PortPlan): Promise<AcceptSteps> {
  const { trustedProxies, handshakeTimeoutMs, tlsHandshakeTimeoutMs } = parts.config.values;
  const proxy = hasProxyProtocol ? { trusted: trustedProxies, timeoutMs: handshakeTimeoutMs } : null;
  if (hasStartTls) await parts.sharedCertificates();
  if (tls === null) return { proxy, tls };
  const loading = tls === 'ssl_options' ? parts.sharedCertificates() : parts.tls.open(tls.prefix, tls.settings);
  return { proxy, tls: { certificates: await loading, handshakeTimeoutMs: tlsHandshakeTimeoutMs } };
}

function webSocketPortsOf({ ports }: FrontEnds): readonly WebSocketPort[] {
  return [...ports].flatMap((port) => {
    if (!(port instanceof PluginPort) || port.plan.webSocket === null) return [];
    const { prefix, path } = port.plan.webSocket;
    return { prefix, port: port.status().port, path, isTls: port.plan.tls !== null };
  });
}
