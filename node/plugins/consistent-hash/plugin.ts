/** Adds the exchange type `x-consistent-hash`. */
import type { Plugin } from '../../plugin-api/index.ts';
import { consistentHashType } from './exchange.ts';

export const consistentHash = {
  name: 'rabbitmq_consistent_hash_exchange',
  api: 1,
  description: 'Exchange type x-consistent-hash',
  start: (host) => host.exchangeType(consistentHashType),
} satisfies Plugin;
