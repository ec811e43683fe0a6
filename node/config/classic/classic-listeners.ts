/** Translates the classic names of the settings of TCP, HTTP and WebSocket listeners into keys of rabbitmq.conf. */
import { group, list, type Rule, type Rules, value, values } from './classic-rules.ts';
import { listenerText, pairOf, scalarText } from './classic-terms.ts';
import { tlsRules } from './classic-tls.ts';
import type { ErlangTerm } from './erlang-terms.ts';

export function http(prefix: string, optionsPrefix = prefix): Rules {
  const options = ['compress', 'idle_timeout', 'inactivity_timeout', 'request_timeout', 'max_keepalive'];
  return {
    port: value(`${prefix}.port`),
    ip: value(`${prefix}.ip`, addressText),
    backlog: value(`${optionsPrefix}.backlog`),
    max_connections: value(`${optionsPrefix}.max_connections`),
    cowboy_opts: group(values(`${optionsPrefix}.`, ...options)),
  };
}

export function httpListeners(service: string): Rules {
  const secure = `${service}.ssl`;
  return {
    tcp_config: group(http(`${service}.tcp`)),
    ssl_config: group({ ...http(secure), ...tlsRules(secure), ssl_opts: group(tlsRules(secure)) }),
  };
}

/** Returns the rules for the TCP listeners of a protocol plugin. */
export function tcpPorts(prefix: string): Rules {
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

export function webSocketPorts(prefix: string): Rules {
  const port = (start: string): Rules => ({
    ...values(`${start}.`, 'port', 'backlog'),
    ip: value(`${start}.ip`, addressText),
    max_connections: value(`${prefix}.max_connections`),
  });
  return {
    ...values(`${prefix}.`, 'ws_path', 'proxy_protocol', 'max_connections'),
    strict_transport_security: value(`${prefix}.hsts.policy`),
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

export function rabbitListenerRules(): Rules {
  return {
    ...values('', 'proxy_protocol', 'ssl_handshake_timeout'),
    ...values('', 'ssl_cert_login_from', 'ssl_cert_login_san_type', 'ssl_cert_login_san_index'),
    tcp_listen_options: socketOptions('tcp_listen_options'),
    ssl_listeners: list('listeners.ssl', listenerText),
    ssl_options: group(tlsRules('ssl_options')),
    auth_mechanisms: list('auth_mechanisms'),
  };
}

export function trustStoreRules(): Rules {
  return {
    directory: value('trust_store.directory'),
    // `30`, or `{seconds, 30}`
    refresh_interval: value('trust_store.refresh_interval', (term) => scalarText(pairOf(term)?.value ?? term)),
  };
}
