/**
 * The exchange type `x-random`: sends each message to one binding, chosen with equal probability. Keys are ignored.
 *
 * Source: the behaviour of RabbitMQ's plugin rabbitmq_random_exchange.
 */
import type { Binding, ExchangeType } from '../../plugin-api/exchange.ts';

export const randomType: ExchangeType = {
  name: 'x-random',
  createTable() {
    const bindings: Binding[] = [];
    return {
      add: (binding) => void bindings.push(binding),
      remove: (binding) => void bindings.splice(bindings.indexOf(binding), 1),
      match: (_routingKey, route) => route.takeRandom(bindings),
    };
  },
};
