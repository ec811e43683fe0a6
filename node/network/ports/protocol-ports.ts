/**
 * Keeps the ports of one protocol open while their plugins are enabled, and starts its service when it is first needed.
 *
 * A port that cannot be opened at the start of the node causes a warning: the node still serves its other clients and
 * its replicas. A command that enables a plugin fails instead, unless the port is a default one.
 */

import type { Warnings } from '../../alarms/warnings.ts';
import { ListenFault } from '../../base/listen-fault.ts';
import { StartError } from '../../base/start-error.ts';
import type { AcceptSteps } from '../accept/acceptor.ts';
import type { ListenerStatus } from '../listener-status.ts';
import { PluginPort } from './plugin-port.ts';
import type { PortPlan } from './port-plans.ts';
import type { PortService, ServiceParts } from './service.ts';
import type { NodeTls } from '../tls/node-tls.ts';
import type { ServerTls } from '../tls/server-tls.ts';
import type { WebSocketPort } from '../websocket/example-ports.ts';
import type { Plugins } from '../../plugin-host/plugins.ts';
import type { PluginProtocol, ProtocolPlugin } from '../../plugin-host/protocol-registry.ts';

export interface ProtocolPortsParts extends ServiceParts {
  readonly plugins: Plugins;
  readonly warnings: Warnings;
  readonly tls: NodeTls;
  /** Returns the certificates in `ssl_options`. @throws StartError */
  sharedCertificates(): Promise<ServerTls>;
  /** Returns the WebSocket ports of all protocols. */
  webSocketPorts(): readonly WebSocketPort[];
}

export class ProtocolPorts {
  private readonly protocol: PluginProtocol;
  private readonly parts: ProtocolPortsParts;
  private readonly enabled = new Map<ProtocolPlugin, PluginPort[]>();
  private unsubscribe: (() => void) | null = null;
  private isListening = true;
  private isClosed = false;
  private changing: Promise<void> = Promise.resolve();
  private service: Promise<PortService> | null = null;

  constructor(protocol: PluginProtocol, parts: ProtocolPortsParts) {
    this.protocol = protocol;
    this.parts = parts;
  }

  async open(): Promise<void> {
    this.unsubscribe = this.parts.plugins.subscribe(() => this.change('command'));
    this.parts.metadata.subscribe({ onChanges: () => this.startIfNeeded() });
    this.startIfNeeded();
    await this.change('start');
  }

  status(): readonly ListenerStatus[] {
    return [...this.enabled.values()].flat().map((port) => port.status());
  }

  webSocketPorts(): readonly WebSocketPort[] {
    return [...this.enabled.values()].flat().flatMap((port) => {
      const { webSocket, tls } = port.plan;
      if (webSocket === null) return [];
      return { prefix: webSocket.prefix, port: port.status().port, path: webSocket.path, isTls: tls !== null };
    });
  }

  /** Also applies to the ports of plugins that are enabled later. @throws ListenFault */
  async setListening(isOn: boolean): Promise<void> {
    this.isListening = isOn;
    for (const port of [...this.enabled.values()].flat()) await port.setListening(isOn);
  }

  /** Closes all ports. The caller closes the connections, and then calls `stop`. */
  async close(): Promise<void> {
    this.isClosed = true;
    this.unsubscribe?.();
    await this.changing;
    for (const plugin of this.enabled.keys()) this.closePorts(plugin);
  }

  async stop(): Promise<void> {
    const service = await this.service?.catch(() => null); // a fault that was already logged
    await service?.stop();
  }

  private change(cause: 'start' | 'command'): Promise<void> {
    const done = this.changing.then(async () => {
      for (const plugin of this.protocol.plugins) {
        const isWanted = plugin.isBuiltIn === true || this.parts.plugins.isEnabled(plugin.name);
        if (isWanted && !this.enabled.has(plugin)) await this.enable(plugin, cause);
        if (!isWanted && this.enabled.has(plugin)) this.disable(plugin);
      }
    });
    this.changing = done.catch(() => {}); // the caller gets the error
    return done;
  }

  /** @throws StartError, after which `Plugins` disables the plugin again */
  private async enable(plugin: ProtocolPlugin, cause: 'start' | 'command'): Promise<void> {
    const { values, warnings } = this.parts;
    const ports: PluginPort[] = [];
    const problems: string[] = [];
    this.enabled.set(plugin, ports);
    for (const plan of plugin.ports(values)) {
      try {
        ports.push(await this.openPort(plan));
      } catch (error) {
        if (!(error instanceof StartError) || (cause === 'command' && plan.address.isExplicit)) throw error;
        problems.push(`${plan.purpose} is not served: ${error.message}`);
      }
    }
    if (problems.length > 0) warnings.raise(warningName(plugin), problems.join('. '));
  }

  private disable(plugin: ProtocolPlugin): void {
    this.closePorts(plugin);
    this.parts.warnings.clear(warningName(plugin));
    for (const connection of [...this.parts.broker.connections.all()]) {
      if (!connection.status().protocol.startsWith(plugin.connectionProtocol)) continue;
      connection.close(`plugin ${plugin.name} was disabled`);
    }
  }

  /** @throws StartError if the port or its certificates cannot be used */
  private async openPort(plan: PortPlan): Promise<PluginPort> {
    const owner = { service: () => this.startService(), webSocketPorts: this.parts.webSocketPorts };
    const port = new PluginPort(plan, await this.stepsOf(plan), this.parts.context, owner);
    try {
      await port.listen();
      await port.setListening(this.isListening);
      return port;
    } catch (error) {
      this.closePort(port);
      if (!(error instanceof ListenFault)) throw error;
      throw new StartError(`${error.message}; set another one with ${plan.key}`, error);
    }
  }

  private async stepsOf({ hasProxyProtocol, tls }: PortPlan): Promise<AcceptSteps> {
    const { trustedProxies, handshakeTimeoutMs, tlsHandshakeTimeoutMs } = this.parts.values;
    const proxy = hasProxyProtocol ? { trusted: trustedProxies, timeoutMs: handshakeTimeoutMs } : null;
    if (tls === null) return { proxy, tls };
    const loading =
      tls === 'ssl_options' ? this.parts.sharedCertificates() : this.parts.tls.open(tls.prefix, tls.settings);
    return { proxy, tls: { certificates: await loading, handshakeTimeoutMs: tlsHandshakeTimeoutMs } };
  }

  private closePorts(plugin: ProtocolPlugin): void {
    for (const port of this.enabled.get(plugin) ?? []) this.closePort(port);
    this.enabled.delete(plugin);
  }

  private closePort(port: PluginPort): void {
    port.close();
    if (port.steps.tls !== null && port.plan.tls !== 'ssl_options') this.parts.tls.close(port.steps.tls.certificates);
  }

  private startIfNeeded(): void {
    const { table } = this.protocol;
    if (this.service !== null || this.isClosed || table === null || this.parts.metadata.view.size(table) === 0) return;
    this.startService().catch((fault: unknown) => {
      this.parts.context.log.warning(`protocol ${this.protocol.name} could not be started: ${fault}`);
    });
  }

  private startService(): Promise<PortService> {
    this.service ??= this.protocol.start(this.parts).catch((fault: unknown) => {
      this.service = null;
      throw fault;
    });
    return this.service;
  }
}

function warningName({ name }: ProtocolPlugin): string {
  return `listener ${name}`;
}
