/**
 * The plugin names that operators can enable, and which other plugins each one requires. Pure.
 *
 * Source: `rabbitmq-plugins list` of RabbitMQ 3.13.7 and 4.2.5, and common community plugins.
 */
import type { ThirdPartyPlugin } from '../admin/plugin-operations.ts';
import type { BuiltIn, PluginEntry } from './built-in.ts';

/** Describes a plugin whose feature works whether the plugin is enabled or not. */
export function alwaysOn(what: string, ...requires: readonly string[]): PluginEntry {
  return { description: `${what} (built in)`, requires };
}

/** Plugins of RabbitMQ whose features are part of the core. */
const CORE_PLUGINS: Readonly<Record<string, PluginEntry>> = {
  rabbitmq_auth_backend_cache: alwaysOn('Cache for authentication backends'),
  rabbitmq_auth_mechanism_ssl: alwaysOn('Login with a client certificate'),
  rabbitmq_management_agent: alwaysOn('Statistics'),
  rabbitmq_peer_discovery_common: alwaysOn('Peer discovery'),
  rabbitmq_peer_discovery_k8s: alwaysOn('Peer discovery on Kubernetes', 'rabbitmq_peer_discovery_common'),
  rabbitmq_trust_store: alwaysOn('List of trusted client certificates'),
  rabbitmq_web_dispatch: alwaysOn('HTTP server'),
};

/** Plugins of RabbitMQ 4 whose features are part of other plugins. */
const PARTS_OF_PLUGINS: Readonly<Record<string, PluginEntry>> = {
  rabbitmq_exchange_federation: { description: 'Enables rabbitmq_federation', requires: ['rabbitmq_federation'] },
  rabbitmq_queue_federation: { description: 'Enables rabbitmq_federation', requires: ['rabbitmq_federation'] },
  rabbitmq_federation_common: alwaysOn('Upstreams of federation'),
  rabbitmq_federation_prometheus: alwaysOn('Metrics of federation', 'rabbitmq_federation', 'rabbitmq_prometheus'),
  rabbitmq_shovel_prometheus: alwaysOn('Metrics of shovels', 'rabbitmq_shovel', 'rabbitmq_prometheus'),
};

/** In RabbitMQ, these extend the management plugin. A file that names only one of them expects the HTTP API. */
const MISSING_MANAGEMENT_EXTENSIONS = ['rabbitmq_top'];

/** Plugins whose features Warren does not have. Enabling one causes a warning, so that existing scripts continue. */
const MISSING_PLUGINS = [
  ...MISSING_MANAGEMENT_EXTENSIONS,
  'rabbitmq_auth_backend_internal_loopback',
  'rabbitmq_peer_discovery_aws',
  'rabbitmq_peer_discovery_consul',
  'rabbitmq_peer_discovery_etcd',
];

export class Catalogue {
  /** The plugins whose features Warren has, and those of third parties. */
  readonly available = new Map(Object.entries({ ...CORE_PLUGINS, ...PARTS_OF_PLUGINS }));
  readonly thirdParties = new Map<string, ThirdPartyPlugin>();
  private readonly builtIns: readonly BuiltIn[];

  constructor(builtIns: readonly BuiltIn[]) {
    this.builtIns = builtIns;
    for (const { name, description, requires = [], switches = {}, isOptional } of builtIns) {
      if (isOptional)
        this.available.set(name, { description: description ?? '', requires, settingGroup: `plugins.${name}` });
      else if (description !== undefined) this.available.set(name, alwaysOn(description, ...requires));
      for (const [switched, entry] of Object.entries(switches)) this.available.set(switched, entry);
    }
  }

  /** Returns a catalogue with the built-in plugins and these ones. A plugin that has a built-in name is left out. */
  with(thirdParties: readonly ThirdPartyPlugin[]): Catalogue {
    const catalogue = new Catalogue(this.builtIns);
    for (const plugin of thirdParties.filter(({ name }) => !this.isBuiltIn(name))) {
      catalogue.available.set(plugin.name, plugin);
      catalogue.thirdParties.set(plugin.name, plugin);
    }
    return catalogue;
  }

  isBuiltIn(name: string): boolean {
    return (this.available.has(name) && !this.thirdParties.has(name)) || this.builtIns.some((it) => it.name === name);
  }

  /** Returns the built-in plugins whose `start` is called if these names are enabled. */
  started(enabled: readonly string[]): readonly BuiltIn[] {
    return this.builtIns.filter(
      ({ name, start, isOptional }) => start !== undefined && (!isOptional || enabled.includes(name)),
    );
  }

  /** Also true for a plugin that is not installed, unless it has a name of RabbitMQ. */
  isThirdParty(name: string): boolean {
    return this.thirdParties.has(name) || !(this.isBuiltIn(name) || name.startsWith('rabbitmq_'));
  }

  /** Returns the plugins that are enabled if there is no plugins file, in addition to those of `ofSettings`. */
  defaults(): readonly string[] {
    return [...this.available].flatMap(([name, { isDefault }]) => (isDefault === true ? name : []));
  }

  /** Returns the plugins that these settings ask for. */
  ofSettings(keys: Iterable<string>): readonly string[] {
    const groups = [...keys].map((key) => key.split('.', key.startsWith('plugins.') ? 2 : 1).join('.'));
    return [...this.available].flatMap(([name, { settingGroup }]) =>
      groups.some((group) => group === settingGroup) ? name : [],
    );
  }

  isKnown(name: string): boolean {
    return this.available.has(name) || MISSING_PLUGINS.includes(name);
  }

  /** Returns the names together with all plugins that they require, sorted. */
  withDependencies(names: Iterable<string>): readonly string[] {
    const all = new Set(names);
    // The loop also visits the names that it adds.
    for (const name of all) {
      for (const required of this.available.get(name)?.requires ?? []) all.add(required);
      if (MISSING_MANAGEMENT_EXTENSIONS.includes(name)) all.add('rabbitmq_management');
    }
    return [...all].sort();
  }

  /** Returns the plugins that run if these names are configured, sorted. */
  effective(names: Iterable<string>): readonly string[] {
    return this.withDependencies(names).filter((name) => this.available.has(name));
  }

  /** Returns one warning for each name that Warren does not support. */
  warnings(names: readonly string[]): readonly string[] {
    return names
      .filter((name) => !this.available.has(name))
      .map((name) => {
        const reason = this.isKnown(name) ? 'Warren does not have this function' : 'the name is unknown';
        return `plugin ${name} is not available: ${reason}`;
      });
  }
}
