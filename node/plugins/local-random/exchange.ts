/**
 * The exchange type `x-local-random`: sends each message to one of the bound queues that the publisher's node leads,
 * chosen with equal probability. If there is none, the message is unroutable.
 *
 * Source: the behaviour and the error texts of RabbitMQ 4.
 */
import type { Binding, ExchangeType } from '../../plugin-api/exchange.ts';

export const localRandomType: ExchangeType = {
  name: 'x-local-random',

  checkBinding({ routingKey, destinationType }) {
    if (routingKey !== '') return `Non empty binding '${routingKey}' key not permitted`;
    if (destinationType === 'exchange') return 'Destination not found';
    if (destinationType === 'classic') return null;
    return `Queue type rabbit_${destinationType}_queue not valid for this exchange type`;
  },

  createTable() {
    const bindings: Binding[] = [];
    /** Overwritten for each message, so that routing allocates nothing. */
    const local: Binding[] = [];
    return {
      add: (binding) => void bindings.push(binding),
      remove: (binding) => void bindings.splice(bindings.indexOf(binding), 1),
      match(_routingKey, route) {
        let count = 0;
        for (const binding of bindings) if (route.isLocal(binding)) local[count++] = binding;
        if (local.length > count) local.length = count;
        route.takeRandom(local);
      },
    };
  },
};
