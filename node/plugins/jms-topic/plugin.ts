/** Adds the exchange type `x-jms-topic`. */
import type { Plugin } from '../../plugin-api/index.ts';
import { jmsTopicType } from './exchange.ts';

export const jmsTopic = {
  name: 'rabbitmq_jms_topic_exchange',
  api: 1,
  description: 'Exchange type x-jms-topic',
  start: (host) => host.exchangeType(jmsTopicType),
} satisfies Plugin;
