/** An exchange type that takes all bindings, and then throws if the routing key contains `bad`. */
import type { Binding, BindingTable, Plugin } from '../../node/plugin-api/index.ts';
import type { ApiClient } from '../plugins/management/support/api.ts';

function createTable(): BindingTable {
  const bindings = new Set<Binding>();
  return {
    isCacheable: true,
    add: (binding) => bindings.add(binding),
    remove: (binding) => bindings.delete(binding),
    match(routingKey, route) {
      for (const binding of bindings) route.take(binding);
      if (routingKey.includes('bad')) throw new Error('a bug');
    },
  };
}

export const faultyPlugin: Plugin = {
  name: 'faulty',
  api: 1,
  start: (host) => host.exchangeType({ name: 'x-faulty', createTable }),
};

/** Routes all messages of `amq.topic` through the exchange `faulty` to the queue `q`. */
export async function bindFaulty(api: ApiClient): Promise<void> {
  await api.ok('PUT', '/api/exchanges/%2F/faulty', { type: 'x-faulty', durable: true });
  await api.ok('PUT', '/api/queues/%2F/q', { durable: true });
  await api.ok('POST', '/api/bindings/%2F/e/amq.topic/e/faulty', { routing_key: '#' });
  await api.ok('POST', '/api/bindings/%2F/e/faulty/q/q', {});
}

/** Empties the queue `q`, and returns the bodies. */
export async function takeBodies(api: ApiClient): Promise<readonly string[]> {
  const request = { count: 100, ackmode: 'ack_requeue_false', encoding: 'auto' };
  return (await api.ok('POST', '/api/queues/%2F/q/get', request)).map(({ payload }: { payload: string }) => payload);
}
