/**
 * The admin service of a process, which stays available while the broker is stopped and restarted. It opens when the
 * first broker serves clients or waits for other nodes, and closes when the process exits.
 *
 * It has its own port on 127.0.0.1. Other hosts reach it through the cluster port. The links to other nodes own that
 * port while they run. At other times, `reach/standby-port.ts` owns it.
 */
import type { Socket } from 'node:net';
import { AdminRefusal, APP_MUST_RUN } from '../../base/admin-refusal.ts';
import type { Basics } from '../../config/basics.ts';
import type { NodeTls } from '../../network/tls/node-tls.ts';
import type { AdminOperations, BrokerOperations, ProcessOperations } from '../operations.ts';
import type { StandbyPort, StoppedMember } from '../reach/standby-port.ts';
import { AdminListener } from './admin-listener.ts';

/** What warrenctl needs to reach this process. */
export interface AdminContact {
  readonly name: string;
  readonly port: number;
  readonly instanceId: string;
  readonly cookieFile: string | null;
}

export interface AdminEndpointEvents {
  /** Called when the service starts to listen on a port of 127.0.0.1. */
  onAdminPort(contact: AdminContact): void;
}

export class AdminEndpoint {
  /** The current name of the node. */
  nodeName = '';
  /** Set when the broker of a member stops. Null while the data directory belongs to no cluster. */
  stoppedMember: StoppedMember | null = null;
  /** Forwards to the current broker, which stop_app and start_app replace. Without one, only `process` is available. */
  readonly operations: AdminOperations;
  private broker: BrokerOperations | null = null;
  private readonly options: Basics;
  private readonly events: AdminEndpointEvents;
  private listener: AdminListener | null = null;
  private nodeTls: NodeTls | null = null;
  /** The cluster port of the most recent broker. Null for a single node. */
  private linksPort: number | null = null;
  private standby: Promise<StandbyPort | null> | null = null;
  private isClosed = false;

  constructor(options: Basics, process: ProcessOperations, events: AdminEndpointEvents) {
    this.options = options;
    this.operations = new Proxy({} as AdminOperations, {
      get: (_target, name: keyof AdminOperations) => {
        if (name === 'process') return process;
        if (this.broker === null) throw new AdminRefusal('app-stopped', APP_MUST_RUN);
        return this.broker[name];
      },
    });
    this.events = events;
  }

  /** False for a single node. */
  get hasLinks(): boolean {
    return this.linksPort !== null;
  }

  /** Serves a connection that arrived on the cluster port. */
  readonly adopt = (socket: Socket): void => {
    if (this.listener === null) socket.destroy();
    else this.listener.adopt(socket);
  };

  /**
   * Preloads the modules that `open` needs, while the node waits for its disk. Call it at each start of the broker.
   * @param nodeTls watches the certificate of the TLS port, from `open` until the broker stops
   */
  prepare(nodeTls: NodeTls): void {
    this.nodeTls = nodeTls;
    this.linksPort = null;
    AdminListener.load().catch(() => {}); // a fault, which `open` will report
  }

  /** Starts to listen, if not done yet. @throws StartError if the cookie is unusable or a configured port is in use */
  async open(amqpPort: number | null): Promise<AdminListener> {
    await this.closeStandby();
    const standbyPort = this.hasLinks ? null : await this.openStandby();
    if (this.listener === null) {
      this.listener = await AdminListener.start(this.options, amqpPort, this.operations, standbyPort);
      this.announce(this.listener);
    }
    if (this.listener.tls !== null) this.nodeTls?.watch(this.listener.tls);
    return this.listener;
  }

  /** Frees `port` for the links to other nodes. The service moves to a free port if it listens there. */
  async makeWay(port: number): Promise<void> {
    await this.closeStandby();
    if (this.listener === null || this.listener.port !== port) return;
    await this.listener.move();
    this.announce(this.listener);
  }

  onLinksListening(port: number): void {
    this.linksPort = port;
  }

  /** Listens on the cluster port, which the links must not be using. Returns the port, or null if none is opened. */
  async openStandby(): Promise<number | null> {
    if (this.isClosed) return null;
    this.standby ??= this.listenInStandby();
    return (await this.standby)?.port ?? null;
  }

  async closeStandby(): Promise<void> {
    const { standby } = this;
    this.standby = null;
    await (await standby)?.stop();
  }

  /** Sets the operations of the running broker, or null while it is stopped. */
  serve(operations: BrokerOperations | null): void {
    this.broker = operations;
  }

  async close(): Promise<void> {
    this.isClosed = true;
    await this.closeStandby();
    await this.listener?.stop();
  }

  private async listenInStandby(): Promise<StandbyPort | null> {
    const { stoppedMember, options, adopt } = this;
    if (stoppedMember !== null) {
      return (await import('../reach/standby-port.ts')).openMemberPort(stoppedMember, adopt, options);
    }
    const { clusterJoinPort, clusterInterface: host, clusterTlsCertFile } = options.config.values;
    const port = this.linksPort ?? clusterJoinPort;
    if (port === null || clusterTlsCertFile !== null) return null;
    const place = { host, port, isDialed: this.hasLinks };
    return (await import('../reach/standby-port.ts')).openStandbyPort(place, adopt, options.log);
  }

  private announce({ port, instanceId, cookieFile }: AdminListener): void {
    this.events.onAdminPort({ name: this.nodeName, port, instanceId, cookieFile });
  }
}
