// Everything that can happen to many queues, bindings or MQTT clients at once, and to a long stream or transaction.
import { connectAsync } from 'mqtt';
import * as frames from '../support/frames.mjs';

const small = Buffer.alloc(16);
const large = Buffer.from(Array.from({ length: 100_000 }, () => Math.random() * 256));
const burstCount = 100;
/** Long enough for the other nodes to take over. */
const pauseMs = 3000;

export const crowdScenes = [
  { title: 'fanout', size: 5000, operations: fanout },
  { title: 'queues', size: 5000, operations: queues },
  { title: 'bindings', size: 100_000, operations: bindings },
  { title: 'transaction', size: 100_000, operations: transaction },
  { title: 'stream', size: 2_000_000, operations: stream },
  { title: 'MQTT', size: 5000, operations: mqtt },
];

/** Sends `count` requests without waiting, and then waits for as many methods `answer`. */
async function askAll(stage, client, count, requestOf, answer) {
  const wanted = client.count(answer) + count;
  client.write(Buffer.concat(Array.from({ length: count }, (_, i) => requestOf(i))));
  await Promise.race([stage.until(() => client.count(answer) >= wanted), client.failed]);
}

/** Spreads the leaders over the nodes. Several connections declare at the same time, as many applications would. */
async function declareBound(stage, count, options = { durable: true }) {
  const roles = options.exclusive ? ['clients'] : Object.keys(stage.roles).flatMap((role) => [role, role, role, role]);
  const clients = await Promise.all(roles.map((role) => stage.client(role)));
  const declare = (client, first) => {
    const nameOf = (i) => `tested${first + i * clients.length}`;
    const requestOf = (i) => [frames.declareQueue(1, nameOf(i), options), frames.bind(1, nameOf(i), 'amq.fanout')];
    const length = Math.ceil((count - first) / clients.length);
    return askAll(stage, client, length, (i) => Buffer.concat(requestOf(i)), frames.id.bindOk);
  };
  await Promise.all(clients.map(declare));
  return clients;
}

function toAll(stage, count, body) {
  return stage.publish(count, () => ({ exchange: 'amq.fanout', body, isPersistent: true }));
}

async function consumeAll(stage, count, messageCount) {
  const client = await stage.client();
  await askAll(stage, client, count, (i) => frames.consume(1, `tested${i}`), frames.id.consumeOk);
  await Promise.race([stage.until(() => client.count(frames.id.deliver) >= messageCount), client.failed]);
  return client;
}

/** These also run on RabbitMQ. */
function fanout(stage, count) {
  return {
    declare: () => declareBound(stage, count),
    'one small message': () => toAll(stage, 1, small),
    'one message of 100 kB': () => toAll(stage, 1, large),
    [`${burstCount} small messages`]: () => toAll(stage, burstCount, small),
    'a transaction with 30 small messages': () => commitPublishes(stage, 30, { exchange: 'amq.fanout', body: small }),
    'one message of 100 kB while two nodes pause in turn': async () => {
      const pauses = stage.pause('leader', pauseMs).then(() => stage.pause('mirror', pauseMs));
      await Promise.all([toAll(stage, 1, large), pauses]);
      if (stage.broker === 'warren') await stage.untilInSync();
    },
  };
}

function queues(stage, count) {
  let consumer = null;
  const whileDown = (signal) => async () => {
    await stage.end('leader', signal);
    await toAll(stage, 1, small);
  };
  return {
    declare: () => declareBound(stage, count),
    'one connection consumes from all': async () => {
      await toAll(stage, 2, small);
      consumer = await consumeAll(stage, count, 2 * count);
    },
    'a node crashes': whileDown('SIGKILL'),
    'it returns': () => stage.heal(),
    rebalance: () => stage.control('rebalance', 'all'),
    'a node stops': whileDown('SIGTERM'),
    'it returns again': () => stage.heal(),
    'the consumer disconnects': () => consumer.close(),
    'a policy changes all': () => stage.setPolicy({ 'max-length': 1 }),
    'a policy removes the mirrors': () => stage.setPolicy({ 'ha-mode': 'exactly', 'ha-params': 1 }),
    'a policy adds them': () => stage.setPolicy({}).then(() => stage.untilInSync()),
    list: async () => (await management(stage, 'queues')).arrayBuffer(),
    'delete their vhost': async () => {
      await stage.control('add_vhost', 'other');
      const queueOf = (_, i) => ({
        vhost: 'other',
        name: `q${i}`,
        durable: true,
        arguments: { 'x-queue-type': 'quorum' },
      });
      await management(stage, 'definitions', { queues: Array.from({ length: count }, queueOf) });
      await stage.control('delete_vhost', 'other');
    },
    'exclusive queues end with their connection': async () => {
      const client = await stage.client();
      const declare = (i) => frames.declareQueue(1, `own${i}`, { exclusive: true });
      await askAll(stage, client, count, declare, frames.id.declareOk);
      client.close();
    },
  };
}

export async function management(stage, path, body) {
  const headers = { authorization: `Basic ${btoa('guest:guest')}`, 'content-type': 'application/json' };
  const request = body === undefined ? { headers } : { headers, method: 'POST', body: JSON.stringify(body) };
  const response = await fetch(`http://127.0.0.1:${stage.portOf('management')}/api/${path}`, request);
  if (!response.ok) throw new Error(`${path}: ${response.status} ${await response.text()}`);
  return response;
}

function bindings(stage, count) {
  const bindAll = async (destination) => {
    const channel = await stage.channel('leader');
    await channel.assertExchange('topics', 'topic');
    await channel.assertQueue(destination);
    const shared = { vhost: '/', source: 'topics', destination, destination_type: 'queue' };
    const bindingOf = (_, i) => ({ ...shared, routing_key: `user.${i}.*` });
    const all = Array.from({ length: count }, bindingOf);
    while (all.length > 0) await management(stage, 'definitions', { bindings: all.splice(0, 50_000) }); // 10 MB at most
  };
  return {
    import: () => bindAll('tested'),
    'publish with each key': () => stage.publish(count, (i) => ({ exchange: 'topics', routingKey: `user.${i}.a` })),
    export: async () => (await management(stage, 'definitions')).arrayBuffer(),
    'a node crashes and returns': () => stage.end('mirror', 'SIGKILL').then(() => stage.heal()),
    'delete their queue': async () => (await stage.channel()).deleteQueue('tested'),
    'import again': () => bindAll('tested'),
    'delete their exchange': async () => (await stage.channel()).deleteExchange('topics'),
  };
}

async function commit(client, count, requestOf) {
  await client.ask(frames.method(1, 90, 10), frames.id.txSelectOk);
  client.write(Buffer.concat(Array.from({ length: count }, (_, i) => requestOf(i))));
  await client.ask(frames.method(1, 90, 20), frames.id.txCommitOk);
}

async function commitPublishes(stage, count, content) {
  await commit(await stage.client(), count, () => frames.publish(1, { ...content, isPersistent: true }));
}

function transaction(stage, count) {
  return {
    'commit publishes': async () => {
      await declareBound(stage, 1);
      await commitPublishes(stage, count, { routingKey: 'tested0' });
    },
    'commit acknowledgements': async () =>
      commit(await consumeAll(stage, 1, count), count, (i) => frames.ack(1, i + 1, false)),
    'commit one message of 100 kB for each 100': () =>
      commitPublishes(stage, count / 100, { routingKey: 'tested0', body: large }),
  };
}

function stream(stage, count) {
  const fill = (length) => stage.publish(length, () => ({ routingKey: 'stream', body: small, isPersistent: true }));
  return {
    fill: async () => {
      await (await stage.channel('leader')).assertQueue('stream', { arguments: { 'x-queue-type': 'stream' } });
      await fill(count);
    },
    replay: async () => {
      const client = await stage.client();
      let tag = 0;
      client.onMethod = (id) => id === frames.id.deliver && ++tag % 5000 === 0 && client.write(frames.ack(1, tag));
      const args = frames.table([['x-stream-offset', frames.textValue('first')]]);
      client.write(Buffer.concat([frames.prefetch(1, 20_000), frames.consume(1, 'stream', { args })]));
      await Promise.race([stage.until(() => tag >= count), client.failed]);
      client.close();
    },
    'the leader crashes and returns': async () => {
      await stage.end('leader', 'SIGKILL');
      await fill(count / 10);
      await stage.heal();
    },
    delete: async () => (await stage.channel()).deleteQueue('stream'),
  };
}

function mqtt(stage, count) {
  const retainedCount = 20 * count;
  const subscribers = [];
  let received = 0;
  const open = async () => {
    const client = await connectAsync(`mqtt://127.0.0.1:${stage.portOf('mqtt')}`, { reconnectPeriod: 0, keepalive: 0 });
    return client.on('message', () => received++).on('error', () => {});
  };
  const inGroups = async (total, size, run) => {
    for (let first = 0; first < total; first += size) {
      await Promise.all(Array.from({ length: Math.min(size, total - first) }, (_, i) => run(first + i)));
    }
  };
  const receive = async (wanted, cause) => {
    received = 0;
    const client = await open();
    await cause(client);
    await stage.until(() => received >= wanted);
    await client.endAsync();
  };
  const toAllSubscribers = (times, payload) => () =>
    receive(times * count, (client) => inGroups(times, times, () => client.publishAsync('news', payload, { qos: 1 })));
  return {
    subscribe: () =>
      inGroups(count, 100, async (i) => {
        subscribers[i] = await open();
        await subscribers[i].subscribeAsync('news', { qos: i % 2 });
      }),
    'one message of 100 kB to all': toAllSubscribers(1, large),
    '20 small messages to all': toAllSubscribers(20, small),
    'all disconnect': () => Promise.all(subscribers.map((client) => client.endAsync(true))),
    'retain 20 times as many messages': () =>
      receive(0, (client) =>
        inGroups(retainedCount, 1000, (i) => client.publishAsync(`state/${i}`, small, { qos: 1, retain: true })),
      ),
    'subscribe to all of them': () => receive(retainedCount, (client) => client.subscribeAsync('state/#')),
    'a node crashes and returns': () => stage.end('leader', 'SIGKILL').then(() => stage.heal()),
  };
}
