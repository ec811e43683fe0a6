/**
 * The parts of a node that are served over HTTP. Each has its own ports, and is open while its plugin is enabled.
 *
 * To add a part, add an entry to `services`. Its table of routes is loaded with the first request.
 */

import { ownDescriptorLimits } from '../../cluster/drivers/peer/descriptors.ts';
import type { MetadataClient } from '../../cluster/metadata-client.ts';
import { AuditLog } from '../admin/audit.ts';
import type { BrokerOperations } from '../admin/operations.ts';
import { ListenFault } from '../base/listen-fault.ts';
import { StartError } from '../base/start-error.ts';
import { SystemTimers } from '../base/timers.ts';
import type { NodeConfig } from '../config/config.ts';
import type { ListenerStatus } from '../network/listener-status.ts';
import type { NodeTls } from '../network/tls/node-tls.ts';
import type { OpenSessions } from '../plugins/management/sessions/open-sessions.ts';
import type { NodeOptions } from '../wiring/node-options.ts';
import { type BrowserPolicy, DEFAULT_POLICY, managementPolicy } from './browser-policy.ts';
import type { RequestHandler } from './http-listener.ts';
import { type AccessOfUsers, Login } from './login.ts';
import { type HttpPort, managementPorts, prometheusPorts } from './ports.ts';
import type { Route } from './route.ts';

interface HttpService {
  /** Name of the plugin that opens and closes it. */
  readonly plugin: string;
  ports(values: NodeConfig): readonly HttpPort[];
  browserPolicy(values: NodeConfig): BrowserPolicy;
  pathPrefix(values: NodeConfig): string;
  /** Whether browsers can log in with a form. */
  hasSessions(values: NodeConfig): boolean;
  /** Loads the routes. Called for the first request. */
  routes(parts: HttpServiceParts): Promise<readonly Route[]>;
}

const services: readonly HttpService[] = [
  {
    plugin: 'rabbitmq_management',
    ports: managementPorts,
    browserPolicy: managementPolicy,
    hasSessions: (values) => values.rabbitmqUiDir === null,
    pathPrefix: (values) => values.managementPathPrefix,
    routes: async ({ options }) => {
      const { values } = options.config;
      const { apiRoutes } = await import('../plugins/management/routes/all.ts');
      if (values.rabbitmqUiDir === null)
        return [...apiRoutes, ...(await import('../plugins/management/routes/ui.ts')).uiRoutes];
      return (await import('../plugins/management/routes/rabbitmq-ui.ts')).withRabbitmqUi(
        apiRoutes,
        values.rabbitmqUiDir,
        values,
      );
    },
  },
  {
    plugin: 'rabbitmq_prometheus',
    ports: prometheusPorts,
    browserPolicy: () => DEFAULT_POLICY,
    hasSessions: () => false,
    pathPrefix: () => '',
    routes: ({ metrics }) => metrics.routes(),
  },
];

export interface HttpServiceParts {
  readonly options: Pick<NodeOptions, 'config' | 'clock' | 'log' | 'plugins'>;
  readonly operations: BrokerOperations;
  readonly access: AccessOfUsers;
  /** Registers a listener for `revoke_login`. */
  readonly onRevoked: (listener: (user: string) => void) => void;
  readonly metadata: MetadataClient;
  readonly tls: NodeTls;
  readonly metrics: { routes(): Promise<readonly Route[]> };
}

interface OpenPort {
  status(): ListenerStatus;
  close(): void;
}

export class HttpServices {
  private readonly parts: HttpServiceParts;
  private readonly login: Login;
  private readonly open = new Map<HttpService, OpenPort[]>();
  private readonly unsubscribe: () => void;
  /** Ports are opened and closed one after the other. */
  private changing: Promise<void> = Promise.resolve();
  private sessions: OpenSessions | null = null;
  private isClosed = false;

  private constructor(parts: HttpServiceParts) {
    const { options, access, metadata } = parts;
    this.parts = parts;
    this.login = new Login(access, metadata.view, options.config.values.isBasicAuthDisabled, (text, address) =>
      options.log.warn(`${address}: HTTP ${text}`),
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

  /** Returns the port of a plugin, null if it is not open. Of two ports, returns the one without TLS. */
  portOf(plugin: string): number | null {
    for (const [service, ports] of this.open) if (service.plugin === plugin) return ports[0]?.status().port ?? null;
    return null;
  }

  status(): readonly ListenerStatus[] {
    return [...this.open.values()].flat().map((port) => port.status());
  }

  async close(): Promise<void> {
    this.isClosed = true;
    this.unsubscribe();
    await this.changing;
    for (const service of services) this.closeOne(service);
  }

  /** Opens and closes ports after a change of the enabled plugins. */
  private follow(): Promise<void> {
    const done = this.changing.then(async () => {
      for (const service of services) {
        const isWanted = this.parts.options.plugins.isEnabled(service.plugin) && !this.isClosed;
        if (isWanted === this.open.has(service)) continue;
        if (isWanted) {
          await this.openOne(service);
        } else {
          this.closeOne(service);
        }
      }
    });
    this.changing = done.catch(() => {}); // the command that changed the plugins reports it
    return done;
  }

  /** @throws StartError after closing the other ports of the service */
  private async openOne(service: HttpService): Promise<void> {
    const handler = this.lazyHandler(service);
    try {
      for (const port of service.ports(this.parts.options.config.values)) {
        const opened = await this.openPort(port, handler);
        if (opened !== null) this.open.set(service, [...(this.open.get(service) ?? []), opened]);
      }
    } catch (error) {
      this.closeOne(service);
      throw error;
    }
  }

  private closeOne(service: HttpService): void {
    for (const port of this.open.get(service) ?? []) port.close();
    this.open.delete(service);
  }

  /** Returns null if a default port is taken. @throws StartError */
  private async openPort(wanted: HttpPort, handler: RequestHandler): Promise<OpenPort | null> {
    const { prefix, protocol, purpose, address, options } = wanted;
    const { config, log } = this.parts.options;
    const { trustedProxies, handshakeTimeoutMs, tlsHandshakeTimeoutMs } = config.values;
    const certificates = wanted.tls === null ? null : await this.parts.tls.open(prefix, wanted.tls);
    const { HttpListener } = await import('./http-listener.ts');
    const listener = new HttpListener({
      options,
      handler,
      timers: new SystemTimers(),
      descriptors: ownDescriptorLimits(),
      log: { warning: (text) => log.warn(text, { protocol }) },
    });
    const close = (): void => {
      listener.close();
      if (certificates !== null) this.parts.tls.close(certificates);
    };
    try {
      const port = await listener.listen(address, {
        proxy: options.hasProxyProtocol ? { trusted: trustedProxies, timeoutMs: handshakeTimeoutMs } : null,
        tls: certificates === null ? null : { certificates, handshakeTimeoutMs: tlsHandshakeTimeoutMs },
      });
      const fixed = { interface: address.host ?? '[::]', port, protocol, purpose };
      return {
        close,
        status: () => (certificates === null ? fixed : { ...fixed, certificates: certificates.status() }),
      };
    } catch (error) {
      close();
      if (!(error instanceof ListenFault)) throw error;
      const hint = `set another one with ${prefix}.port`;
      if (address.isExplicit) throw new StartError(`${error.message}; ${hint}`, error);
      log.warn(`${error.message}: the ${purpose} is not served; ${hint}`);
      return null;
    }
  }

  /**
   * Returns a handler that loads the server and the routes with the first request, so that an unused port needs little
   * memory.
   */
  private lazyHandler(service: HttpService): RequestHandler {
    let loading: Promise<RequestHandler> | null = null;
    return (request, response, client) => {
      loading ??= this.load(service);
      loading
        .then((handler) => handler(request, response, client))
        .catch((error: unknown) => {
          loading = null; // a fault such as a lack of file descriptors: the next request tries again
          this.parts.options.log.error('an HTTP request failed', { error });
          response.statusCode = 500;
          response.end();
        });
    };
  }

  private async loadSessions(): Promise<OpenSessions> {
    const { openSessions } = await import('../plugins/management/sessions/open-sessions.ts');
    this.sessions ??= openSessions(this.parts, this.login);
    return this.sessions;
  }

  private async load(service: HttpService): Promise<RequestHandler> {
    const { options, operations, metadata } = this.parts;
    const { values } = options.config;
    const audit = new AuditLog(options.log);
    const { createRequestHandler } = await import('./http-server.ts');
    const browsers = service.hasSessions(values) ? await this.loadSessions() : { routes: [] };
    return createRequestHandler({
      ...browsers,
      routes: [...(await service.routes(this.parts)), ...browsers.routes],
      operations,
      login: this.login,
      pathPrefix: service.pathPrefix(values),
      bodyBytesMax: values.managementBodyBytesMax,
      browserPolicy: service.browserPolicy(values),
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
