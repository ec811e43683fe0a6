/** Routing keys, and the queues to which the hashing exchanges of RabbitMQ 3.13.7 sent them. Queues are named 0 to 9. */
import assert from 'node:assert/strict';
import type { ConfirmChannel } from 'amqplib';

export const KEYS = Array.from({ length: 24 }, (_, i) => {
  if (i === 0) return '';
  return i % 5 === 0 ? `ключ-${i}` : `${'k'.repeat(i)}${i}`;
});
/** The order in which the queues were bound. */
export const BOUND = [...'3140926587'];
export const weightOf = (queue: string): string => String(1 + (Number(queue) % 3));
/** The queue of each key with `x-consistent-hash`, and with `x-modulus-hash`. */
export const QUEUES_OF_KEYS = '721182945308152315082825';
export const MODULUS_QUEUES_OF_KEYS = '345002558571661688061331';

/** Declares the queues, and the exchanges `ring` and `modulus` with their bindings. */
export async function declareHashed(channel: ConfirmChannel, queueArguments: object = {}): Promise<void> {
  await channel.assertExchange('ring', 'x-consistent-hash');
  await channel.assertExchange('modulus', 'x-modulus-hash');
  for (const queue of BOUND) {
    await channel.assertQueue(queue, { arguments: queueArguments });
    await channel.bindQueue(queue, 'ring', weightOf(queue));
    await channel.bindQueue(queue, 'modulus', '');
  }
}

/** Publishes every key to both exchanges, and checks the queue in which it arrives. */
export async function assertHashed(channel: ConfirmChannel): Promise<void> {
  for (const exchange of ['ring', 'modulus']) for (const key of KEYS) channel.publish(exchange, key, Buffer.alloc(0));
  await channel.waitForConfirms();
  const found: Record<string, string[]> = { ring: [], modulus: [] };
  for (const queue of BOUND) {
    for (let message = await channel.get(queue); message !== false; message = await channel.get(queue)) {
      found[message.fields.exchange]![KEYS.indexOf(message.fields.routingKey)] = queue;
      channel.ack(message);
    }
  }
  assert.deepEqual([found.ring!.join(''), found.modulus!.join('')], [QUEUES_OF_KEYS, MODULUS_QUEUES_OF_KEYS]);
}
