/**
 * The queues, bindings and the shovel of the bystanders and their neighbours. All queues are durable and have one copy.
 * Each is bound to `amq.topic` with its name.
 */
import type { Channel } from 'amqplib';
import { withChannel } from '../../chaos/clients.ts';
import type { BrokerNode } from '../nodes.ts';
import type { BystanderCase } from './cases.ts';
import { EXCHANGE } from './protocols.ts';

/** The queue on node 1 that the neighbours use. */
export const TROUBLED = 'troubled';
/** A healthy queue whose messages go at once to a dead-letter queue on node 1. */
export const DYING = 'dying';
export const RETRY_VHOST = 'retries';
/** A message for this queue waits briefly, and then goes to the bystander as a dead letter. */
export const RETRY = 'retry';
export const FANOUT = 'amq.fanout';
/** The shovel takes the routing keys with this first word. The rest names the queue to which it moves a message. */
export const SHOVEL = 'shovel';
const SHOVEL_TARGET = 'amq.direct';
const DEAD = 'dead';

/** Must be imported before `declareQueues`. */
export const vhostDefinitions = {
  vhosts: [{ name: RETRY_VHOST }],
  permissions: [{ user: 'guest', vhost: RETRY_VHOST, configure: '.*', write: '.*', read: '.*' }],
};

/** Must be imported after `declareQueues`, on the last node: RabbitMQ runs a shovel where it was created. */
export function shovelDefinitions(cases: readonly BystanderCase[]): object {
  if (!cases.some(({ shares }) => shares === 'shovel')) return {};
  const value = { 'src-uri': 'amqp://', 'src-queue': SHOVEL, 'dest-uri': 'amqp://', 'dest-exchange': SHOVEL_TARGET };
  return { parameters: [{ vhost: '/', component: 'shovel', name: SHOVEL, value }] };
}

export async function declareQueues(nodes: readonly BrokerNode[], cases: readonly BystanderCase[]): Promise<void> {
  const home = nodes.at(-1)!;
  await withChannel(nodes[0]!.url, async (channel) => {
    for (const name of [TROUBLED, DEAD]) await declare(channel, name, { 'x-max-length': 100 });
  });
  await withChannel(home.url, (channel) => declare(channel, DYING, expiring(0, DEAD)));
  for (const { name, shares } of cases.filter(({ protocol }) => protocol !== 'mqtt')) {
    const { address } = shares === 'forwarding' ? nodes[1]! : home;
    await withChannel(`amqp://${address}/${shares === 'dead-letters' ? RETRY_VHOST : '%2F'}`, async (channel) => {
      await declare(channel, name);
      if (shares === 'dead-letters') await declare(channel, RETRY, expiring(100, name));
      if (shares === 'fanout') {
        await channel.bindExchange(FANOUT, EXCHANGE, FANOUT);
        await channel.bindQueue(name, FANOUT, '');
      }
      if (shares === 'shovel') {
        await declare(channel, SHOVEL);
        await channel.bindQueue(SHOVEL, EXCHANGE, `${SHOVEL}.#`);
        for (const queue of [name, TROUBLED]) await channel.bindQueue(queue, SHOVEL_TARGET, `${SHOVEL}.${queue}`);
      }
    });
  }
}

async function declare(channel: Channel, name: string, queueArguments: object = {}): Promise<void> {
  await channel.assertQueue(name, { durable: true, arguments: queueArguments });
  await channel.bindQueue(name, EXCHANGE, name);
}

function expiring(ttlMs: number, target: string): object {
  return { 'x-message-ttl': ttlMs, 'x-dead-letter-exchange': EXCHANGE, 'x-dead-letter-routing-key': target };
}
