// The clients that the scenes at the limits share.
import { once } from 'node:events';
import rhea from 'rhea';

export const authorization = `Basic ${btoa('guest:guest')}`;

export const times = (length, itemOf) => Array.from({ length }, (_, i) => itemOf(i));

/** Returns a short name that is different for each number. */
export const nameOf = (number) => number.toString(36);

export function randomText(length, letters = 'abcdefghijklmnopqrstuvwxyz ') {
  return times(length, () => letters[Math.floor(Math.random() * letters.length)]).join('');
}

/** Sends a request to the management API, and returns the text of the answer. */
export async function api(stage, method, path, body) {
  const headers = { authorization, 'content-type': 'application/json' };
  const url = `http://127.0.0.1:${stage.portOf('management')}/api/${path}`;
  const response = await fetch(url, { method, headers, body: JSON.stringify(body) });
  const text = await response.text();
  if (!response.ok) throw new Error(`${path.slice(0, 100)}: ${response.status} ${text.slice(0, 200)}`);
  return text;
}

/** Publishes one message on a confirm channel, and waits for the confirm. */
export function send(channel, exchange, routingKey, options = {}, body = Buffer.alloc(16)) {
  return new Promise((resolve, reject) => {
    channel.once('error', reject);
    channel.publish(exchange, routingKey, body, { persistent: true, ...options }, (error) => {
      channel.off('error', reject);
      return error ? reject(error) : resolve();
    });
  });
}

/** Calls `use` with a connection of AMQP 1.0. */
export async function withAmqp10(stage, use) {
  const login = { username: 'guest', password: 'guest', reconnect: false };
  const connection = rhea.create_container().connect({ host: '127.0.0.1', port: stage.portOf('amqp'), ...login });
  const failures = ['sender_error', 'receiver_error', 'connection_error', 'rejected', 'disconnected'].map(
    async (name) => {
      const [{ sender, receiver }] = await once(connection, name);
      throw new Error(`${name}: ${(sender ?? receiver ?? connection).error?.description}`);
    },
  );
  try {
    await Promise.race([use(connection), ...failures]);
  } finally {
    connection.close();
  }
}
