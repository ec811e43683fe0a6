/**
 * Declares the settings that the HTTP listeners of the management API and of Prometheus have in common: options of
 * connections, and ports with TLS. The names are those of RabbitMQ 3.13, except for `proxy_protocol`.
 *
 * The keys are explained in docs/reference/http-listeners.md.
 */
import { problemOf, type Setting, scalar } from '../setting.ts';
import { boolean, filledText, integer, port, type ValueType } from '../values.ts';
import { tlsOptions } from './tls.ts';

/** Options of one HTTP listener. For times and `requestsMax`, 0 means no limit. */
export interface HttpOptions {
  /** Time from a response until the headers of the next request are complete. */
  readonly idleMs: number;
  /** Time for the body of a request. */
  readonly requestMs: number;
  /** Time for which a client may read nothing of its response. */
  readonly inactivityMs: number;
  /** Requests per connection. */
  readonly requestsMax: number;
  readonly isCompressed: boolean;
  readonly backlog: number;
  readonly hasProxyProtocol: boolean;
}

export const defaultHttpOptions: HttpOptions = {
  idleMs: 60_000,
  requestMs: 60_000,
  inactivityMs: 60_000,
  requestsMax: 0,
  isCompressed: true,
  backlog: 1024,
  hasProxyProtocol: false,
};

const finiteLimit = integer(0, 2 ** 31 - 1);
const limit: ValueType<number> = {
  expected: `${finiteLimit.expected}, or infinity`,
  parse: (text) => (text === 'infinity' ? 0 : finiteLimit.parse(text)),
};

type HttpKey = {
  [F in keyof HttpOptions]: readonly [name: string, field: F, type: ValueType<HttpOptions[F]>];
}[keyof HttpOptions];

const keys: readonly HttpKey[] = [
  ['idle_timeout', 'idleMs', limit],
  ['request_timeout', 'requestMs', limit],
  ['inactivity_timeout', 'inactivityMs', limit],
  ['max_keepalive', 'requestsMax', limit],
  ['compress', 'isCompressed', boolean],
  ['backlog', 'backlog', finiteLimit],
  ['proxy_protocol', 'hasProxyProtocol', boolean],
];

/** @param olderPrefix another prefix for the same keys */
function httpOptions(prefix: string, olderPrefix = prefix): Setting<HttpOptions> {
  const byKey = new Map([prefix, olderPrefix].flatMap((start) => keys.map((key) => [`${start}.${key[0]}`, key])));
  const reference = 'see [HTTP listeners](http-listeners.md#connections)';
  return {
    key: `${prefix}.OPTION`,
    default: defaultHttpOptions,
    defaultText: reference,
    expected: reference,
    doc: `Options of the connections to \`${prefix}.port\`: ${keys.map(([name]) => `\`${name}\``).join(', ')}.`,
    unit: null,
    environment: null,
    flag: null,
    isSecret: false,
    aliases: [...byKey.keys()],
    matches: (key) => byKey.has(key),
    resolve: (entries, problems) => {
      let options = defaultHttpOptions;
      for (const entry of entries) {
        const [, field, type] = byKey.get(entry.key)!;
        const value = type.parse(entry.text);
        if (value === null) problems.push(problemOf(entry, type.expected));
        else options = { ...options, [field]: value };
      }
      return options;
    },
  };
}

function tlsInterface(prefix: string): Setting<string | null> {
  return scalar({
    key: `${prefix}.ip`,
    type: filledText,
    default: null,
    defaultText: 'all interfaces',
    doc: `Address on which \`${prefix}.port\` is opened.`,
  });
}

export const managementListenerSettings = {
  managementHttp: httpOptions('management.tcp', 'management.listener.server'),
  managementTlsPort: scalar({
    key: 'management.ssl.port',
    type: port,
    default: null,
    defaultText: '15671 if `management.ssl.certfile` is set',
    doc: 'Port of the management API with [TLS](../operating/tls.md#https). With TLS, the other port is opened only if `management.tcp.port` or `management.tcp.ip` is set.',
  }),
  managementTlsInterface: tlsInterface('management.ssl'),
  managementTls: tlsOptions('management.ssl', 'of the management API', 'management.listener.ssl_opts'),
  managementHttps: httpOptions('management.ssl', 'management.listener.server'),
  isManagementListenerTls: scalar({
    key: 'management.listener.ssl',
    type: boolean,
    default: null,
    defaultText: 'false',
    doc: 'Older form of `management.ssl.*`: the port in `management.listener.port` uses TLS, with the settings in `management.listener.ssl_opts.*`.',
  }),
};

export const prometheusListenerSettings = {
  prometheusHttp: httpOptions('prometheus.tcp'),
  prometheusTlsPort: scalar({
    key: 'prometheus.ssl.port',
    type: port,
    default: null,
    defaultText: '15691 if `prometheus.ssl.certfile` is set',
    doc: 'Port of the Prometheus endpoints with [TLS](../operating/tls.md#https).',
  }),
  prometheusTlsInterface: tlsInterface('prometheus.ssl'),
  prometheusTls: tlsOptions('prometheus.ssl', 'of the Prometheus endpoints'),
  prometheusHttps: httpOptions('prometheus.ssl'),
};
