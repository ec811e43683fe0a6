/**
 * The admin service of a process, which stays available while the broker is stopped and restarted. It opens when the
 * first broker serves clients or waits for other nodes, and closes when the process exits.
 */
import type { NodeOptions } from '../node-options.ts';
import type { NodeTls } from '../tls/node-tls.ts';
import { AdminListener } from './admin-listener.ts';
import { CurrentOperations } from './current-operations.ts';
import type { BrokerOperations, ProcessOperations } from './operations.ts';

export interface AdminEndpointEvents {
  /** Called when the service starts to listen on `port` of 127.0.0.1. */
  onAdminPort(port: number): void;
}

export class AdminEndpoint {
  /** The current name of the node. */
  nodeName = '';
  private readonly options: Pick<NodeOptions, 'config' | 'clock' | 'log'>;
  private readonly operations: CurrentOperations;
  private readonly events: AdminEndpointEvents;
  private listener: AdminListener | null = null;
  private nodeTls: NodeTls | null = null;

  constructor(
    options: Pick<NodeOptions, 'config' | 'clock' | 'log'>,
    process: ProcessOperations,
    events: AdminEndpointEvents,
  ) {
    this.options = options;
    this.operations = new CurrentOperations(process);
    this.events = events;
  }

  /**
   * Call it at each start of the broker. Preloads the modules that `open` needs, while the node waits for its disk.
   * @param nodeTls watches the certificate of the TLS port, from `open` until the broker stops
   */
  prepare(nodeTls: NodeTls): void {
    this.nodeTls = nodeTls;
    AdminListener.load().catch(() => {}); // a fault, which `open` will report
  }

  /** Starts to listen, if not done yet. @throws StartError if the cookie is unusable or a configured port is in use */
  async open(amqpPort: number | null): Promise<AdminListener> {
    if (this.listener === null) {
      this.listener = await AdminListener.start(this.options, amqpPort, this.operations);
      this.events.onAdminPort(this.listener.port);
    }
    if (this.listener.tls !== null) this.nodeTls?.watch(this.listener.tls);
    return this.listener;
  }

  /** Moves the service to a free port if it listens on `port`, which is needed as the cluster port. */
  async makeWay(port: number): Promise<void> {
    if (this.listener === null || this.listener.port !== port) return;
    await this.listener.move();
    this.events.onAdminPort(this.listener.port);
  }

  /** Sets the operations of the running broker, or null while it is stopped. */
  serve(operations: BrokerOperations | null): void {
    this.operations.current = operations;
  }

  async close(): Promise<void> {
    await this.listener?.stop();
  }
}
