/**
 * The parts of a node that are served over HTTP. Each has its own port, and is open while its plugin is enabled.
 *
 * To add one: an entry in `services`, with the table of routes that its first request loads.
 */
import type { MetadataClient } from '../../cluster/metadata-client.ts';
import { AuditLog } from '../admin/audit.ts';
import type { BrokerOperations, ListenerStatus } from '../admin/operations.ts';
import type { NodeConfig } from '../config/config.ts';
import { type NodeOptions, StartError } from '../node-options.ts';
import { type ListenerAddress, ListenFault } from '../protocols/listener.ts';
import { type HttpLimits, HttpListener } from './http-listener.ts';
import type { RequestHandler } from './http-server.ts';
import { type AccessOfUsers, Login } from './login.ts';
import type { Route } from './route.ts';

interface HttpService {
  /** Name of the plugin that opens and closes it. */
  readonly plugin: string;
  readonly protocol: string;
  readonly purpose: string;
  readonly portKey: string;
  readonly defaultPort: number;
  /** Returns `none` if the port is switched off. */
  address(values: NodeConfig): { readonly host: string | null; readonly port: number | null } | 'none';
  limits(values: NodeConfig): HttpLimits;
  pathPrefix(values: NodeConfig): string;
  /** Loads the routes. Called for the first request. */
  routes(parts: HttpServiceParts): Promise<readonly Route[]>;
}

const services: readonly HttpService[] = [
  {
    plugin: 'rabbitmq_management',
    protocol: 'http',
    purpose: 'HTTP API',
    portKey: 'management.tcp.port',
    defaultPort: 15672,
    address: (values) => ({ host: values.managementInterface, port: values.managementPort }),
    limits: (values) => ({ requestMs: values.managementRequestMs, idleMs: values.managementIdleMs }),
    pathPrefix: (values) => values.managementPathPrefix,
    routes: async () => (await import('./routes/all.ts')).apiRoutes,
  },
  {
    plugin: 'rabbitmq_prometheus',
    protocol: 'http/prometheus',
    purpose: 'Prometheus exporter API over HTTP',
    portKey: 'prometheus.tcp.port',
    defaultPort: 15692,
    address: (values) => values.prometheusListener ?? { host: values.prometheusInterface, port: values.prometheusPort },
    limits: (values) => ({ requestMs: values.prometheusRequestMs, idleMs: values.prometheusIdleMs }),
    pathPrefix: () => '',
    routes: ({ metrics }) => metrics.routes(),
  },
];

export interface HttpServiceParts {
  readonly options: Pick<NodeOptions, 'config' | 'clock' | 'log' | 'plugins'>;
  readonly operations: BrokerOperations;
  readonly access: AccessOfUsers;
  readonly metadata: MetadataClient;
  readonly metrics: { routes(): Promise<readonly Route[]> };
}

export class HttpServices {
  private readonly parts: HttpServiceParts;
  private readonly login: Login;
  private readonly open = new Map<HttpService, HttpListener>();
  private readonly unsubscribe: () => void;
  /** Ports are opened and closed one after the other. */
  private changing: Promise<void> = Promise.resolve();
  private isClosed = false;

  private constructor(parts: HttpServiceParts) {
    const { options, access, metadata } = parts;
    this.parts = parts;
    this.login = new Login(access, metadata.view, (reason, address) =>
      options.log.warn('HTTP login refused', { reason, address }),
    );
    this.unsubscribe = options.plugins.subscribe(() => this.follow());
  }

  /** @throws StartError if a port that was set cannot be opened */
  static async start(parts: HttpServiceParts): Promise<HttpServices> {
    const found = new HttpServices(parts);
    try {
      for (const service of services) {
        if (parts.options.plugins.isEnabled(service.plugin)) await found.openOne(service);
      }
    } catch (error) {
      await found.close();
      throw error;
    }
    return found;
  }

  /** Returns the port of a plugin, null if it is not open. */
  portOf(plugin: string): number | null {
    for (const [service, { port }] of this.open) if (service.plugin === plugin) return port;
    return null;
  }

  status(): readonly ListenerStatus[] {
    return [...this.open].map(([{ protocol, purpose }, { host, port }]) => ({
      interface: host ?? '[::]',
      port,
      protocol,
      purpose,
    }));
  }

  async close(): Promise<void> {
    this.isClosed = true;
    this.unsubscribe();
    await this.changing;
    await Promise.all([...this.open.values()].map((listener) => listener.close()));
    this.open.clear();
  }

  /** Opens and closes ports after a change of the enabled plugins. */
  private follow(): Promise<void> {
    const done = this.changing.then(async () => {
      for (const service of services) {
        const listener = this.open.get(service);
        const isWanted = this.parts.options.plugins.isEnabled(service.plugin) && !this.isClosed;
        if (isWanted === (listener !== undefined)) continue;
        if (listener === undefined) {
          await this.openOne(service);
        } else {
          this.open.delete(service);
          await listener.close();
        }
      }
    });
    this.changing = done.catch(() => {}); // the command that changed the plugins reports it
    return done;
  }

  private async openOne(service: HttpService): Promise<void> {
    const { config, log } = this.parts.options;
    const wanted = service.address(config.values);
    if (wanted === 'none') return;
    const { host, port } = wanted;
    const address: ListenerAddress = { host, port: port ?? service.defaultPort };
    const limits = service.limits(config.values);
    const onFault = (error: unknown): void => log.error(`${service.purpose}: a request failed`, { error });
    try {
      this.open.set(service, await HttpListener.open(address, limits, () => this.load(service), onFault));
    } catch (error) {
      if (!(error instanceof ListenFault)) throw error;
      const hint = `set another one with ${service.portKey}`;
      if (port !== null) throw new StartError(`${error.message}; ${hint}`, error);
      log.warn(`${error.message}: the ${service.purpose} is not served; ${hint}`);
    }
  }

  private async load(service: HttpService): Promise<RequestHandler> {
    const { options, operations, metadata } = this.parts;
    const { values } = options.config;
    const audit = new AuditLog(options.log);
    const { createRequestHandler } = await import('./http-server.ts');
    return createRequestHandler({
      routes: await service.routes(this.parts),
      operations,
      login: this.login,
      pathPrefix: service.pathPrefix(values),
      bodyBytesMax: values.managementBodyBytesMax,
      hasVhost: (name) => metadata.view.get('vhosts', name) !== null,
      catchUp: () => metadata.catchUp(),
      generation: () => metadata.appliedIndex,
      onFault: (error, request) => options.log.error('an HTTP request failed', { error, request }),
      onChange: (user, address, action, status) => {
        audit.record({ user, address, via: 'http', action, result: status < 400 ? 'ok' : `status ${status}` });
      },
    });
  }
}
