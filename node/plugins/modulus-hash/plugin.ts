/** Adds the exchange type `x-modulus-hash`. */
import type { Plugin } from '../../plugin-api/index.ts';
import { modulusHashType } from './exchange.ts';

export const modulusHash = {
  name: 'rabbitmq_sharding',
  api: 1,
  description: 'Exchange type x-modulus-hash, without the policy shards-per-node',
  start: (host) => host.exchangeType(modulusHashType),
} satisfies Plugin;
