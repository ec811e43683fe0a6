/**
 * A destination that takes nothing costs no message. The source is a quorum queue on another node, with a delivery limit
 * of 1. A message that was returned to it would arrive with the header x-delivery-count, or not at all.
 */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { type AddressInfo, connect, createServer, type Socket } from 'node:net';
import { test } from 'node:test';
import { type Keys, numbers, startShovels } from '../../plugins/shovel/support.ts';
import { eventually } from '../../support/wait-for.ts';

const LIMITED = { 'x-queue-type': 'quorum', 'x-delivery-limit': 1 };
const FULL = { 'x-max-length': 2, 'x-overflow': 'reject-publish' };

test('a link whose destination takes nothing', async (t) => {
  const there = await startShovels(t, { cluster_name: 'there' });
  const here = await startShovels(t, { max_message_size: 2_000_000 }, ['rabbitmq_federation']);
  const source = await there.connection.openChannel();
  const restart = (name: string) => here.api.ok('DELETE', `/api/shovels/vhost/%2F/${name}/restart`);

  const setUp = async (sourceArguments: Keys = LIMITED, destinationArguments = {}, flags: Keys = { durable: true }) => {
    const shovel = await here.pair(destinationArguments);
    const { channel, to } = shovel;
    const queue = await source.declareQueue({ ...flags, arguments: sourceArguments as never });
    const ready = async () => (await source.inspect(queue)).messages;
    return {
      ...shovel,
      queue,
      ready,
      set: (keys: Keys = {}) => shovel.set({ 'src-uri': there.uri, 'src-queue': queue, ...keys }),
      fill: async (...bodies: string[]) => {
        source.publishTo(queue, ...bodies);
        await ready();
      },
      untilPrefetch: (count: number) =>
        eventually([count], async () => {
          const consumers: { queue: Keys; prefetch_count: number }[] = await there.api.ok('GET', '/api/consumers');
          return consumers.flatMap((it) => (it.queue['name'] === queue ? it.prefetch_count : []));
        }),
      /** Consumes the destination, and checks that these messages arrive from their first delivery. */
      expect: async (bodies: readonly string[]) => {
        await channel.consume(to, { noAck: true });
        const deliveries = await channel.nextDeliveries(bodies.length);
        assert.deepEqual(
          deliveries.map(({ body, properties }) => [body, Number(properties.headers?.['x-delivery-count'] ?? 0)]),
          bodies.map((body) => [body, 0]),
        );
      },
    };
  };

  for (const [title, keys] of Object.entries<Keys>({
    'inside the node': {},
    'over TCP': { 'dest-uri': here.uri },
    'with no-ack': { 'ack-mode': 'no-ack', 'src-prefetch-count': 0 },
  })) {
    await t.test(`takes nothing during an alarm ${title}, however often it restarts`, async () => {
      const { name, set, fill, ready, until, expect } = await setUp();
      await fill(...numbers(20));
      here.alarms.set('disk', true);
      await set(keys);
      for (let round = 0; round < 3; round++) {
        await until({ state: 'running', blocked_status: 'blocked', pending: 0 });
        const tasks: Keys[] = await here.api.ok('GET', '/api/tasks');
        assert.equal(tasks.find((task) => task['name'] === name)?.['state'], 'blocked');
        assert.equal(await ready(), 20);
        await restart(name);
      }
      here.alarms.set('disk', false);
      await expect(numbers(20));
    });
  }

  await t.test('keeps a consumer with a prefetch of 1 in an alarm, so an auto-delete queue stays', async () => {
    const { set, fill, ready, until, untilPrefetch, expect } = await setUp({}, {}, { autoDelete: true });
    await set();
    await untilPrefetch(1);
    await fill('first');
    await untilPrefetch(1000);
    here.alarms.set('disk', true);
    await untilPrefetch(1);
    await fill(...numbers(20));
    await until({ pending: 1, blocked_status: 'blocked' });
    assert.equal(await ready(), 19);
    here.alarms.set('disk', false);
    await expect(['first', ...numbers(20)]);
  });

  await t.test('federation takes nothing during an alarm', async () => {
    const { channel, to, queue, fill, ready, expect } = await setUp();
    const link = async () => (await here.api.ok('GET', '/api/federation-links'))[0]?.status;
    await fill(...numbers(20));
    here.alarms.set('disk', true);
    const arrived = expect(numbers(20));
    await eventually(1, async () => (await here.api.ok('GET', `/api/queues/%2F/${to}`)).consumers);
    await here.api.ok('PUT', '/api/parameters/federation-upstream/%2F/up', { value: { uri: there.uri, queue } });
    await here.api.ok('PUT', '/api/policies/%2F/up', {
      pattern: `^${to}$`,
      definition: { 'federation-upstream': 'up' },
    });
    await eventually('running', link);
    await eventually(true, async () => JSON.stringify(await here.api.ok('GET', '/api/tasks')).includes('"blocked":1'));
    assert.equal(await ready(), 20);
    here.alarms.set('disk', false);
    await arrived;
    await channel.close();
  });

  await t.test('keeps its deliveries while it replaces the connection to the destination', async () => {
    const { name, set, fill, until, expect } = await setUp(LIMITED, FULL);
    await fill(...numbers(6));
    await set({ 'dest-uri': here.uri, 'reconnect-delay': 1 });
    await until({ forwarded: 2, blocked_status: 'blocked' });
    for (const failures of [1, 2]) {
      const connections: Keys[] = await here.api.ok('GET', '/api/connections');
      const own = connections.find((it) => it['user_provided_name'] === `Shovel ${name}`)!;
      await here.api.ok('DELETE', `/api/connections/${encodeURIComponent(String(own['name']))}`);
      await until({ state: 'running', failures });
    }
    await expect(numbers(6));
  });

  await t.test('counts one failure for a connection that is lost while it declares the destination', async (t) => {
    const { to, set, fill, until, expect } = await setUp();
    const sockets: Socket[] = [];
    const proxy = createServer((socket) => {
      const isSecond = sockets.push(socket) === 2;
      const upstream = connect(here.node.ports.amqp, '127.0.0.1');
      socket.on('data', (chunk) => (isSecond && chunk.includes(to) ? socket.destroy() : upstream.write(chunk)));
      socket.on('error', () => {}).on('close', () => upstream.destroy());
      upstream.on('error', () => {}).pipe(socket);
    });
    await once(proxy.listen(0, '127.0.0.1'), 'listening');
    t.after(() => void proxy.close());
    await set({ 'dest-uri': `amqp://127.0.0.1:${(proxy.address() as AddressInfo).port}`, 'reconnect-delay': 1 });
    await until({ state: 'running' });
    sockets[0]!.destroy();
    await eventually(3, async () => sockets.length);
    await fill('a');
    await expect(['a']);
    await until({ state: 'running', failures: 2 });
  });

  await t.test('takes nothing more after the consumer timeout of the source', async () => {
    const { name, channel, to, set, fill, ready, until } = await setUp({ ...LIMITED, 'x-consumer-timeout': 300 }, FULL);
    channel.publishTo(to, 'a', 'b');
    await fill(...numbers(3));
    await set();
    await eventually(true, async () => (await here.statusOf(name))?.refused > 0);
    await eventually(3, ready); // the source has taken its delivery back
    const { refused } = await here.statusOf(name);
    await eventually(true, async () => (await here.statusOf(name)).refused > refused);
    assert.equal(await ready(), 3);
    await channel.consume(to, { noAck: true });
    const bodies = (await channel.nextDeliveries(6)).map(({ body }) => body);
    assert.deepEqual(bodies, ['a', 'b', '0', '0', '1', '2']);
    await until({ failures: 0 });
  });

  await t.test('holds about 16 MiB of large messages, also without a prefetch', async () => {
    const { name, set, fill, ready, until } = await setUp(LIMITED, FULL);
    await fill(...numbers(30).map((text) => text.padEnd(1024 * 1024)));
    await set({ 'src-prefetch-count': 0 });
    await until({ forwarded: 2, blocked_status: 'blocked' });
    assert.ok((await here.statusOf(name)).pending <= 20);
    assert.ok((await ready()) >= 8);
  });

  await t.test('holds a message that is too large, and says so', async () => {
    const { set, fill, ready, until } = await setUp();
    await fill('x'.repeat(2_000_001), 'later');
    await set();
    await until({ state: 'terminated', reason: /at most 2000000 \(max_message_size\)/, pending: 1, failures: 1 });
    assert.equal(await ready(), 1);
  });

  await t.test('tells a stream from a queue whose messages have offsets, when it changes the prefetch', async () => {
    for (const type of ['stream', 'quorum']) {
      const { set, queue, untilPrefetch, expect } = await setUp({ 'x-queue-type': type });
      await set();
      await untilPrefetch(1);
      const properties = { headers: { 'x-stream-offset': 7 } };
      for (const body of numbers(20)) source.publish({ routingKey: queue, body, properties });
      await expect(numbers(20));
      await untilPrefetch(1000);
    }
  });
});
