/** Opens the ports of third parties' listeners while both their plugin and the node's other ports are running. */
import { invariant } from '../../../proto/base/invariant.ts';
import type { NodeParts } from '../../admin/node-parts.ts';
import { OnDemand } from '../../base/on-demand.ts';
import type { Stop } from '../../base/stops.ts';
import type { PluginEntries } from '../../config/settings/third-parties.ts';
import { openPorts, type PortParts } from '../../network/ports/protocol-ports.ts';
import type { Listener } from '../../plugin-api/index.ts';
import { ownPorts } from '../own-settings.ts';
import type { Switches } from '../switches.ts';

const PROTOCOL = /^[a-z][a-z0-9_-]{0,31}$/;

export class Listeners {
  /** Set before the ports open. A plugin can add its listener earlier. */
  node: (NodeParts & PortParts) | null = null;
  private readonly ports: Switches;
  private readonly entries: PluginEntries;
  private readonly plugins = new Set<string>();

  constructor(ports: Switches, entries: PluginEntries) {
    this.ports = ports;
    this.entries = entries;
  }

  has(plugin: string): boolean {
    return this.plugins.has(plugin);
  }

  /** Returns a function that closes the ports and their connections. @throws Error for invalid arguments or settings */
  add(plugin: string, listener: Listener): Stop {
    const protocol = listener?.protocol;
    if (typeof protocol !== 'string' || !PROTOCOL.test(protocol) || typeof listener.serve !== 'function') {
      throw new Error('listener: expected a lower-case word as protocol, and the function serve');
    }
    if (this.plugins.has(plugin)) throw new Error('listener: expected one for each plugin');
    const { defaultPort = 0, hasStartTls = false } = listener;
    if (!Number.isInteger(defaultPort) || defaultPort < 0 || defaultPort > 65_535) {
      throw new Error('listener: expected a defaultPort from 1 to 65535');
    }
    const plans = ownPorts(this.entries, plugin, protocol, defaultPort).map((plan) => ({ ...plan, hasStartTls }));
    this.plugins.add(plugin);
    const remove = this.ports.addLate(async (stops) => {
      const { node } = this;
      invariant(node !== null, 'the ports open after the core has started');
      if (plans.length === 0 && defaultPort === 0)
        node.log.warn(`plugin ${plugin} has no port: set plugins.${plugin}.listeners.tcp.default`);
      const context = { ...node.frontEnds.context, access: node.access.forProtocol(protocol) };
      const load = async () => {
        const handshakeTimeoutMs = node.config.values.tlsHandshakeTimeoutMs;
        const tls = hasStartTls ? { certificates: await node.sharedCertificates(), handshakeTimeoutMs } : null;
        return (await import('./service.ts')).serveListener(context, plugin, listener, tls);
      };
      await openPorts(node, { name: plugin, plans, context, service: stops.own(new OnDemand(load)).get }, stops, false);
    });
    return () => {
      this.plugins.delete(plugin);
      return remove();
    };
  }
}
