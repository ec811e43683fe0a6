/**
 * A plugin for a line protocol, written against the public interface only. Each request gets the answer `OK ...` or
 * `ERR kind`. Deliveries are `MSG number body`, and `BYE reason` is the last line.
 */
import { createInterface } from 'node:readline';
import type { Channel, ChannelError, Client, Delivery, Plugin } from '../../node/plugin-api/index.ts';

const linePlugin: Plugin = {
  name: 'line',
  api: 1,
  start(host) {
    host.listener({
      protocol: 'line',
      async serve(socket, client) {
        const say = (line: string): void => void socket.write(`${line}\n`);
        client.signal.addEventListener('abort', () => say(`BYE ${client.signal.reason}`));
        const execute = executorOf(client, say);
        for await (const line of createInterface(socket)) {
          if (line === 'CRASH') throw new Error('a bug');
          await execute(line.split(' ')).then(
            (result) => say(typeof result === 'string' ? `OK ${result}` : 'OK'),
            (error: ChannelError) => say(`ERR ${error.kind}`),
          );
        }
      },
    });
  },
};
export default linePlugin;

function executorOf(client: Client, say: (line: string) => void): (words: readonly string[]) => Promise<unknown> {
  let channel: Channel;
  const deliveries: Delivery[] = [];
  const deliver = (delivery: Delivery): void => say(`MSG ${deliveries.push(delivery)} ${delivery.body}`);
  return async ([verb, a = '', b = '', c = '']) => {
    if (verb === 'LOGIN') channel = await client.logIn(a === '' ? {} : { user: a, password: b, vhost: c || '/' });
    if (verb === 'PEER') return client.peerAddress;
    if (verb === 'QUEUE') return channel.declareQueue(a, { isExclusive: b === 'exclusive' });
    if (verb === 'BIND') return channel.bind({ queue: a, exchange: b, routingKey: c });
    if (verb === 'PUB')
      return channel.publish({ exchange: a, routingKey: b, body: c, properties: { deliveryMode: 2 } });
    if (verb === 'SUB') return channel.consume(a, { prefetch: Number(b) }, deliver);
    if (verb === 'accept' || verb === 'requeue' || verb === 'reject') deliveries[Number(a) - 1]!.settle(verb);
    return null;
  };
}
