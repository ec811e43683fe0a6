/** Adds the exchange type `x-local-random`. It is not a plugin in RabbitMQ, so it has no description and is not listed. */
import type { Plugin } from '../../plugin-api/index.ts';
import { localRandomType } from './exchange.ts';

export const localRandom = {
  name: 'local_random_exchange',
  api: 1,
  start: (host) => host.exchangeType(localRandomType),
} satisfies Plugin;
