/** A client of exchanges with state. They route after the confirm, so it reads a queue up to a last message. */
import type { ConfirmChannel, Options } from 'amqplib';

export const keyed = (key: unknown, headers = {}) => ({ headers: { 'x-deduplication-header': key, ...headers } });

export function clientOn(channel: ConfirmChannel) {
  const send = (exchange: string, body: string, options: Options.Publish = {}, key = ''): Promise<void> =>
    new Promise((resolve, reject) =>
      channel.publish(exchange, key, Buffer.from(body), { persistent: true, ...options }, (nack) =>
        nack ? reject(nack) : resolve(),
      ),
    );
  const bind = async (exchange: string, keys = [''], options: Options.AssertQueue = {}): Promise<string> => {
    const { queue } = await channel.assertQueue('', options);
    for (const key of keys) await channel.bindQueue(queue, exchange, key);
    return queue;
  };
  /** Returns the bodies that the exchange has for the queue. An `x-lvc` exchange needs a binding with the empty key. */
  const read = async (exchange: string, queue: string): Promise<string[]> => {
    const bodies: string[] = [];
    const end = `end of ${queue}`;
    await send(exchange, end, { headers: { 'x-recent-history-no-store': true } });
    await new Promise<void>((resolve, reject) => {
      const onBody = (body: string) => (body === end ? resolve() : bodies.push(body));
      channel.consume(queue, (message) => message && onBody(String(message.content)), { noAck: true }).catch(reject);
    });
    await channel.deleteQueue(queue);
    return bodies.filter((body) => !body.startsWith('end of '));
  };
  const replayOf = async (exchange: string, ...keys: string[]) => read(exchange, await bind(exchange, [...keys, '']));
  return { channel, send, bind, read, replayOf };
}
