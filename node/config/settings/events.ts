/**
 * Declares the settings of events, the log exchange, trace files and message interceptors. The names are RabbitMQ's.
 */

import { scalar } from '../setting.ts';
import { boolean, byteSize, filledText, oneOf } from '../values.ts';
import { type LogLevel, severity } from './log.ts';

const interceptor = { default: null, defaultText: 'off' } as const;

export const eventSettings = {
  eventVhost: scalar({
    key: 'event_exchange.vhost',
    type: filledText,
    default: null,
    defaultText: 'the value of default_vhost',
    doc: 'Virtual host of the [event exchange](../operating/events-and-tracing.md) `amq.rabbitmq.event`.',
  }),
  eventProtocol: scalar({
    key: 'event_exchange.protocol',
    type: oneOf('amqp_0_9_1'),
    default: 'amqp_0_9_1',
    doc: 'Format of the events: headers of AMQP 0-9-1.',
  }),
  hasLogExchange: scalar({
    key: 'log.exchange',
    type: boolean,
    default: false,
    doc: 'Publishes the log to the [exchange](../operating/events-and-tracing.md#log-exchange) `amq.rabbitmq.log` in the default virtual host.',
  }),
  logExchangeLevel: scalar<LogLevel, LogLevel>({
    key: 'log.exchange.level',
    type: severity,
    default: 'info',
    doc: 'Lowest severity that is published to the log exchange.',
  }),
  traceDirectory: scalar({
    key: 'tracing.dir',
    type: filledText,
    default: null,
    defaultText: 'traces in the data directory',
    doc: 'Directory for [trace files](../operating/events-and-tracing.md#trace-files). Administrators can read and delete every `.log` file in it.',
  }),
  traceBytesMax: scalar({
    key: 'warren.tracing.max_size',
    type: byteSize,
    default: 256 * 1024 * 1024,
    unit: 'bytes',
    doc: 'Maximum size of all trace files of a node together. At this size, traces omit messages until a file is deleted.',
  }),
  stampsTime: scalar({
    ...interceptor,
    key: 'message_interceptors.incoming.set_header_timestamp.overwrite',
    type: boolean,
    doc: 'Adds the header `timestamp_in_ms` and the property `timestamp` with the current time to each message that a client publishes. `true` replaces values of the client, `false` keeps them.',
  }),
  stampsNode: scalar({
    ...interceptor,
    key: 'message_interceptors.incoming.set_header_routing_node.overwrite',
    type: boolean,
    doc: 'Adds the header `x-routed-by` with the name of the node to each message that a client publishes. `true` replaces a value of the client, `false` keeps it.',
  }),
};
