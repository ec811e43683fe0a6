/**
 * Keys of rabbitmq.conf that RabbitMQ 3.13 and its plugins know but that have no effect here. Each has a
 * reason, which is printed as a warning. `*` stands for one word, a trailing `**` for any number of words,
 * including none.
 *
 * Source: the schema files of RabbitMQ.
 */

export interface KnownKeys {
  readonly reason: string;
  readonly patterns: readonly string[];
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
    ],
  },
  {
    reason: "it configures RabbitMQ's own storage and clustering, which Warren does not use",
    patterns: [
      'mnesia_table_loading_retry_limit',
      'mnesia_table_loading_retry_timeout',
      'message_store_shutdown_timeout',
      'msg_store_file_size_limit',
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
      'ssl_options.honor_ecc_order',
      'ssl_options.secure_renegotiate',
      'ssl_options.bypass_pem_cache',
      'ssl_options.log_alert',
      'ssl_options.log_level',
      'ssl_allow_poodle_attack',
      'web_mqtt.ssl.honor_ecc_order',
      'web_mqtt.ssl.secure_renegotiate',
    ],
  },
  {
    reason: 'it only says that no other ssl_options are set',
    patterns: ['ssl_options'],
  },
  {
    reason: 'certificates and keys are read from files: set certfile, keyfile and cacertfile',
    patterns: [
      'ssl_options.cert',
      'ssl_options.key.*',
      'ssl_options.cacerts.*',
      'ssl_options.dh',
      'ssl_options.psk_identity',
    ],
  },
  {
    reason: 'trusted certificates are read from trust_store.directory only',
    patterns: ['trust_store.**'],
  },
  {
    reason: 'the names of the other pods are derived from the name of this one, without the Kubernetes API',
    patterns: ['cluster_formation.k8s.**'],
  },
  {
    reason: 'the side with the majority of the disc nodes continues, not the nodes in a list',
    patterns: ['cluster_partition_handling.pause_if_all_down.**'],
  },
  {
    reason: 'nodes that start at the same time agree on which one creates the cluster',
    patterns: ['cluster_formation.randomized_startup_delay_range.**', 'cluster_formation.lock_*'],
  },
  {
    reason: 'this part of clustering is not built yet',
    patterns: [
      'cluster_formation.etcd.**',
      'cluster_formation.consul.**',
      'cluster_formation.aws.**',
      'cluster_formation.node_cleanup.**',
      'cluster_formation.node_type',
      'cluster_tags.**',
      'aws.**',
    ],
  },
  {
    reason: 'a WebSocket port takes one request per connection, with up to 16 KiB of headers',
    patterns: ['web_mqtt.cowboy_opts.*'],
  },
  {
    reason: 'WebSocket messages are not compressed',
    patterns: ['web_mqtt.ws_opts.compress'],
  },
  {
    reason: 'MQTT has no such setting here; docs/configuration.md lists those that it has',
    patterns: ['mqtt.**', 'web_mqtt.**'],
  },
  {
    reason: 'this protocol is not built yet',
    patterns: ['stomp.**', 'web_stomp.**', 'amqp1_0.**', 'stream.**'],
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
    reason: 'the backend has no such setting here; docs/configuration.md lists those that it has',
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
      'default_queue_type',
      'default_users.**',
      'default_policies.**',
      'default_limits.**',
      'max_consumers_per_channel',
      'motd_file',
      'product.name',
      'product.version',
      'total_memory_available_override_value',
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
    if (word === undefined || (part !== '*' && part !== word)) return false;
  }
  return words.length === pattern.length;
}
