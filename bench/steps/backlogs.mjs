// Everything that can happen to one long queue, for each shape of its backlog. The operations of a scene run in order,
// and each one finds what the previous one has left.
import * as frames from '../support/frames.mjs';

const queue = 'tested';
const body = Buffer.alloc(16);
const hourMs = 3_600_000;

/** `content` varies the messages. `prepare` changes the backlog after it was filled. */
const shapes = {
  plain: {},
  priorities: { arguments: { 'x-max-priority': 9 }, content: (i) => ({ priority: i % 10 }) },
  'persistent and transient': { content: (i) => ({ isPersistent: i % 2 === 0 }) },
  'every second acknowledged': { prepare: acknowledgeEverySecond },
  groups: { arguments: { 'x-message-group-by': 'routing-key' }, content: (i) => ({ routingKey: `${i % 1_000_000}` }) },
  'delayed retries': {
    arguments: { 'x-delayed-retry-type': 'failed', 'x-delayed-retry-min': hourMs },
    prepare: async (stage, count) => {
      const client = await take(stage, count / 8);
      for (let tag = 1; tag <= count / 8; tag++) client.write(frames.reject(1, tag, true));
      await stage.until(
        async () =>
          Number(await stage.control('list_queues', '--no-table-headers', 'messages_delayed').then(sum)) >= count / 8,
      );
      client.close();
    },
  },
  'per-message TTL': { content: (i) => ({ expiration: hourMs + ((i * 7919) % hourMs) }) },
  quorum: { arguments: { 'x-queue-type': 'quorum' }, holds: 2000 },
};

export const backlogScenes = Object.entries(shapes).map(([title, shape]) => ({
  title: `backlog: ${title}`,
  size: 2_000_000,
  operations: (stage, count) => operationsOf(stage, count, shape),
}));

function operationsOf(stage, count, { arguments: queueArguments = {}, content = () => ({}), prepare, holds }) {
  const heldCount = Math.min(holds ?? count, count / 4);
  const fill = (length) =>
    stage.publish(length, (i) => ({ exchange: 'amq.fanout', body, isPersistent: true, ...content(i) }));
  let holder = null;
  const failOver = async (signal) => {
    await stage.end('leader', signal);
    await answered(stage);
  };
  const heal = async () => {
    await stage.heal();
    await stage.follow(queue);
  };
  return {
    fill: async () => {
      const channel = await stage.channel('leader');
      await channel.assertQueue(queue, { arguments: queueArguments });
      await channel.bindQueue(queue, 'amq.fanout', '');
      await fill(count);
      await prepare?.(stage, count);
    },
    'a mirror crashes and returns': async () => {
      await stage.end('mirror', 'SIGKILL');
      await fill(count / 100);
      await stage.heal();
    },
    'the leader stops and returns': () => failOver('SIGTERM').then(heal),
    'a consumer takes a quarter and disconnects': async () => {
      (await take(stage, heldCount)).close();
      await untilReturned(stage);
    },
    'a consumer takes a quarter and requeues it': async () => {
      const client = await take(stage, heldCount);
      client.write(frames.nack(1, heldCount, true));
      await untilHandled(stage, client);
    },
    'the leader crashes while a quarter is held': async () => {
      holder = await take(stage, heldCount);
      await failOver('SIGKILL');
    },
    'the consumer rejects that quarter': async () => {
      holder.write(frames.nack(1, heldCount, false));
      await untilHandled(stage, holder);
    },
    'the former leader returns': heal,
    'a length limit drops a quarter': async () => {
      await stage.setPolicy({ 'max-length': count / 2 });
      await stage.until(async () => (await answered(stage)) <= count / 2);
      await stage.setPolicy({});
    },
    refill: () => fill(count / 2),
    purge: async () => {
      const before = await answered(stage);
      const { messageCount } = await (await stage.channel()).purgeQueue(queue);
      if (messageCount < before) throw new Error(`purge-ok reports ${messageCount} of ${before} messages`);
    },
    'fill half': () => fill(count / 2),
    delete: async () => (await stage.channel()).deleteQueue(queue),
  };
}

/** Returns the number of ready messages. */
async function answered(stage) {
  const channel = await stage.channel();
  const { messageCount } = await channel.checkQueue(queue);
  channel.connection.close();
  return messageCount;
}

/** Returns a client that holds the delivery tags up to `count`, and gets no more messages. */
async function take(stage, count) {
  const client = await stage.client();
  const tags = Array.from({ length: Math.ceil(count / 50_000) }, (_, i) => `c${i}`);
  client.write(frames.prefetch(1, Math.ceil(count / tags.length)));
  for (const tag of tags) client.write(frames.consume(1, queue, { tag }));
  await Promise.race([stage.until(() => client.count(frames.id.deliver) >= count), client.failed]);
  for (const tag of tags) await client.ask(frames.cancel(1, tag), frames.id.cancelOk);
  return client;
}

async function untilHandled(stage, client) {
  await client.ask(frames.declareQueue(1, queue, { passive: true }), frames.id.declareOk);
  client.close();
  await untilReturned(stage);
}

function untilReturned(stage) {
  const listed = () => stage.control('list_queues', '--no-table-headers', 'messages_unacknowledged');
  return stage.until(async () => sum(await listed()) === 0);
}

function sum(column) {
  return column.split('\n').reduce((total, line) => total + Number(line), 0);
}

async function acknowledgeEverySecond(stage, count) {
  const client = await take(stage, count / 4);
  client.write(Buffer.concat(Array.from({ length: count / 8 }, (_, i) => frames.ack(1, 2 * i + 1, false))));
  await untilHandled(stage, client);
}
