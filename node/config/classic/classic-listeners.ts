/**
 * Translates the classic names of socket, TLS, proxy, HTTP, MQTT and STOMP settings into keys of rabbitmq.conf.
 */
import { group, list, named, type Rule, type Rules, value, values } from './classic-rules.ts';
import { listenerText, pairOf, scalarText } from './classic-terms.ts';
import { tlsRules } from './classic-tls.ts';
import type { ErlangTerm } from './erlang-terms.ts';

function http(prefix: string, optionsPrefix = prefix): Rules {
  const options = ['compress', 'idle_timeout', 'inactivity_timeout', 'request_timeout', 'max_keepalive'];
  return {
    port: value(`${prefix}.port`),
    ip: value(`${prefix}.ip`, addressText),
    backlog: value(`${optionsPrefix}.backlog`),
    cowboy_opts: group(values(`${optionsPrefix}.`, ...options)),
  };
}

function httpListeners(service: string): Rules {
  const secure = `${service}.ssl`;
  return {
    tcp_config: group(http(`${service}.tcp`)),
    ssl_config: group({ ...http(secure), ...tlsRules(secure), ssl_opts: group(tlsRules(secure)) }),
  };
}

/** Returns the rules for the TCP listeners of a protocol plugin. */
function tcpPorts(prefix: string): Rules {
  const listeners =
    (key: string): Rule =>
    (term, path, output) => {
      if (term.type === 'list' && term.items.length === 0) output.add(key, 'none', term);
      else list(key, listenerText)(term, path, output);
    };
  return {
    proxy_protocol: value(`${prefix}.proxy_protocol`),
    tcp_listeners: listeners(`${prefix}.listeners.tcp`),
    ssl_listeners: listeners(`${prefix}.listeners.ssl`),
    tcp_listen_options: socketOptions(`${prefix}.tcp_listen_options`),
  };
}

function socketOptions(key: string): Rule {
  const options = group(values(`${key}.`, 'backlog', 'nodelay', 'keepalive'));
  return (term, path, output) =>
    options(
      term.type === 'list' ? { ...term, items: term.items.filter((item) => !isAlwaysOn(item)) } : term,
      path,
      output,
    );
}

/** Returns whether a socket option is one that every listener already has. Such an option needs no warning. */
function isAlwaysOn(option: ErlangTerm): boolean {
  const words = option.type === 'tuple' ? option.items : [option];
  return ['binary', 'packet raw', 'reuseaddr true'].includes(words.map(scalarText).join(' '));
}

function webSocketPorts(prefix: string): Rules {
  const port = (start: string): Rules => ({
    ...values(`${start}.`, 'port', 'backlog'),
    ip: value(`${start}.ip`, addressText),
    max_connections: value(`${prefix}.max_connections`),
  });
  return {
    ...values(`${prefix}.`, 'ws_path', 'proxy_protocol', 'max_connections'),
    allow_origins: list(`${prefix}.allow_origins`),
    tcp_config: (term, path, output) => {
      if (term.type === 'list' && term.items.length === 0) output.add(`${prefix}.tcp.listener`, 'none', term);
      else group(port(`${prefix}.tcp`))(term, path, output);
    },
    ssl_config: group({ ...port(`${prefix}.ssl`), ...tlsRules(`${prefix}.ssl`) }),
    cowboy_opts: group(values(`${prefix}.cowboy_opts.`, 'idle_timeout', 'timeout')),
    cowboy_ws_opts: group(values(`${prefix}.ws_opts.`, 'idle_timeout', 'max_frame_size')),
  };
}

/** Returns the text of an address: `"127.0.0.1"`, `{127,0,0,1}`, or a tuple of eight numbers. */
function addressText(term: ErlangTerm): string | null {
  if (term.type !== 'tuple') return scalarText(term);
  const parts = term.items.map((item) => Number(scalarText(item)));
  return parts.length === 4 ? parts.join('.') : parts.map((part) => part.toString(16)).join(':');
}

export function listenerRulesOf(application: string): Rules {
  switch (application) {
    case 'rabbit':
      return {
        ...values('', 'proxy_protocol', 'ssl_handshake_timeout'),
        ...values('', 'ssl_cert_login_from', 'ssl_cert_login_san_type', 'ssl_cert_login_san_index'),
        tcp_listen_options: socketOptions('tcp_listen_options'),
        ssl_listeners: list('listeners.ssl', listenerText),
        ssl_options: group(tlsRules('ssl_options')),
        auth_mechanisms: list('auth_mechanisms'),
      };
    case 'rabbitmq_management':
      return {
        ...httpListeners('management'),
        listener: group({
          ...http('management.listener', 'management.listener.server'),
          ssl: value('management.listener.ssl'),
          ssl_opts: group(tlsRules('management.listener.ssl_opts')),
        }),
        ...values('management.', 'path_prefix', 'disable_basic_auth', 'enable_queue_totals'),
        disable_management_stats: value('management.disable_stats'),
        max_http_body_size: value('management.http.max_body_size'),
        restrictions: named((name) => group(values(`management.restrictions.${name}.`, 'disabled'))),
        cors_allow_origins: list('management.cors.allow_origins'),
        cors_max_age: value('management.cors.max_age', (term) => (term.type === 'number' ? scalarText(term) : null)),
        content_security_policy: value('management.csp.policy'),
        strict_transport_security: value('management.hsts.policy'),
        headers: group(values('management.headers.', 'content_type_options', 'frame_options', 'xss_protection')),
      };
    case 'rabbitmq_prometheus':
      return {
        ...httpListeners('prometheus'),
        ...values('prometheus.', 'path', 'return_per_object_metrics', 'filter_aggregated_queue_metrics_pattern'),
        authentication: group(values('prometheus.authentication.', 'enabled')),
      };
    case 'rabbitmq_mqtt':
      return {
        ...tcpPorts('mqtt'),
        ...values('mqtt.', 'allow_anonymous', 'default_user', 'default_pass', 'ssl_cert_login', 'login_timeout'),
        ...values('mqtt.', 'vhost', 'exchange', 'durable_queue_type', 'retained_message_store', 'sparkplug'),
        ...values('mqtt.', 'subscription_ttl', 'max_session_expiry_interval_seconds', 'prefetch', 'mailbox_soft_limit'),
        ...values('mqtt.', 'max_packet_size_authenticated', 'max_packet_size_unauthenticated', 'topic_alias_maximum'),
      };
    case 'rabbitmq_web_mqtt':
      return webSocketPorts('web_mqtt');
    case 'rabbitmq_stomp':
    case 'rabbit_stomp':
      return {
        ...tcpPorts('stomp'),
        ...values('stomp.', 'default_vhost', 'default_topic_exchange', 'default_nack_requeue', 'ssl_cert_login'),
        ...values('stomp.', 'implicit_connect', 'hide_server_info', 'trailing_lf', 'login_timeout', 'max_frame_size'),
        default_user: group({ login: value('stomp.default_user'), passcode: value('stomp.default_pass') }),
      };
    case 'rabbitmq_web_stomp':
      return { ...webSocketPorts('web_stomp'), ...values('web_stomp.', 'port', 'use_http_auth', 'ws_frame') };
    case 'rabbitmq_trust_store':
      return {
        directory: value('trust_store.directory'),
        // `30`, or `{seconds, 30}`
        refresh_interval: value('trust_store.refresh_interval', (term) => scalarText(pairOf(term)?.value ?? term)),
      };
    default:
      return {};
  }
}
