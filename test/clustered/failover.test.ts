/**
 * A replicated queue on three real nodes survives the failure of its leader. Clients of the other nodes see only a
 * pause.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { ChannelModel, ConfirmChannel } from 'amqplib';
import { eventually } from '../support/wait-for.ts';
import { bodies, clientOf, control, LocalCluster } from './support/local-cluster.ts';
import { placesOf } from './support/places.ts';

const MESSAGES = 2000;
/** Number of messages that are confirmed and consumed before the leader is killed. */
const BEFORE = 500;
const WINDOW = 100;
const WITHIN_MS = 60_000;

/** Returns a signal that is aborted when the connection or the channel closes. */
function unbroken({ model, channel }: { model: ChannelModel; channel: ConfirmChannel }): AbortSignal {
  const broken = new AbortController();
  model.once('close', () => broken.abort(new Error('the connection has ended')));
  channel.once('close', () => broken.abort(new Error('the channel has ended')));
  return broken.signal;
}

/** Publishes MESSAGES messages with at most WINDOW unconfirmed. Fails if one is nacked. */
async function stream(channel: ConfirmChannel, queue: string, onConfirmed: (count: number) => void): Promise<void> {
  let confirmed = 0;
  const one = (text: string): Promise<void> =>
    new Promise((resolve, reject) => {
      channel.sendToQueue(queue, Buffer.from(text), { persistent: true }, (error) => {
        if (error !== null) return reject(new Error(`${text} was refused`));
        onConfirmed(++confirmed);
        resolve();
      });
    });
  const texts = bodies(MESSAGES).values();
  const lane = async (): Promise<void> => {
    for (const text of texts) await one(text);
  };
  await Promise.all(Array.from({ length: WINDOW }, lane));
}

test('the leader is killed in the middle of a stream: nothing is lost, and clients of the other nodes see a pause', async (context) => {
  const cluster = new LocalCluster(context);
  const [first, second, third] = await cluster.start();
  await control(first!, 'set_policy', 'ha-all', '^ha\\.', '{"ha-mode":"all"}');
  const onFirst = await clientOf(context, first!);
  await onFirst.channel.assertQueue('ha.orders', { durable: true });
  await eventually('warren1>warren2,warren3 running', () => placesOf(third!, 'ha.orders'));

  const publisher = await clientOf(context, second!);
  const consumer = await clientOf(context, third!);
  const ends = [unbroken(publisher), unbroken(consumer)];
  const seen = new Set<string>();
  const doubled: string[] = [];
  let isKilled = false;
  const killInTheMiddle = (confirmed: number): void => {
    if (isKilled || confirmed < BEFORE || seen.size < BEFORE) return;
    isKilled = true;
    process.kill(first!.pid, 'SIGKILL');
  };
  await consumer.channel.prefetch(WINDOW);
  const allTaken = new Promise<void>((resolve, reject) => {
    for (const end of [...ends, AbortSignal.timeout(WITHIN_MS)])
      end.addEventListener('abort', () => reject(end.reason));
    const consuming = consumer.channel.consume('ha.orders', (message) => {
      if (message === null) return reject(new Error('the consumer was cancelled'));
      const text = message.content.toString();
      if (seen.has(text) && !message.fields.redelivered) doubled.push(text);
      seen.add(text);
      consumer.channel.ack(message);
      if (seen.size === MESSAGES) resolve();
    });
    consuming.catch(reject);
  });
  await Promise.all([stream(publisher.channel, 'ha.orders', killInTheMiddle), allTaken]);
  assert.equal(isKilled, true);
  assert.deepEqual(doubled, [], 'delivered again without a word');
  await eventually('ha.orders\t0\n', () => control(second!, 'list_queues', '-s', 'name', 'messages'));
  const places = await placesOf(third!, 'ha.orders');
  assert.match(places, /^(warren2>warren3|warren3>warren2) unsynchronised$/, 'the third replica is not there');
});
