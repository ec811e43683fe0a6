/** The counters of the HTTP API equal the work that a client did. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { ConfirmChannel } from 'amqplib';
import { eventually } from '../../../support/wait-for.ts';
import { amqpClient, startWithUsers } from './support.ts';

const PUBLISHED = { publish: 13, confirm: 13, return_unroutable: 1, drop_unroutable: 2 };
const DELIVERED = { get: 2, get_no_ack: 1, deliver: 3, deliver_no_ack: 0, deliver_get: 6, redeliver: 1, ack: 1 };

/** Leaves 5 ready and 3 unacknowledged messages of 4 bytes in `q`. */
async function work(channel: ConfirmChannel): Promise<void> {
  const body = Buffer.from('body');
  await channel.assertQueue('q');
  await channel.bindQueue('q', 'amq.direct', 'key');
  for (let i = 0; i < 10; i++) channel.publish('amq.direct', 'key', body);
  for (const mandatory of [true, false, false]) channel.publish('amq.direct', 'none', body, { mandatory });
  await channel.waitForConfirms();
  await channel.get('q', { noAck: true });
  await channel.get('q');
  channel.ackAll();
  await channel.get('q');
  channel.nackAll(true);
  await channel.prefetch(3);
  let count = 0;
  await new Promise((resolve) => channel.consume('q', () => ++count === 3 && resolve(null)));
}

/** Returns the paths of all values in the object, for the parameter `columns`. */
function pathsOf(object: object): string[] {
  return Object.entries(object).flatMap(([key, value]) =>
    typeof value === 'object' ? pathsOf(value).map((path) => `${key}.${path}`) : [key],
  );
}

test('queue, exchange, channel and overview count what the client did', async (context) => {
  const { api, node } = await startWithUsers(context);
  await work((await amqpClient(node.ports.amqp, 'v')).channel);
  const [channel] = await api.ok('GET', '/api/channels');
  const lengths = { messages: 8, messages_ready: 5, messages_unacknowledged: 3 };
  const all = { ...PUBLISHED, ...DELIVERED };
  for (const [path, expected] of Object.entries({
    'queues/v/q': { ...lengths, consumers: 1, message_bytes: 32, message_stats: { publish: 10, ...DELIVERED } },
    'exchanges/v/amq.direct': { message_stats: { publish_in: 13, publish_out: 10 } },
    [`channels/${encodeURIComponent(channel.name)}`]: {
      messages_unacknowledged: 3,
      prefetch_count: 3,
      message_stats: all,
    },
    overview: {
      queue_totals: lengths,
      message_stats: all,
      object_totals: { connections: 1, channels: 1, queues: 1, consumers: 1 },
      churn_rates: { connection_created: 1, channel_created: 1, queue_created: 1 },
    },
  })) {
    assert.deepEqual(await api.ok('GET', `/api/${path}?columns=${pathsOf(expected)}`), expected);
  }
});

test('totals include clients that left before the first request, until the statistics are reset', async (context) => {
  const { api, node } = await startWithUsers(context);
  const { channel, model } = await amqpClient(node.ports.amqp, 'v');
  await work(channel);
  await model.close();
  await eventually([], () => api.ok('GET', '/api/connections'));
  assert.equal((await api.ok('GET', '/api/overview')).message_stats.publish, 13);
  await api.ok('DELETE', '/api/reset');
  const overview = await api.ok('GET', '/api/overview');
  assert.deepEqual([overview.message_stats.publish, overview.queue_totals.messages], [undefined, 8]);
});

test('a queue that grows has a rate, and a history with the newest sample first', async (context) => {
  const { api, node } = await startWithUsers(context);
  const { channel } = await amqpClient(node.ports.amqp, 'v');
  await channel.assertQueue('q');
  await eventually([true, true, 1000], async () => {
    channel.sendToQueue('q', Buffer.from('body'));
    await channel.waitForConfirms();
    const queue = await api.ok('GET', '/api/queues/v/q?lengths_age=10&lengths_incr=1');
    const [newest, former] = queue.messages_details.samples;
    return [
      queue.message_stats.publish_details.rate > 0,
      newest?.sample > former?.sample,
      newest?.timestamp - former?.timestamp,
    ];
  });
});
