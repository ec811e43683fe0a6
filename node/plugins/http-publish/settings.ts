/** Declares the settings of HTTP publishing. RabbitMQ has no such listener, so the keys begin with `warren`. */
import type { PluginSettings } from '../../config/plugin-settings.ts';
import { scalar, type ValuesOf } from '../../config/setting.ts';
import { timeLimit } from '../../config/settings/ports.ts';
import { tlsOptions } from '../../config/settings/tls.ts';
import { boolean, byteSize, filledText, integer, orInfinity, port } from '../../config/values.ts';

export const HTTP_PUBLISH = 'warren.http_publish';

export const httpPublishSettings = {
  plainPort: scalar({
    key: `${HTTP_PUBLISH}.port`,
    type: port,
    default: null,
    defaultText: 'not set',
    doc: 'Port for [HTTP publishing](../protocols/http-publishing.md), usually 15680. It is opened only if it is set.',
  }),
  tlsPort: scalar({
    key: `${HTTP_PUBLISH}.ssl.port`,
    type: port,
    default: null,
    defaultText: 'not set',
    doc: 'Port for HTTP publishing with [TLS](../operating/tls.md), usually 15681.',
  }),
  host: scalar({
    key: `${HTTP_PUBLISH}.ip`,
    type: filledText,
    default: null,
    defaultText: 'all interfaces',
    doc: 'Address on which both ports are opened.',
  }),
  tls: tlsOptions(`${HTTP_PUBLISH}.ssl`, `of \`${HTTP_PUBLISH}.ssl.port\``),
  hasProxyProtocol: scalar({
    key: `${HTTP_PUBLISH}.proxy_protocol`,
    type: boolean,
    default: false,
    doc: 'Every connection must begin with a header of the [PROXY protocol](../operating/proxies.md).',
  }),
  backlog: scalar({
    key: `${HTTP_PUBLISH}.backlog`,
    type: integer(1, 2 ** 31 - 1),
    default: 1024,
    doc: 'Maximum number of connections that the operating system queues until the node accepts them.',
  }),
  connectionsMax: scalar({
    key: `${HTTP_PUBLISH}.max_connections`,
    type: orInfinity(integer(1, 10_000_000)),
    default: Infinity,
    defaultText: 'infinity',
    doc: 'Maximum number of logged-in connections on both ports together. Further ones get status 429.',
  }),
  requestBytesMax: scalar({
    key: `${HTTP_PUBLISH}.max_request_size`,
    type: byteSize,
    default: 16 * 1024 * 1024,
    defaultText: '16MiB',
    doc: 'Largest body of a request. A larger one gets status 413. `max_message_size` also applies.',
  }),
  requestMs: scalar({
    key: `${HTTP_PUBLISH}.request_timeout`,
    type: timeLimit,
    default: 30_000,
    unit: 'milliseconds',
    doc: 'Time limit for receiving the body of a request (status 408), and again for the confirm (status 503).',
  }),
  idleMs: scalar({
    key: `${HTTP_PUBLISH}.idle_timeout`,
    type: timeLimit,
    default: 75_000,
    unit: 'milliseconds',
    doc: 'A connection is closed if the headers of its next request do not arrive within this time.',
  }),
};

export type HttpPublishSettings = ValuesOf<typeof httpPublishSettings>;

export const settings: PluginSettings = {
  title: 'HTTP publishing',
  declared: [httpPublishSettings],
};
