/**
 * The plugin names that RabbitMQ users know, what each one means in Warren, and which other plugins it needs. Pure.
 *
 * Source: `rabbitmq-plugins list` of RabbitMQ 3.13.7, and common community plugins.
 */

export interface PluginEntry {
  readonly description: string;
  /** Plugins that are enabled implicitly with this one. */
  readonly needs: readonly string[];
}

/** Enabled if there is no plugins file. */
export const DEFAULT_PLUGINS: readonly string[] = ['rabbitmq_management', 'rabbitmq_prometheus'];

/** Returns the protocol plugins that have one of these settings. They are also enabled if there is no plugins file. */
export function pluginsOfSettings(settingNames: Iterable<string>): readonly string[] {
  const groups = [...settingNames].map((name) => name.split('.')[0]);
  return ['mqtt', 'web_mqtt', 'stomp', 'web_stomp']
    .filter((group) => groups.includes(group))
    .map((group) => `rabbitmq_${group}`);
}

const HTTP_PARTS = ['rabbitmq_management_agent', 'rabbitmq_web_dispatch'];

/** Describes a plugin whose feature works whether the plugin is enabled or not. */
function builtIn(what: string, ...needs: readonly string[]): PluginEntry {
  return { description: `${what} (built in)`, needs };
}

/** The plugins whose features Warren has. */
export const availablePlugins: ReadonlyMap<string, PluginEntry> = new Map(
  Object.entries({
    rabbitmq_auth_backend_cache: builtIn('Cache for authentication backends'),
    rabbitmq_auth_backend_http: builtIn('Authentication by an HTTP server'),
    rabbitmq_auth_backend_ldap: builtIn('Authentication by LDAP'),
    rabbitmq_auth_backend_oauth2: builtIn('Authentication by OAuth 2 tokens'),
    rabbitmq_auth_mechanism_ssl: builtIn('Login with a client certificate'),
    rabbitmq_event_exchange: { description: 'Publishes events to amq.rabbitmq.event', needs: [] },
    rabbitmq_management: { description: 'HTTP API on port 15672', needs: HTTP_PARTS },
    rabbitmq_management_agent: builtIn('Statistics'),
    rabbitmq_mqtt: { description: 'MQTT on port 1883', needs: [] },
    rabbitmq_peer_discovery_common: builtIn('Peer discovery'),
    rabbitmq_peer_discovery_k8s: builtIn('Peer discovery on Kubernetes', 'rabbitmq_peer_discovery_common'),
    rabbitmq_prometheus: { description: 'Metrics on port 15692', needs: HTTP_PARTS },
    rabbitmq_random_exchange: builtIn('Exchange type x-random'),
    rabbitmq_stomp: { description: 'STOMP on port 61613', needs: [] },
    rabbitmq_tracing: { description: 'Writes traced messages to files', needs: ['rabbitmq_management'] },
    rabbitmq_trust_store: builtIn('List of trusted client certificates'),
    rabbitmq_web_dispatch: builtIn('HTTP server'),
    rabbitmq_web_mqtt: { description: 'MQTT over WebSocket on port 15675', needs: ['rabbitmq_mqtt'] },
    rabbitmq_web_mqtt_examples: builtIn('Page /examples/ on port 15675', 'rabbitmq_web_mqtt'),
    rabbitmq_web_stomp: { description: 'STOMP over WebSocket on port 15674', needs: ['rabbitmq_stomp'] },
    rabbitmq_web_stomp_examples: builtIn('Page /examples/ on port 15674', 'rabbitmq_web_stomp'),
  }),
);

/** In RabbitMQ, these extend the management plugin. A file that names only one of them expects the HTTP API. */
const MISSING_MANAGEMENT_EXTENSIONS = [
  'rabbitmq_federation_management',
  'rabbitmq_shovel_management',
  'rabbitmq_stream_management',
  'rabbitmq_top',
];

/** Plugins whose features Warren does not have. Enabling one causes a warning, so that existing scripts continue. */
const MISSING_PLUGINS = [
  ...MISSING_MANAGEMENT_EXTENSIONS,
  'rabbitmq_amqp1_0',
  'rabbitmq_consistent_hash_exchange',
  'rabbitmq_delayed_message_exchange',
  'rabbitmq_federation',
  'rabbitmq_jms_topic_exchange',
  'rabbitmq_message_deduplication',
  'rabbitmq_peer_discovery_aws',
  'rabbitmq_peer_discovery_consul',
  'rabbitmq_peer_discovery_etcd',
  'rabbitmq_recent_history_exchange',
  'rabbitmq_sharding',
  'rabbitmq_shovel',
  'rabbitmq_stream',
];

export function isKnownPlugin(name: string): boolean {
  return availablePlugins.has(name) || MISSING_PLUGINS.includes(name);
}

/** Returns the names together with all plugins that they need, sorted. */
export function withDependencies(names: Iterable<string>): readonly string[] {
  const all = new Set(names);
  // The loop also visits the names that it adds.
  for (const name of all) {
    for (const needed of availablePlugins.get(name)?.needs ?? []) all.add(needed);
    if (MISSING_MANAGEMENT_EXTENSIONS.includes(name)) all.add('rabbitmq_management');
  }
  return [...all].sort();
}

/** Returns the plugins that run if these names are configured, sorted. */
export function effectivePlugins(names: Iterable<string>): readonly string[] {
  return withDependencies(names).filter((name) => availablePlugins.has(name));
}

/** Returns one warning for each name that Warren does not support. */
export function pluginWarnings(names: readonly string[]): readonly string[] {
  return names
    .filter((name) => !availablePlugins.has(name))
    .map((name) => {
      const reason = isKnownPlugin(name) ? 'Warren does not have this function' : 'the name is unknown';
      return `plugin ${name} is not available: ${reason}`;
    });
}
