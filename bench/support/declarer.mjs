// Declares many queues with many requests in flight, because amqpbench sends them one by one. Also
// returns the number of messages in a queue. In: a port and names. Out: seconds and counts.
import { Client } from './client.mjs';
import { declareQueue, id } from './frames.mjs';

/**
 * Declares `count` queues from `${prefix}${first}` on, with at most `window` unanswered requests. Returns the
 * time in seconds.
 */
export function declareQueues(port, { prefix, first = 0, count, isDurable, window = 1000 }) {
  const request = (i) => declareQueue(1, `${prefix}${first + i}`, { durable: isDurable });
  return askAll(port, { count, window, request, answer: id.declareOk });
}

async function askAll(port, { count, window, request, answer }) {
  const client = await Client.open({ port });
  const startedAtMs = performance.now();
  let [asked, answered] = [0, 0];
  const ask = () => {
    const batch = [];
    for (; asked < count && asked - answered < window; asked++) batch.push(request(asked));
    if (batch.length > 0) client.write(Buffer.concat(batch));
  };
  const done = new Promise((resolve) => {
    client.onMethod = (name) => {
      if (name !== answer) return;
      if (++answered === count) resolve();
      else if (asked - answered <= window / 2) ask(); // in batches, to need fewer writes
    };
  });
  ask();
  await Promise.race([done, client.failed]);
  const seconds = (performance.now() - startedAtMs) / 1000;
  client.close();
  return seconds;
}

/** Returns the number of ready messages. If there is no such queue, throws an error with the broker's text. */
export async function countReady(port, name) {
  const client = await Client.open({ port });
  const payload = await client.ask(declareQueue(1, name, { passive: true }), id.declareOk);
  client.close();
  return payload.readUInt32BE(4 + 1 + payload[4]);
}
