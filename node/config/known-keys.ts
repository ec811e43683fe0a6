/**
 * Keys of rabbitmq.conf that RabbitMQ 3.13 and its plugins know but that have no effect here. Each has a
 * reason, which is printed as a warning. A declared setting takes precedence, and then the first pattern that
 * matches. `*` stands for one word or the end of one, a trailing `**` for any number of words, including none.
 *
 * Source: the schema files of RabbitMQ.
 */

export interface KnownKeys {
  readonly reason: string;
  readonly patterns: readonly string[];
}

/** Returns the patterns of TLS options, for all listeners and clients. */
function tlsOptions(...names: readonly string[]): readonly string[] {
  const prefixes = [
    'ssl_options',
    'management.ssl',
    'prometheus.ssl',
    'web_mqtt.ssl',
    'web_stomp.ssl',
    'auth_*.ssl_options',
    'management.listener.ssl_opts',
    'definitions.tls',
  ];
  return prefixes.flatMap((prefix) => names.map((name) => `${prefix}.${name}`));
}

export const knownKeys: readonly KnownKeys[] = [
  {
    reason: 'it configures the Erlang runtime, which Warren does not use',
    patterns: [
      'erlang.**',
      'nodename',
      'distributed_cookie',
      'hipe_compile',
      'background_gc_enabled',
      'background_gc_target_interval',
      'socket_writer.gc_threshold',
      'sysmon_handler.**',
      'runtime.**',
      'net_ticktime',
      'delegate_count',
      'default_worker_pool_size',
      'vm_memory_calculation_strategy',
      'distribution.listener.**',
      'tcp_listen_options',
      'tcp_listen_options.*',
      'tcp_listen_options.linger.*',
      'num_acceptors.*',
      'mqtt.num_acceptors.*',
      'mqtt.tcp_listen_options.**',
      'web_mqtt.num_acceptors.*',
      'web_mqtt.use_file_handle_cache',
      'stomp.num_acceptors.*',
      'stomp.tcp_listen_options.**',
      'web_stomp.num_acceptors.*',
      'web_stomp.use_file_handle_cache',
    ],
  },
  {
    reason: "it configures RabbitMQ's own storage and clustering, which Warren does not use",
    patterns: [
      'mnesia_table_loading_retry_limit',
      'mnesia_table_loading_retry_timeout',
      'message_store_shutdown_timeout',
      'msg_store_*',
      'channel_operation_timeout',
      'credit_flow_default_credit',
      'mirroring_flow_control',
      'fhc_*',
      'disk_monitor_failure_*',
      'queue_index_embed_msgs_below',
      'queue_index_max_journal_entries',
      'vm_memory_high_watermark_paging_ratio',
      'classic_queue.**',
      'quorum_queue.**',
      'raft.**',
      'mqtt.retained_message_store_dets_sync_interval',
      'vhost_restart_strategy',
      'cluster_keepalive_interval',
      'mirroring_sync_batch_size',
      'mirroring_sync_max_throughput',
      'lazy_queue_explicit_gc_run_operation_threshold',
      'metadata_store.**',
      'deprecated_features.**',
      'feature_flags.**',
    ],
  },
  {
    reason: 'the memory limit of a container is detected; to use less, set vm_memory_high_watermark.absolute',
    patterns: ['total_memory_available_override_value'],
  },
  {
    reason: 'traces need no connection and no login',
    patterns: ['tracing.**'],
  },
  {
    reason: 'the event exchange and the message interceptors have no such setting here',
    patterns: ['event_exchange.**', 'message_interceptors.**'],
  },
  {
    reason: 'OpenSSL decides this',
    patterns: [
      ...tlsOptions(
        'honor_*',
        'secure_renegotiate',
        'client_renegotiation',
        'reuse_session*',
        'bypass_pem_cache',
        'log_*',
      ),
      'ssl_allow_poodle_attack',
    ],
  },
  {
    reason: 'it only says that no other ssl_options are set',
    patterns: ['ssl_options', 'auth_*.ssl_options', 'management.listener.ssl_opts'],
  },
  {
    reason: 'certificates and keys are read from files: set certfile, keyfile and cacertfile',
    patterns: tlsOptions('cert', 'key.*', 'cacerts.*', 'dh', 'psk_identity'),
  },
  {
    reason: 'trusted certificates are read from trust_store.directory only',
    patterns: ['trust_store.**'],
  },
  {
    reason: 'the address of the Kubernetes API is taken from the environment of the pod',
    patterns: ['cluster_formation.k8s.**'],
  },
  {
    reason: 'the side with the majority of the disc nodes continues, not the nodes in a list',
    patterns: ['cluster_partition_handling.pause_if_all_down.**'],
  },
  {
    reason: 'nodes that start at the same time agree on which one creates the cluster',
    patterns: [
      'cluster_formation.randomized_startup_delay_range.**',
      'cluster_formation.lock_*',
      'cluster_formation.internal_lock_retries',
    ],
  },
  {
    reason: 'a node looks for the other nodes until it finds them',
    patterns: ['cluster_formation.discovery_retry_*'],
  },
  {
    reason: 'connection_max limits the connections of all listeners',
    patterns: ['ranch_connection_max'],
  },
  {
    reason: 'HTTP listeners have a fixed shutdown time',
    patterns: [
      'management.*.shutdown_timeout',
      'management.listener.server.shutdown_timeout',
      'prometheus.*.shutdown_timeout',
    ],
  },
  {
    reason: 'this part of clustering is not built yet',
    patterns: [
      'cluster_formation.etcd.**',
      'cluster_formation.consul.**',
      'cluster_formation.aws.**',
      'cluster_formation.node_cleanup.**',
      'cluster_formation.node_type',
      'cluster_formation.proxy.**',
      'cluster_tags.**',
      'aws.**',
    ],
  },
  {
    reason: 'a WebSocket port takes one request per connection, with up to 16 KiB of headers',
    patterns: ['web_mqtt.cowboy_opts.*', 'web_stomp.cowboy_opts.*'],
  },
  {
    reason: 'WebSocket messages are not compressed',
    patterns: ['web_mqtt.ws_opts.compress', 'web_stomp.ws_opts.compress'],
  },
  {
    reason: 'MQTT has no such setting here; docs/reference/configuration.md lists those that it has',
    patterns: ['mqtt.**', 'web_mqtt.**'],
  },
  {
    reason: 'STOMP has no such setting here; docs/reference/configuration.md lists those that it has',
    patterns: ['stomp.**', 'web_stomp.**'],
  },
  {
    reason: 'this protocol is not built yet',
    patterns: ['amqp1_0.**', 'stream.**'],
  },
  {
    reason: 'the management API and the metrics have no such setting here',
    patterns: ['management.**', 'management_agent.**', 'prometheus.**', 'collect_statistics'],
  },
  {
    reason: 'shovels and federation are not built yet',
    patterns: ['shovel.**', 'federation.**'],
  },
  {
    reason: 'the backend has no such setting here; docs/reference/configuration.md lists those that it has',
    patterns: ['auth_cache.**', 'auth_http.**', 'auth_ldap.**', 'auth_oauth2.**'],
  },
  {
    reason: 'this way to log in is not built yet',
    patterns: ['credential_validator.**', 'anonymous_login_user', 'anonymous_login_pass'],
  },
  {
    reason: 'it is not built yet',
    patterns: [
      'reverse_dns_lookups',
      'session_max_per_connection',
      'cluster_queue_limit',
      'runtime_parameters.limits.*',
      'max_consumers_per_channel',
      'motd_file',
      'product.name',
      'product.version',
      'memory_monitor_interval',
      'definitions.**',
      'config_entry_decoder.**',
      'log.**',
      'permit_deprecated_features.**',
    ],
  },
];

/** Returns why a key has no effect, or null if RabbitMQ does not know it either. */
export function reasonForIgnoring(key: string): string | null {
  const words = key.split('.');
  for (const group of knownKeys) {
    if (group.patterns.some((pattern) => isMatch(pattern.split('.'), words))) return group.reason;
  }
  return null;
}

function isMatch(pattern: readonly string[], words: readonly string[]): boolean {
  for (const [place, part] of pattern.entries()) {
    if (part === '**') return true;
    const word = words[place];
    if (word === undefined || !(part.endsWith('*') ? word.startsWith(part.slice(0, -1)) : part === word)) return false;
  }
  return words.length === pattern.length;
}
