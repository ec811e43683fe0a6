/** Adds the exchange type `x-delayed-message`, and the operations on its waiting messages. */
import type { Plugin } from '../../plugin-api/index.ts';
import { delayedType } from './exchange.ts';
import { addOperations } from './operations.ts';

export const delayed = {
  name: 'rabbitmq_delayed_message_exchange',
  api: 1,
  description: 'Exchange type x-delayed-message',
  start(host) {
    host.exchangeType(delayedType);
    addOperations(host);
  },
} satisfies Plugin;
