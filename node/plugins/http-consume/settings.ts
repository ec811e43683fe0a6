/** Declares the settings for consuming over HTTP. RabbitMQ has no equivalent. See docs/protocols/http-consuming.md. */
import type { PluginSettings } from '../../config/plugin-settings.ts';
import { scalar, type ValuesOf } from '../../config/setting.ts';
import { integer } from '../../config/values.ts';

const DAY_MS = 86_400_000;

export const httpConsumeSettings = {
  httpConsumeRequestsMax: scalar({
    key: 'warren.http_consume.max_requests',
    type: integer(0, 500),
    default: 500,
    doc: 'Maximum number of open event streams and long polls of [HTTP consumers](../protocols/http-consuming.md#limits) on a node. 0 disables consuming over HTTP.',
  }),
  httpConsumeUnackedMax: scalar({
    key: 'warren.http_consume.max_unacked',
    type: integer(1, 10_000),
    default: 1000,
    doc: 'Maximum number of unacknowledged messages of one event stream, and of the long polls of one user for one queue on a node.',
  }),
  httpConsumeAckTimeoutMs: scalar({
    key: 'warren.http_consume.ack_timeout',
    type: integer(1, DAY_MS),
    default: 60_000,
    unit: 'milliseconds',
    doc: 'Time after which a message that an HTTP consumer has not acknowledged is requeued. A request can choose another time, up to `consumer_timeout`.',
  }),
  httpConsumeHeartbeatMs: scalar({
    key: 'warren.http_consume.heartbeat',
    type: integer(10, DAY_MS),
    default: 15_000,
    unit: 'milliseconds',
    doc: 'Interval at which an event stream gets a comment, so that proxies keep it open, and at which its permissions are checked again.',
  }),
};

export type HttpConsumeSettings = ValuesOf<typeof httpConsumeSettings>;

export const settings: PluginSettings = {
  title: 'Consuming over HTTP',
  declared: [httpConsumeSettings],
};
