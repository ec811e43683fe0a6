/**
 * The names of all keys in rabbitmq.conf of RabbitMQ 3.13.7 and its plugins. Each one is either a setting of Warren or
 * has a reason in `node/config/known-keys.ts`. A running node does not load this list.
 */

/** Each line has a prefix, a colon, and the words that complete it. `*` stands for any word. */
const KEYS = `
: background_gc_enabled background_gc_target_interval channel_max channel_max_per_node cluster_keepalive_interval
: cluster_name cluster_partition_handling cluster_queue_limit collect_statistics collect_statistics_interval
: connection_max consumer_max_per_channel consumer_timeout default_pass default_queue_type default_user default_vhost
: default_worker_pool_size delegate_count frame_max handshake_timeout heartbeat hipe_compile initial_frame_max
: load_definitions loopback_users max_message_size memory_monitor_interval message_store_shutdown_timeout
: mirroring_sync_batch_size mirroring_sync_max_throughput mnesia_table_loading_retry_limit
: mnesia_table_loading_retry_timeout motd_file net_ticktime password_hashing_module proxy_protocol
: queue_index_embed_msgs_below queue_leader_locator queue_master_locator ranch_connection_max reverse_dns_lookups
: ssl_allow_poodle_attack ssl_cert_login_from ssl_cert_login_san_index ssl_cert_login_san_type ssl_handshake_timeout
: ssl_options tcp_listen_options total_memory_available_override_value vhost_max vhost_restart_strategy
: vm_memory_calculation_strategy vm_memory_high_watermark_paging_ratio
amqp1_0.: convert_amqp091_headers_to_app_props convert_app_props_to_amqp091_headers default_user default_vhost
amqp1_0.: protocol_strict_mode
auth_backends.: *
auth_backends.*.: authn authz
auth_cache.: cache_module cache_refusals cache_ttl cached_backend
auth_cache.cached_backend.: authn authz
auth_http.: connection_timeout http_method request_timeout resource_path ssl_options topic_path user_path vhost_path
auth_http.ssl_options.: cacertfile cert certfile client_renegotiation crl_check depth dh dhfile fail_if_no_peer_cert
auth_http.ssl_options.: honor_cipher_order honor_ecc_order hostname_verification keyfile log_alert password
auth_http.ssl_options.: psk_identity reuse_sessions secure_renegotiate sni verify
auth_http.ssl_options.cacerts.: *
auth_http.ssl_options.key.: DSAPrivateKey PrivateKeyInfo RSAPrivateKey
auth_http.ssl_options.versions.: *
auth_ldap.: connection_pool_size dn_lookup_attribute dn_lookup_base dn_lookup_bind group_lookup_base idle_timeout log
auth_ldap.: other_bind port servers ssl_options timeout use_ssl use_starttls user_bind_pattern user_dn_pattern
auth_ldap.dn_lookup_bind.: password user_dn
auth_ldap.other_bind.: password user_dn
auth_ldap.servers.: *
auth_ldap.ssl_options.: cacertfile cert certfile client_renegotiation crl_check depth dh dhfile fail_if_no_peer_cert
auth_ldap.ssl_options.: honor_cipher_order honor_ecc_order hostname_verification keyfile log_alert password
auth_ldap.ssl_options.: psk_identity reuse_sessions secure_renegotiate sni verify
auth_ldap.ssl_options.cacerts.: *
auth_ldap.ssl_options.key.: DSAPrivateKey PrivateKeyInfo RSAPrivateKey
auth_ldap.ssl_options.versions.: *
auth_mechanisms.: *
auth_oauth2.: additional_scopes_key authorization_endpoint default_key default_oauth_provider end_session_endpoint
auth_oauth2.: issuer jwks_url resource_server_id resource_server_type scope_prefix token_endpoint verify_aud
auth_oauth2.algorithms.: *
auth_oauth2.https.: cacertfile crl_check depth fail_if_no_peer_cert hostname_verification peer_verification verify
auth_oauth2.oauth_providers.*.: authorization_endpoint end_session_endpoint issuer jwks_uri token_endpoint
auth_oauth2.oauth_providers.*.https.: cacertfile crl_check depth hostname_verification verify
auth_oauth2.preferred_username_claims.: *
auth_oauth2.resource_servers.*.: additional_scopes_key id oauth_provider_id resource_server_type scope_prefix
auth_oauth2.signing_keys.: *
aws.: prefer_imdsv2
classic_queue.: default_version
cluster_formation.: discovery_retry_interval discovery_retry_limit internal_lock_retries lock_retry_limit
cluster_formation.: lock_retry_timeout node_type peer_discovery_backend target_cluster_size_hint
cluster_formation.aws.: access_key_id hostname_path instance_tags region secret_key use_autoscaling_group
cluster_formation.aws.: use_private_ip
cluster_formation.aws.instance_tags.: *
cluster_formation.classic_config.nodes.: *
cluster_formation.consul.: acl_token cluster_name deregister_after domain_suffix host include_nodes_with_warnings
cluster_formation.consul.: lock_prefix lock_timeout lock_wait_time port scheme ssl_options svc svc_addr svc_addr_auto
cluster_formation.consul.: svc_addr_nic svc_addr_use_nodename svc_id svc_meta svc_port svc_tags svc_ttl use_longname
cluster_formation.consul.ssl_options.: cacertfile cert certfile crl_check depth dh dhfile fail_if_no_peer_cert keyfile
cluster_formation.consul.ssl_options.: log_alert password psk_identity reuse_sessions secure_renegotiate verify
cluster_formation.consul.ssl_options.cacerts.: *
cluster_formation.consul.ssl_options.ciphers.: *
cluster_formation.consul.ssl_options.key.: DSAPrivateKey PrivateKeyInfo RSAPrivateKey
cluster_formation.consul.ssl_options.versions.: *
cluster_formation.consul.svc_meta.: *
cluster_formation.consul.svc_tags.: *
cluster_formation.dns.: hostname
cluster_formation.etcd.: cluster_name endpoints host key_prefix lock_timeout lock_wait_time node_ttl password port
cluster_formation.etcd.: scheme ssl_options username
cluster_formation.etcd.endpoints.: *
cluster_formation.etcd.ssl_options.: cacertfile cert certfile crl_check depth dh dhfile fail_if_no_peer_cert keyfile
cluster_formation.etcd.ssl_options.: log_alert password psk_identity reuse_sessions secure_renegotiate verify
cluster_formation.etcd.ssl_options.cacerts.: *
cluster_formation.etcd.ssl_options.ciphers.: *
cluster_formation.etcd.ssl_options.key.: DSAPrivateKey PrivateKeyInfo RSAPrivateKey
cluster_formation.etcd.ssl_options.versions.: *
cluster_formation.k8s.: address_type cert_path host hostname_suffix namespace_path port scheme service_name token_path
cluster_formation.k8s.tls.: cacertfile certfile fail_if_no_peer_cert keyfile verify
cluster_formation.node_cleanup.: interval only_log_warning
cluster_formation.proxy.: http_proxy https_proxy
cluster_formation.proxy.proxy_exclusions.: *
cluster_formation.randomized_startup_delay_range.: max min
cluster_partition_handling.pause_if_all_down.: recover
cluster_partition_handling.pause_if_all_down.nodes.: *
credential_validator.: min_length regexp validation_backend
default_limits.vhosts.*.: max_connections max_queues pattern
default_permissions.: configure read write
default_policies.operator.*.: delivery_limit expires max_in_memory_bytes max_in_memory_length max_length
default_policies.operator.*.: max_length_bytes message_ttl queue_pattern vhost_pattern
default_policies.operator.*.classic_queues.: ha_mode ha_params ha_sync_mode queue_version
default_user_tags.: *
default_users.*.: configure password read tags vhost_pattern write
definitions.: import_backend skip_if_unchanged
definitions.hashing.: algorithm
definitions.https.: url
definitions.local.: path
definitions.tls.: cacertfile cert certfile crl_check depth dh fail_if_no_peer_cert keyfile log_alert log_level
definitions.tls.: password reuse_session reuse_sessions secure_renegotiate verify
definitions.tls.cacerts.: *
definitions.tls.ciphers.: *
definitions.tls.versions.: *
deprecated_features.permit.: *
disk_free_limit.: absolute relative
distribution.listener.: interface
distribution.listener.port_range.: max min
erlang.: K
event_exchange.: vhost
listeners.: ssl tcp
listeners.ssl.: *
listeners.tcp.: *
log.: console dir exchange file journald syslog
log.channel.: file level
log.channel.rotation.: compress count date size
log.connection.: file level
log.connection.rotation.: compress count date size
log.console.: formatter level stdio use_colors
log.console.color_esc_seqs.: alert critical debug emergency error info notice warning
log.console.formatter.: level_format single_line time_format
log.console.formatter.json.: field_map verbosity_map
log.console.formatter.plaintext.: format
log.default.: level
log.default.rotation.: compress count date size
log.exchange.: formatter level
log.exchange.formatter.: level_format single_line time_format
log.exchange.formatter.json.: field_map verbosity_map
log.exchange.formatter.plaintext.: format
log.federation.: file level
log.federation.rotation.: compress count date size
log.file.: formatter level
log.file.formatter.: level_format single_line time_format
log.file.formatter.json.: field_map verbosity_map
log.file.formatter.plaintext.: format
log.file.rotation.: compress count date size
log.journald.: fields level
log.mirroring.: file level
log.mirroring.rotation.: compress count date size
log.queue.: file level
log.queue.rotation.: compress count date size
log.ra.: file level
log.ra.rotation.: compress count date size
log.syslog.: facility formatter host identity ip level multiline_mode port protocol transport
log.syslog.formatter.: level_format single_line time_format
log.syslog.formatter.json.: field_map verbosity_map
log.syslog.formatter.plaintext.: format
log.syslog.ssl_options.: cacertfile cert certfile client_renegotiation crl_check depth dh dhfile fail_if_no_peer_cert
log.syslog.ssl_options.: honor_cipher_order honor_ecc_order keyfile log_alert password psk_identity reuse_sessions
log.syslog.ssl_options.: secure_renegotiate verify
log.syslog.ssl_options.cacerts.: *
log.syslog.ssl_options.key.: DSAPrivateKey PrivateKeyInfo RSAPrivateKey
log.syslog.ssl_options.versions.: *
log.upgrade.: file level
log.upgrade.rotation.: compress count date size
loopback_users.: *
management.: db_cache_multiplier disable_basic_auth disable_stats enable_queue_totals http_log_dir load_definitions
management.: login_session_timeout oauth_client_id oauth_client_secret oauth_disable_basic_auth oauth_enabled
management.: oauth_initiated_logon_type oauth_metadata_url oauth_provider_url oauth_response_type oauth_scopes
management.: path_prefix rates_mode
management.cors.: allow_origins max_age
management.cors.allow_origins.: *
management.csp.: policy
management.headers.: content_type_options frame_options xss_protection
management.hsts.: policy
management.http.: max_body_size
management.listener.: ip port ssl ssl_opts
management.listener.server.: compress idle_timeout inactivity_timeout max_keepalive request_timeout shutdown_timeout
management.listener.ssl_opts.: cacertfile cert certfile client_renegotiation crl_check depth dh dhfile
management.listener.ssl_opts.: fail_if_no_peer_cert honor_cipher_order honor_ecc_order keyfile log_alert password
management.listener.ssl_opts.: psk_identity reuse_sessions secure_renegotiate verify
management.listener.ssl_opts.cacerts.: *
management.listener.ssl_opts.key.: DSAPrivateKey PrivateKeyInfo RSAPrivateKey
management.listener.ssl_opts.versions.: *
management.oauth_resource_servers.*.: disabled id label oauth_client_id oauth_client_secret oauth_initiated_logon_type
management.oauth_resource_servers.*.: oauth_metadata_url oauth_provider_url oauth_response_type oauth_scopes
management.restrictions.operator_policy_changes.: disabled
management.restrictions.quorum_queue_replica_operations.: disabled
management.sample_retention_policies.*.: *
management.ssl.: backlog cacertfile certfile client_renegotiation compress depth fail_if_no_peer_cert
management.ssl.: honor_cipher_order honor_ecc_order idle_timeout inactivity_timeout ip keyfile max_keepalive password
management.ssl.: port request_timeout reuse_sessions secure_renegotiate shutdown_timeout verify
management.ssl.ciphers.: *
management.ssl.versions.: *
management.tcp.: compress idle_timeout inactivity_timeout ip max_keepalive port request_timeout shutdown_timeout
management_agent.: disable_metrics_collector filter_aggregated_queue_metrics_pattern
message_interceptors.incoming.set_header_routing_node.: overwrite
message_interceptors.incoming.set_header_timestamp.: overwrite
metadata_store.khepri.: default_timeout
mqtt.: allow_anonymous default_pass default_user durable_queue_type exchange login_timeout mailbox_soft_limit
mqtt.: max_packet_size_authenticated max_packet_size_unauthenticated max_session_expiry_interval_seconds prefetch
mqtt.: proxy_protocol retained_message_store retained_message_store_dets_sync_interval sparkplug ssl_cert_login
mqtt.: subscription_ttl tcp_listen_options topic_alias_maximum vhost
mqtt.listeners.: ssl tcp
mqtt.listeners.ssl.: *
mqtt.listeners.tcp.: *
mqtt.num_acceptors.: ssl tcp
mqtt.tcp_listen_options.: backlog buffer delay_send dontroute exit_on_close fd high_msgq_watermark high_watermark
mqtt.tcp_listen_options.: keepalive low_msgq_watermark low_watermark nodelay port priority recbuf send_timeout
mqtt.tcp_listen_options.: send_timeout_close sndbuf tos
mqtt.tcp_listen_options.linger.: on timeout
num_acceptors.: ssl tcp
product.: name version
prometheus.: filter_aggregated_queue_metrics_pattern path return_per_object_metrics
prometheus.authentication.: enabled
prometheus.ssl.: backlog cacertfile certfile client_renegotiation compress depth fail_if_no_peer_cert
prometheus.ssl.: honor_cipher_order honor_ecc_order idle_timeout inactivity_timeout ip keyfile max_keepalive password
prometheus.ssl.: port request_timeout reuse_sessions secure_renegotiate shutdown_timeout verify
prometheus.ssl.ciphers.: *
prometheus.ssl.versions.: *
prometheus.tcp.: compress idle_timeout inactivity_timeout ip listener max_keepalive port request_timeout
prometheus.tcp.: shutdown_timeout
quorum_queue.: compute_checksums
quorum_queue.continuous_membership_reconciliation.: auto_remove enabled interval target_group_size trigger_interval
quorum_queue.property_equivalence.: relaxed_checks_on_redeclaration
raft.: data_dir segment_max_entries snapshot_chunk_size wal_hibernate_after wal_max_batch_size wal_max_entries
raft.: wal_max_size_bytes
raft.adaptive_failure_detector.: poll_interval
runtime_parameters.limits.: *
socket_writer.: gc_threshold
ssl_options.: bypass_pem_cache cacertfile cert certfile client_renegotiation crl_check depth dh dhfile
ssl_options.: fail_if_no_peer_cert honor_cipher_order honor_ecc_order keyfile log_alert log_level password
ssl_options.: psk_identity reuse_sessions secure_renegotiate verify
ssl_options.cacerts.: *
ssl_options.ciphers.: *
ssl_options.key.: DSAPrivateKey PrivateKeyInfo RSAPrivateKey
ssl_options.versions.: *
stomp.: default_nack_requeue default_pass default_topic_exchange default_user default_vhost hide_server_info
stomp.: implicit_connect login_timeout max_frame_size proxy_protocol ssl_cert_login tcp_listen_options
stomp.listeners.: ssl tcp
stomp.listeners.ssl.: *
stomp.listeners.tcp.: *
stomp.num_acceptors.: ssl tcp
stomp.tcp_listen_options.: backlog buffer delay_send dontroute exit_on_close fd high_msgq_watermark high_watermark
stomp.tcp_listen_options.: keepalive low_msgq_watermark low_watermark nodelay port priority recbuf send_timeout
stomp.tcp_listen_options.: send_timeout_close sndbuf tos
stomp.tcp_listen_options.linger.: on timeout
stream.: advertised_host advertised_port advertised_tls_host advertised_tls_port credits_required_for_unblocking
stream.: frame_max heartbeat initial_credits ssl_cert_login tcp_listen_options
stream.listeners.: ssl tcp
stream.listeners.ssl.: *
stream.listeners.tcp.: *
stream.num_acceptors.: ssl tcp
stream.replication.port_range.: max min
stream.tcp_listen_options.: backlog buffer delay_send dontroute exit_on_close fd high_msgq_watermark high_watermark
stream.tcp_listen_options.: keepalive low_msgq_watermark low_watermark nodelay port priority recbuf send_timeout
stream.tcp_listen_options.: send_timeout_close sndbuf tos
stream.tcp_listen_options.linger.: on timeout
sysmon_handler.thresholds.: busy_ports busy_processes
sysmon_handler.triggers.: distribution_port port
sysmon_handler.triggers.process.: garbage_collection heap_size long_scheduled_execution
tcp_listen_options.: backlog buffer delay_send dontroute exit_on_close fd high_msgq_watermark high_watermark keepalive
tcp_listen_options.: low_msgq_watermark low_watermark nodelay port priority recbuf send_timeout send_timeout_close
tcp_listen_options.: sndbuf tos
tcp_listen_options.linger.: on timeout
tracing.: dir password username
trust_store.: directory refresh_interval ssl_options url
trust_store.providers.: *
trust_store.ssl_options.: cacertfile cert certfile client_renegotiation crl_check depth dh dhfile fail_if_no_peer_cert
trust_store.ssl_options.: honor_cipher_order keyfile log_alert password psk_identity reuse_sessions secure_renegotiate
trust_store.ssl_options.: verify
trust_store.ssl_options.cacerts.: *
trust_store.ssl_options.key.: DSAPrivateKey PrivateKeyInfo RSAPrivateKey
trust_store.ssl_options.versions.: *
vm_memory_high_watermark.: absolute relative
web_mqtt.: max_connections proxy_protocol use_file_handle_cache ws_path
web_mqtt.cowboy_opts.: idle_timeout max_empty_lines max_header_name_length max_header_value_length max_headers
web_mqtt.cowboy_opts.: max_keepalive max_request_line_length timeout
web_mqtt.num_acceptors.: ssl tcp
web_mqtt.ssl.: backlog cacertfile certfile client_renegotiation crl_check depth honor_cipher_order honor_ecc_order ip
web_mqtt.ssl.: keyfile listener password port reuse_sessions secure_renegotiate
web_mqtt.ssl.ciphers.: *
web_mqtt.ssl.versions.: *
web_mqtt.tcp.: backlog ip listener port
web_mqtt.ws_opts.: compress idle_timeout max_frame_size
web_stomp.: max_connections port proxy_protocol use_file_handle_cache use_http_auth ws_frame ws_path
web_stomp.cowboy_opts.: idle_timeout max_empty_lines max_header_name_length max_header_value_length max_headers
web_stomp.cowboy_opts.: max_keepalive max_request_line_length timeout
web_stomp.num_acceptors.: ssl tcp
web_stomp.ssl.: backlog cacertfile certfile client_renegotiation crl_check depth honor_cipher_order honor_ecc_order ip
web_stomp.ssl.: keyfile listener password port reuse_sessions secure_renegotiate
web_stomp.ssl.ciphers.: *
web_stomp.ssl.versions.: *
web_stomp.tcp.: backlog ip listener port
web_stomp.ws_opts.: compress idle_timeout max_frame_size
`;

export function rabbitmqKeys(): readonly string[] {
  return KEYS.trim()
    .split('\n')
    .flatMap((line) => {
      const [prefix = '', words = ''] = line.split(': ');
      return words.split(' ').map((word) => prefix + word);
    });
}
