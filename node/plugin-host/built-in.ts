/**
 * The interface of a folder of `node/plugins`. It extends the public one, because protocols and management are on the
 * data plane or show everything.
 *
 * A built-in plugin is always loaded, so its `plugin.ts` loads other code on demand. The parts that an operator can switch
 * have the names of RabbitMQ's plugins.
 */
import type { BackendFactories } from '../access/backends/registry.ts';
import type { NodeParts } from '../admin/node-parts.ts';
import type { AdminMethod, BrokerOperations } from '../admin/operations.ts';
import type { OnDemand } from '../base/on-demand.ts';
import type { Stops } from '../base/stops.ts';
import type { CliCommand } from '../cli/command.ts';
import type { ResolvedConfig } from '../config/config.ts';
import type { PluginSettings } from '../config/plugin-settings.ts';
import type { HttpService } from '../http/http-services.ts';
import type { Login } from '../http/login.ts';
import type { Route } from '../http/route.ts';
import type { FrontEndContext } from '../network/front-end-context.ts';
import type { PortPlan } from '../network/ports/port-plans.ts';
import type { PortService } from '../network/ports/service.ts';
import type { Host, Metric, Plugin } from '../plugin-api/index.ts';
import type { Embedding } from './embedding.ts';

export interface BuiltIn
  extends Pick<Plugin, 'name' | 'description' | 'requires' | 'settings' | 'classic'>,
    Partial<Pick<Plugin, 'start'>> {
  /** The names that operators can enable. `name` itself is listed if the plugin has a description. */
  readonly switches?: Readonly<Record<string, PluginEntry>>;
  /** True if `start` is called only while `name` is enabled. Without a plugins file, one of its `settings` enables it. */
  readonly isOptional?: boolean;
  /** Settings with keys outside `plugins.`. A plugin has either these or `settings`. */
  readonly config?: PluginSettings;
  /** Called by `startNode`, before the settings are checked. */
  embed?(node: Embedding): void;
  /** Returns an addition to the line that says that the node is ready. @param ports those of `NodePorts` */
  startNote?(config: ResolvedConfig, ports: Readonly<Record<string, number | null>>): string | null;
  /** Login backends, by their name in `auth_backends`. */
  readonly backends?: BackendFactories;
  /** Loads the commands of `warrenctl`. */
  commands?(): Promise<readonly CliCommand[]>;
  /** Called when the core runs, before definitions are imported and ports open. `start` is called before the broker loads. */
  serve?(node: ServedNode, host: BuiltInHost): Promise<void> | void;
}

export interface PluginEntry {
  readonly description: string;
  /** Plugins that are enabled implicitly with this one. */
  readonly requires?: readonly string[];
  /** True if it is enabled when there is no plugins file. */
  readonly isDefault?: true;
  /** Without a plugins file, a setting whose key begins with these words enables it. */
  readonly settingGroup?: string;
}

export interface ServedNode extends NodeParts {
  readonly operations: BrokerOperations;
  /** What all plugins have added, for the plugins that serve it. */
  readonly added: Additions;
}

export interface Additions {
  readonly routes: (() => Promise<readonly Route[]>)[];
  /** By family. */
  readonly metrics: Map<string, () => readonly Metric[]>;
}

export interface BuiltInHost extends Host {
  /** Checks the logins of HTTP requests. */
  readonly login: Login;
  /** Adds routes to the management API. */
  routes(load: () => Promise<readonly Route[]>): void;
  /** Implements methods of admin.proto. */
  methods(methods: Readonly<Record<string, AdminMethod>>): void;
  /**
   * Runs a part while the node's ports are open and the plugin is enabled. Null stands for no condition.
   * @param start its rejection fails the start of the node, or the command that enables the plugin
   */
  whileEnabled(plugin: string | null, start: (stops: Stops) => Promise<void> | void): void;
  /** Serves routes on ports of their own while the plugin is enabled. */
  http(plugin: string, service: HttpService): void;
  /** Serves a client protocol. Returns its service, which the first client loads. */
  protocol<Service extends PortService>(protocol: ClientProtocol<Service>): OnDemand<Service>;
}

export interface ClientProtocol<Service = PortService> {
  /** Identifies the protocol in the counts of login attempts. */
  readonly name: string;
  readonly ports: readonly {
    /** Null if the settings alone open the ports. */
    readonly plugin: string | null;
    /** The beginning of `ConnectionStatus.protocol` of their connections, which are closed with the plugin. */
    readonly connectionProtocol: string;
    readonly plans: readonly PortPlan[];
  }[];
  start(context: FrontEndContext): Promise<Service>;
}
