/** Declares the settings of the event exchange and the log exchange. The names are RabbitMQ's. */
import { values } from '../../config/classic/classic-rules.ts';
import type { PluginSettings } from '../../config/plugin-settings.ts';
import { scalar } from '../../config/setting.ts';
import { type LogLevel, severity } from '../../config/settings/log.ts';
import { EMPTY } from '../../config/unusable-values.ts';
import { boolean, filledText, oneOf } from '../../config/values.ts';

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
};

export const settings: PluginSettings = {
  title: 'Events',
  declared: [eventSettings],
  classic: { rabbitmq_event_exchange: { optionalRules: values('event_exchange.', 'vhost', 'protocol') } },
  ignored: [{ reason: 'the event exchange has no such setting here', patterns: ['event_exchange.**'] }],
  tolerated: [
    [/^event_exchange\.vhost$/, EMPTY],
    [/^event_exchange\.protocol$/, /^amqp_1_0$/],
  ],
  rabbitmqKeys: `
event_exchange.: vhost
`,
};
