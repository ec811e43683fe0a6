/**
 * Checks every recorded promise after a power failure. Each queue is either emptied or left as it is, at
 * random, so that some messages go through several failures.
 */
import assert from 'node:assert/strict';
import type { RawChannel } from '../support/raw-client/channel.ts';
import type { PlugBook } from './plug-book.ts';
import { numberOf } from './plug-load.ts';

const DRAINED_SHARE = 0.6;

export async function checkExistence(channel: RawChannel, books: Iterable<PlugBook>): Promise<void> {
  for (const book of books) book.assertExistence(await isThere(channel, book.name));
}

async function isThere(channel: RawChannel, queue: string): Promise<boolean> {
  channel.send('queue.declare', { queue, passive: true });
  const answer = await channel.connection.next(channel.number);
  if (answer.name === 'queue.declare-ok') return true;
  assert.equal(`${answer.name} ${answer.number('replyCode')}`, 'channel.close 404', String(answer));
  channel.send('channel.close-ok');
  await channel.reopen();
  return false;
}

/** Reads and checks all messages of a queue, then either acks or requeues them. */
export async function checkMessages(channel: RawChannel, book: PlugBook): Promise<void> {
  const { messages } = await channel.inspect(book.name);
  // Without a prefetch, a quorum queue stops at 2,000 unacknowledged messages.
  await channel.qos(book.queueArguments['x-queue-type'] === 'quorum' ? 0xffff : 0);
  const consumerTag = await channel.consume(book.name);
  const found: number[] = [];
  let lastTag = 0;
  while (found.length < messages) {
    const delivery = await channel.nextDelivery().catch((cause: unknown) => {
      throw new Error(`queue '${book.name}' has delivered ${found.length} of its ${messages} messages`, { cause });
    });
    lastTag = delivery.deliveryTag;
    found.push(numberOf(delivery));
  }
  await channel.expectSilence(book.name);
  book.checkFound(found);
  await channel.cancel(consumerTag);
  if (lastTag === 0) return;
  if (Math.random() < DRAINED_SHARE) {
    for (const number of found) book.setState(number, 'unsure');
    channel.ack(lastTag, { multiple: true });
  } else channel.nack(lastTag, { multiple: true, requeue: true });
}

/** Checks that every promised binding routes: a mandatory message for it is not returned. */
export async function checkBindings(channel: RawChannel, books: Iterable<PlugBook>): Promise<void> {
  await channel.call('confirm.select');
  let sequence = 0;
  for (const { name: queue, existence, isBound } of books) {
    if (existence !== 'there' || !isBound) continue;
    sequence += 1;
    channel.publish({ exchange: 'amq.direct', routingKey: queue, mandatory: true, body: 'bound' });
  }
  if (sequence > 0) await channel.expectAcks(sequence); // a basic.return is an unexpected method
}
