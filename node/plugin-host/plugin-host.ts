/** Runs the plugins of a node in three steps: `start` before the broker loads, `serve` after it, and then `ports`. */

import { hasFeature, needsFeature } from '../../cluster/metadata/features.ts';
import { invariant } from '../../proto/base/invariant.ts';
import { BackendRegistry } from '../access/backends/registry.ts';
import type { NodeParts } from '../admin/node-parts.ts';
import type { BrokerOperations } from '../admin/operations.ts';
import { isOperatorComponent } from '../admin/parameters/parameter-operations.ts';
import type { Warnings } from '../alarms/warnings.ts';
import { OnDemand } from '../base/on-demand.ts';
import type { Stops } from '../base/stops.ts';
import { SystemTimers, type Timers } from '../base/timers.ts';
import { ExchangeTypes } from '../broker/exchange/registry.ts';
import type { Basics } from '../config/basics.ts';
import { nearest } from '../config/did-you-mean.ts';
import type { PluginEntries } from '../config/settings/third-parties.ts';
import { HttpServices } from '../http/http-services.ts';
import { openPorts, type PortParts } from '../network/ports/protocol-ports.ts';
import type { PortService } from '../network/ports/service.ts';
import type { Host, Log, Operation, Plugin } from '../plugin-api/index.ts';
import type { Additions, BuiltIn, BuiltInHost, ClientProtocol } from './built-in.ts';
import { CheckedMetrics } from './checked-metrics.ts';
import { DeclaredOperations } from './declared-operations.ts';
import { Listeners } from './listener/listeners.ts';
import { OutboundRules } from './outbound-rules.ts';
import { ownSettings, refusePorts, warnOfUnusedSettings } from './own-settings.ts';
import { parameterCheck } from './parameter-checks.ts';
import type { PluginRun, RunContext } from './plugin-run.ts';
import type { Plugins } from './plugins.ts';
import { policyChecks } from './policy-keys.ts';
import { PublicPlugins } from './public-plugins.ts';
import { Switches } from './switches.ts';
import { Tasks } from './tasks/tasks.ts';

export class PluginHost {
  /** The parts that run while clients can connect. */
  readonly ports: Switches;
  readonly added: Additions = { routes: [], metrics: new Map() };
  readonly exchangeTypes = new ExchangeTypes();
  readonly backends: BackendRegistry;
  private readonly tasks = new Tasks();
  private readonly outbound: OutboundRules;
  private readonly entries: PluginEntries;
  private readonly listeners: Listeners;
  private readonly metrics: CheckedMetrics;
  private readonly builtIns: readonly BuiltIn[];
  private readonly plugins: Plugins;
  private readonly log: Log;
  private readonly declared: DeclaredOperations;
  private operations: BrokerOperations | null = null;

  constructor(builtIns: readonly BuiltIn[], plugins: Plugins, { config, log }: Pick<Basics, 'config' | 'log'>) {
    this.builtIns = builtIns;
    this.plugins = plugins;
    this.log = log;
    this.declared = new DeclaredOperations(builtIns);
    this.ports = new Switches(plugins);
    this.backends = new BackendRegistry(builtIns);
    this.outbound = new OutboundRules(config.values.outboundAllow);
    this.entries = config.values.pluginEntries;
    this.listeners = new Listeners(this.ports, this.entries);
    this.metrics = new CheckedMetrics(this.added.metrics, log);
  }

  async start(warnings: Warnings, stops: Stops, timers: Timers = new SystemTimers()): Promise<void> {
    const { failures } = this.plugins;
    const context: RunContext = {
      log: this.log,
      timers,
      setFailure: (name, reason) => {
        if (reason === null) {
          failures.delete(name);
          warnings.clear(`plugin ${name}`);
        } else {
          failures.set(name, reason);
          warnings.raise(`plugin ${name}`, `plugin ${name} has failed: ${reason}`);
        }
      },
    };
    stops.add(() => failures.clear());
    const hosts = {
      of: (run: PluginRun, plugin: Pick<Plugin, 'settings'>) =>
        this.hostOf(run, ownSettings(this.entries, run.name, plugin.settings)),
      checked: (run: PluginRun) => {
        if (!this.listeners.has(run.name)) refusePorts(this.entries, run.name);
        return this.declared.checked;
      },
    };
    const publicPlugins = stops.own(new PublicPlugins(this.plugins, context, hosts));
    await publicPlugins.start();
    warnOfUnusedSettings(
      this.entries,
      [...this.builtIns.filter(({ start }) => start !== undefined), ...this.plugins.thirdParties()],
      this.log,
    );
    // A plugin that is only installed does not excuse what looks like a misspelt built-in name.
    this.backends.mayArrive = (name, builtInNames) =>
      publicPlugins.idle().some((plugin) => failures.has(plugin) || nearest(name, builtInNames) === null);
  }

  async serve(parts: NodeParts & PortParts, operations: BrokerOperations, stops: Stops): Promise<void> {
    operations.pluginOperations = this.declared.byName;
    this.tasks.start(parts, this.outbound, stops);
    operations.tasks = this.tasks.reports;
    operations.parameters.components = this.tasks.planners.components;
    this.operations = operations;
    this.listeners.node = parts;
    const http = new HttpServices(parts, operations);
    const node = { ...parts, operations, added: this.added };
    const host: BuiltInHost = {
      ...this.hostOf({
        name: 'built-in',
        stops,
        onStop: (stop) => stops.add(stop),
        fail: (reason) => invariant(false, reason),
      }),
      login: http.login,
      operation: (operation) => void this.declared.byName.set(operation.name, operation as Operation),
      metrics: (family, read) => void this.added.metrics.set(family, read),
      routes: (load) => void this.added.routes.push(load),
      methods: (methods) => {
        for (const [name, method] of Object.entries(methods)) operations.pluginMethods.set(name, method);
      },
      whileEnabled: (plugin, start) => this.ports.add(plugin, start),
      http: (plugin, service) => this.ports.add(plugin, (own) => http.open(service, own)),
      protocol: (protocol) => stops.own(this.addProtocol(parts, protocol)),
    };
    for (const plugin of this.builtIns) await plugin.serve?.(node, host);
  }

  private hostOf(plugin: Pick<PluginRun, 'name' | 'stops' | 'onStop' | 'fail'>, settings: Host['settings'] = {}): Host {
    const { stops } = plugin;
    return {
      settings,
      log: this.log,
      onStop: (stop) => plugin.onStop(stop),
      operation: (operation) => this.declared.add(operation as Operation, plugin), // the transports check the input
      exchangeType: (type) => stops.add(this.exchangeTypes.add(type, (error) => plugin.fail(error.message))),
      policyKeys: (fields) => stops.add(this.exchangeTypes.addPolicyKeys(policyChecks(fields))),
      outboundProblem: (hostName) => this.outbound.hostProblem(hostName, true),
      task: (plan) => stops.add(this.tasks.add(plan)),
      planTasks: (planner) => stops.add(this.tasks.planners.add(plugin.name, planner, (reason) => plugin.fail(reason))),
      listTasks: async (kind) => this.tasks.reports.list({ kind }),
      restartTask: async (task) => this.tasks.reports.restart(task),
      askTask: async (task, request) => this.tasks.reports.ask(task, { request }),
      missingFeature: (name) => {
        const tables = this.operations?.objects.declared;
        return name === 'fair_queues' || (tables !== undefined && hasFeature(tables, name)) ? null : needsFeature(name);
      },
      parameters: (component) => {
        const { components } = this.tasks.planners;
        const { name } = component;
        if (components.has(name) || isOperatorComponent(name)) throw new Error(`component '${name}' exists already`);
        components.set(name, parameterCheck(component));
        stops.add(() => void components.delete(name));
      },
      deleteParameter: async (parameter) => {
        if (this.operations === null) throw new Error('parameters can be deleted only after the node has started');
        await this.operations.parameters.clear(parameter);
      },
      listener: (listener) => stops.add(this.listeners.add(plugin.name, listener)),
      authBackend: (name, backend) => stops.add(this.backends.add(name, backend)),
      metrics: (family, read) => stops.add(this.metrics.add(family, read)),
    };
  }

  private addProtocol<Service extends PortService>(
    parts: NodeParts & PortParts,
    protocol: ClientProtocol<Service>,
  ): OnDemand<Service> {
    const { frontEnds, access, broker, plugins } = parts;
    const context = { ...frontEnds.context, access: access.forProtocol(protocol.name) };
    const service = new OnDemand(() => protocol.start(context));
    for (const { plugin, connectionProtocol, plans } of protocol.ports) {
      this.ports.add(plugin, (stops, isCommand) => {
        stops.add(() => {
          if (plugin === null || plugins.isEnabled(plugin)) return; // the node stops, and closes all connections
          for (const connection of [...broker.connections.all()]) {
            if (connection.status().protocol.startsWith(connectionProtocol))
              connection.close(`plugin ${plugin} was disabled`);
          }
        });
        return openPorts(
          parts,
          { name: plugin ?? protocol.name, plans, context, service: service.get },
          stops,
          isCommand,
        );
      });
    }
    return service;
  }
}
