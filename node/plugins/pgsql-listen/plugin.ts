/**
 * Adds the exchange type `x-pgsql-listen`: a direct exchange that also gets the notifications of a PostgreSQL database.
 *
 * Source: the names and message properties of the RabbitMQ plugin pgsql-listen-exchange.
 */
import type { Host, Plugin } from '../../plugin-api/index.ts';
import { bindingProblem } from './bindings.ts';
import { policyKeys, serverOf, settings } from './settings.ts';

export const pgsqlListen = {
  name: 'pgsql_listen_exchange',
  api: 1,
  description: 'Exchange type x-pgsql-listen',
  settings,
  start(host: Host<typeof settings>) {
    host.policyKeys(policyKeys);
    host.exchangeType({
      name: 'x-pgsql-listen',
      baseType: () => 'direct',
      checkExchange(exchange) {
        const server = serverOf(exchange, host.settings);
        if (typeof server === 'string') return server;
        return 'x-host' in exchange.arguments ? host.outboundProblem(server.host) : null;
      },
      checkBinding: bindingProblem,
      createTable: () => ({ isCacheable: true, add() {}, remove() {}, match: (_key, route) => route.takeBase() }),
      async run(task) {
        const server = serverOf(task.exchange, host.settings);
        if (typeof server === 'string') throw new Error(server);
        const { Listener } = await import('./listener.ts');
        await new Listener(task, server).start();
      },
    });
  },
} satisfies Plugin<typeof settings>;
