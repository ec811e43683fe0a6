/** Adds the exchange type `x-random`. */
import type { Plugin } from '../../plugin-api/index.ts';
import { randomType } from './exchange.ts';

export const random = {
  name: 'rabbitmq_random_exchange',
  api: 1,
  description: 'Exchange type x-random',
  start: (host) => host.exchangeType(randomType),
} satisfies Plugin;
