/** What a shovel does with messages. One node is source and destination, inside the process or over TCP. */
import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { test } from 'node:test';
import { uniqueName } from '../../support/raw-client/channel.ts';
import { connect } from '../../support/raw-client/connect.ts';
import { typed } from '../../support/raw-client/table.ts';
import { eventually } from '../../support/wait-for.ts';
import { type Keys, numbers, startShovels } from './support.ts';

const HEADERS = {
  ...Object.fromEntries([...'bBsuIilTfd'].map((tag) => [tag, typed(tag, 2)])),
  huge: typed('l', 2n ** 62n),
  decimal: typed('D', Buffer.from([2, 0, 0, 1, 1])),
  bytes: typed('x', Buffer.from([0, 255])),
  text: 'grüße',
  long: 'x'.repeat(70_000),
  flag: true,
  nothing: null,
  nested: { list: [typed('s', 1), { inner: typed('f', 0.5) }] },
};
const PROPERTIES = {
  ...{ contentType: 'a', contentEncoding: 'b', deliveryMode: 2, priority: 3, correlationId: 'c', replyTo: 'd' },
  ...{ expiration: '600000', messageId: 'e', timestamp: 4, type: 'f', userId: 'guest', appId: 'g', clusterId: 'h' },
};
const FULL = { 'x-max-length': 3, 'x-overflow': 'reject-publish' };

test('shovels', { concurrency: 4 }, async (t) => {
  const { api, pair, uri, statusOf } = await startShovels(t, { cluster_name: 'here' });
  const remote = { 'src-uri': uri, 'dest-uri': `${uri}?frame_max=100000` };
  const tests: Promise<void>[] = [];
  const it = (title: string, run: () => Promise<void>) => tests.push(t.test(title, run));
  const untilGone = (name: string) => eventually(undefined, () => statusOf(name));

  for (const [title, keys] of Object.entries({
    'inside the node': {},
    'over TCP': remote,
    'with an added header': { ...remote, 'dest-add-timestamp-header': true },
  })) {
    it(`messages keep their bodies, properties and types of headers ${title}`, async () => {
      const { channel, from, to, set, holds } = await pair();
      const bodies = [0, 1, 99_992, 131_065, 3_000_000].map((bytes) => randomBytes(bytes));
      const properties = { ...PROPERTIES, headers: HEADERS };
      channel.publish({ routingKey: to, properties });
      for (const body of bodies) channel.publish({ routingKey: from, properties, body });
      await set(keys);
      await holds(to, bodies.length + 1);
      const original = (await channel.mustGet(to)).properties.toObject();
      for (const body of bodies) {
        const { content, properties } = await channel.mustGet(to);
        const { 'x-shovelled-timestamp': _, ...headers } = properties.typedHeaders;
        assert.deepEqual({ ...properties.toObject(), headers }, original);
        assert.ok(content.body.equals(body));
      }
    });
  }

  it('forward headers list the shovels, newest first and without passwords, and properties are replaced', async () => {
    const { channel, name, from, to, set } = await pair();
    const startedAt = Math.floor(Date.now() / 1000);
    await set({
      'src-uri': `${uri.replace('//', '//guest:guest@')}/%2F?heartbeat=20`,
      'add-forward-headers': true,
      'add-timestamp-header': true,
      'publish-properties': { delivery_mode: 2, app_id: 'new' },
    });
    const earlier = { 'shovel-name': 'earlier' };
    channel.publish({
      routingKey: from,
      properties: { appId: 'old', type: 't', headers: { 'x-shovelled': [earlier] } },
    });
    await channel.consume(to);
    const { properties } = await channel.nextDelivery();
    const { headers: _, ...others } = properties.toObject();
    assert.deepEqual(others, { deliveryMode: 2, type: 't', appId: 'new' });
    const own = { 'shovelled-by': 'here', 'shovel-type': 'dynamic', 'shovel-name': name, 'shovel-vhost': '/' };
    const sides = { 'src-uri': `${uri}/%2F`, 'dest-uri': 'amqp://', 'src-queue': from, 'dest-queue': to };
    assert.deepEqual(properties.headers['x-shovelled'], [{ ...own, ...sides }, earlier]);
    const { tag, value } = properties.typedHeaders['x-shovelled-timestamp']!;
    assert.ok(tag === 'l' && Math.abs(Number(value) - startedAt) < 120, `${tag} ${value}`);
  });

  for (const mode of ['on-confirm', 'on-publish', 'no-ack']) {
    it(`${mode} moves messages once and in order`, async () => {
      const { channel, from, to, set, fill, holds, until, remove } = await pair();
      await fill(...numbers(300));
      await set({ ...remote, 'ack-mode': mode, 'src-prefetch-count': 7 });
      await until({ state: 'running', forwarded: 300, pending: 0, oldest_unconfirmed_ms: 0, last_error: null });
      await remove();
      await holds(from, 0);
      assert.deepEqual(await channel.drain(to), numbers(300));
    });

    it(`${mode} sends refused messages again, and keeps them in the source only with on-confirm`, async () => {
      const { channel, from, to, set, fill, holds, until, remove } = await pair(FULL);
      await fill('first');
      await set({ 'ack-mode': mode });
      // The prefetch grows after the first confirm. Only then does the shovel take all further messages at once.
      const prefetches = async () =>
        (await api.ok('GET', `/api/queues/%2F/${from}`)).consumer_details.map(
          ({ prefetch_count }: { prefetch_count: number }) => prefetch_count !== 1,
        );
      await eventually([true], prefetches);
      await fill(...numbers(7));
      await until({ state: 'running', forwarded: 3, pending: 5, blocked_status: 'blocked', last_error: /refused/ });
      await channel.call('queue.purge', { queue: to });
      await until({ forwarded: 6, pending: 2 });
      await remove();
      await holds(from, mode === 'on-confirm' ? 2 : 0);
    });
  }

  it('the pauses between retries grow, and the status shows the age of the oldest message', async () => {
    const { name, set, fill } = await pair(FULL);
    await fill(...numbers(4));
    await set();
    await eventually(true, async () => (await statusOf(name)).refused >= 5);
    const { refused, oldest_unconfirmed_ms: ageMs, failures } = await statusOf(name);
    // The pauses are 100, 200, 400 ms and so on. A timer may fire a little early.
    assert.ok(ageMs >= 90 * (2 ** (refused - 1) - 1), `${refused} refusals in ${ageMs} ms`);
    assert.equal(failures, 0);
  });

  const deadLettering = (dead: string) => ({
    ...{ 'x-max-length': 3, 'x-overflow': 'reject-publish-dlx' },
    ...{ 'x-dead-letter-exchange': '', 'x-dead-letter-routing-key': dead },
  });

  it('a message that a full queue of this cluster dead-letters counts as forwarded', async () => {
    const dead = uniqueName('dead');
    const { channel, set, fill, holds, until } = await pair(deadLettering(dead));
    await channel.declareQueue({ queue: dead });
    await fill(...numbers(5));
    await set();
    await until({ forwarded: 5, refused: 0 });
    await holds(dead, 2);
  });

  it('a full queue of another broker gets a message again only when it has room', async () => {
    const dead = uniqueName('dead');
    const { channel, name, to, set, fill, holds, until } = await pair(deadLettering(dead));
    await channel.declareQueue({ queue: dead });
    await fill(...numbers(5));
    await set(remote);
    await eventually(true, async () => (await statusOf(name)).oldest_unconfirmed_ms > 500);
    await until({ refused: 2, blocked_status: 'blocked' });
    for (const forwarded of [4, 5]) {
      await channel.mustGet(to);
      await until({ forwarded, refused: 2 });
    }
    await holds(dead, 2);
  });

  it('a message that waits for a full queue of an exchange is not repeated in its other queues', async () => {
    const { channel, name, to, set, fill, holds, until } = await pair(FULL);
    const [exchange, other] = [await channel.declareExchange('fanout'), await channel.declareQueue()];
    for (const queue of [to, other]) await channel.bind(queue, exchange);
    await fill(...numbers(5));
    await set({ 'dest-queue': undefined, 'dest-exchange': exchange });
    await eventually(true, async () => (await statusOf(name)).oldest_unconfirmed_ms > 300);
    await holds(other, 5);
    await channel.call('queue.purge', { queue: to });
    await until({ forwarded: 5 });
    assert.deepEqual([await channel.drain(to), await channel.drain(other)], [['3', '4'], numbers(5)]);
  });

  it('a deleted destination queue is declared again, and gets the message', async () => {
    const { channel, to, set, fill, until } = await pair();
    await set(remote);
    await until({ state: 'running' });
    await channel.call('queue.delete', { queue: to });
    await fill('kept');
    await until({ state: 'running', forwarded: 1, last_error: /no route/ });
    assert.deepEqual(await channel.drain(to), ['kept']);
  });

  for (const [title, keysOf] of Object.entries<(queue: string) => Keys>({
    predeclared: () => ({ 'dest-predeclared': true }),
    'named by a routing key': (queue) => ({ 'dest-queue': undefined, 'dest-exchange': '', 'dest-exchange-key': queue }),
  })) {
    it(`messages wait, without further deliveries, for a deleted queue that is ${title}`, async () => {
      const { channel, from, to, set, fill, holds, until } = await pair();
      await set(keysOf(to));
      await until({ state: 'running' });
      await channel.call('queue.delete', { queue: to });
      await fill('kept');
      await until({ state: 'terminated', reason: /no queue/, forwarded: 0 });
      await until({ pending: 1 });
      await channel.declareQueue({ queue: to });
      await until({ state: 'running', forwarded: 1 });
      await Promise.all([holds(from, 0), holds(to, 1)]);
    });
  }

  it('messages wait for a missing exchange, keep their keys, and are counted if its bindings pass them over', async () => {
    const { channel, from, to, set, fill, until } = await pair();
    const exchange = uniqueName('late');
    await fill('dropped');
    await set({ ...remote, 'dest-queue': undefined, 'dest-exchange': exchange });
    await until({ pending: 1, last_error: /no exchange/ });
    await channel.declareExchange('direct', { exchange });
    await channel.bind(to, exchange, 'other');
    await until({ pending: 0, unroutable: 1, forwarded: 0, failures: 0, last_error: /dropped.*no route/ });
    await channel.bind(to, exchange, from);
    await fill('routed');
    await channel.consume(to);
    assert.equal((await channel.nextDelivery()).body, 'routed');
  });

  for (const [where, keys] of Object.entries({ 'this cluster': {}, 'another Warren': remote })) {
    it(`messages with their own keys wait until an exchange of ${where} has a binding`, async () => {
      const { channel, from, to, set, fill, until } = await pair();
      const exchange = await channel.declareExchange('topic');
      await fill(...numbers(50));
      await set({ ...keys, 'dest-queue': undefined, 'dest-exchange': exchange });
      await until({ blocked_status: 'blocked', forwarded: 0, unroutable: 0, last_error: /no route/ });
      await channel.bind(to, exchange, from);
      await until({ forwarded: 50, unroutable: 0, pending: 0 });
      assert.deepEqual(await channel.drain(to), numbers(50));
    });
  }

  it('without dest-queue, messages wait for the queue of their name in the other virtual host', async () => {
    const { name, from, set, fill, until } = await pair();
    await api.ok('PUT', `/api/vhosts/${name}`, {});
    await fill(...numbers(25));
    await set({ 'dest-uri': `amqp:///${name}`, 'dest-queue': undefined });
    await until({ blocked_status: 'blocked', forwarded: 0, last_error: new RegExp(`no route for the key '${from}'`) });
    await api.ok('PUT', `/api/queues/${name}/${from}`, { durable: true });
    await until({ forwarded: 25, unroutable: 0, pending: 0 });
    await eventually(25, async () => (await api.ok('GET', `/api/queues/${name}/${from}`)).messages);
  });

  it('messages wait for a route of dest-exchange-key, but only with on-confirm', async () => {
    const [safe, lossy] = [await pair(), await pair()];
    const { channel, to } = safe;
    const exchange = await channel.declareExchange('direct');
    const keys = { ...remote, 'dest-queue': undefined, 'dest-exchange': exchange, 'dest-exchange-key': 'fixed' };
    for (const { fill } of [safe, lossy]) await fill(...numbers(25));
    await Promise.all([safe.set(keys), lossy.set({ ...keys, 'ack-mode': 'on-publish' })]);
    await safe.until({ blocked_status: 'blocked', forwarded: 0, last_error: /no route for the key 'fixed'/ });
    await lossy.until({ unroutable: 25, forwarded: 0, pending: 0 });
    await channel.bind(to, exchange, 'fixed');
    await safe.until({ unroutable: 0, forwarded: 25, pending: 0 });
    assert.deepEqual(await channel.drain(to), numbers(25));
  });

  it('a message that waits for a missing queue does not repeat the messages for other queues', async () => {
    const { channel, from, to, set, until } = await pair();
    const [exchange, late] = [await channel.declareExchange('fanout'), uniqueName('late')];
    await channel.bind(from, exchange);
    for (const [i, routingKey] of [to, to, late, to].entries()) channel.publish({ exchange, routingKey, body: `${i}` });
    await set({ 'dest-queue': undefined, 'dest-exchange': '' });
    await until({ blocked_status: 'blocked', forwarded: 3, pending: 1 });
    await channel.declareQueue({ queue: late });
    await until({ forwarded: 4, unroutable: 0, failures: 0 });
    assert.deepEqual([await channel.drain(to), await channel.drain(late)], [['0', '1', '3'], ['2']]);
  });

  for (const type of ['quorum', 'stream']) {
    it(`a message from a ${type} queue arrives as persistent, unless its sender has said otherwise`, async () => {
      const { channel, to, set } = await pair();
      const from = await channel.declareQueue({ durable: true, arguments: { 'x-queue-type': type } });
      for (const properties of [{}, { deliveryMode: 1 }]) channel.publish({ routingKey: from, properties });
      const start = type === 'stream' ? { 'x-stream-offset': 'first' } : {};
      await set({ ...remote, 'src-queue': from, 'src-consumer-args': start });
      await channel.consume(to);
      const modes = (await channel.nextDeliveries(2)).map(({ properties }) => properties.toObject().deliveryMode);
      assert.deepEqual(modes, [2, 1]);
    });
  }

  it('missing queues are declared with their arguments, and a deleted source is declared again', async () => {
    const { channel, name, set, until } = await pair();
    const [from, to] = [`${name}-from`, `${name}-to`];
    await set({ 'src-queue': from, 'dest-queue': to, 'dest-queue-args': { 'x-queue-type': 'quorum' } });
    await until({ state: 'running' });
    const { durable, type } = await api.ok('GET', `/api/queues/%2F/${to}`);
    assert.deepEqual([durable, type], [true, 'quorum']);
    await channel.call('queue.delete', { queue: from });
    await until({ state: 'running', failures: 1, last_error: /deleted/ });
    assert.equal((await channel.inspect(from)).consumers, 1);
  });

  for (const [keys, count] of [
    [{ 'src-delete-after': 10 }, 10],
    [{ 'src-delete-after': 10, 'src-prefetch-count': 3, 'ack-mode': 'on-publish' }, 10],
    [{ 'src-delete-after': 0 }, 0],
    [{ 'src-delete-after': 'queue-length' }, 50],
  ] as const) {
    it(`${JSON.stringify(keys)} moves ${count} of 50 messages and deletes the shovel`, async () => {
      const { channel, name, from, to, path, set, fill } = await pair();
      await fill(...numbers(50));
      await set({ ...remote, ...keys });
      await untilGone(name);
      assert.equal((await api.request('GET', path)).status, 404);
      assert.deepEqual(await channel.drain(to), numbers(count));
      const next = await channel.get(from);
      if (!('src-prefetch-count' in keys)) assert.notEqual(next?.flag('redelivered'), true);
      assert.deepEqual([next?.body ?? [], await channel.drain(from)].flat(), numbers(50).slice(count));
    });
  }

  it('no-ack with queue-length leaves later messages in the source', async () => {
    const { channel, name, from, to, set, fill, holds, until } = await pair();
    // The shovel counts two ready messages while an exclusive consumer, which holds a third, keeps it out.
    await channel.qos(1);
    await channel.consume(from, { exclusive: true });
    channel.publishTo(from, ...numbers(3));
    await channel.nextDelivery();
    await set({ 'ack-mode': 'no-ack', 'src-delete-after': 'queue-length' });
    await until({ last_error: /exclusive/ });
    await fill('later');
    await channel.close();
    await channel.reopen();
    await untilGone(name);
    await Promise.all([holds(from, 2), holds(to, 2)]);
  });

  it('the count of src-delete-after continues after a restart', async () => {
    const { name, from, to, set, fill, holds, until } = await pair();
    await set({ 'src-delete-after': 5 });
    await fill(...numbers(3));
    await until({ remaining: 2 });
    await api.ok('DELETE', `/api/shovels/vhost/%2F/${name}/restart`);
    await fill(...numbers(3));
    await untilGone(name);
    await Promise.all([holds(from, 1), holds(to, 5)]);
  });

  it('messages of an exchange wait while the shovel is down, and its queue follows the definition', async () => {
    const { channel, name, to, set, until, holds } = await pair();
    const exchange = await channel.declareExchange('topic');
    const queue = `shovel: ${name} -> here:/`;
    const keys = { 'src-queue': undefined, 'src-exchange': exchange, 'src-exchange-key': 'a.*' };
    await set(keys);
    await until({ state: 'running', src_exchange: exchange, src_exchange_key: 'a.*' });
    await set({ ...keys, 'dest-uri': 'amqp:///missing' });
    await until({ state: 'terminated' });
    for (const routingKey of ['a.1', 'b.1']) channel.publish({ exchange, routingKey, body: routingKey });
    await holds(queue, 1);
    await set({ ...keys, 'src-exchange-key': 'b.*' });
    await until({ state: 'running', forwarded: 1 });
    for (const routingKey of ['a.2', 'b.2']) channel.publish({ exchange, routingKey, body: routingKey });
    await holds(to, 2);
    assert.deepEqual(await channel.drain(to), ['a.1', 'b.2']);
  });

  /** Returns a shovel that reads an exchange, and has 5 messages for a full queue. */
  const backedUp = async () => {
    const shovel = await pair(FULL);
    const exchange = await shovel.channel.declareExchange('fanout');
    const keys = { 'src-queue': undefined, 'src-exchange': exchange };
    await shovel.set(keys);
    await shovel.until({ state: 'running' });
    for (const body of numbers(8)) shovel.channel.publish({ exchange, body });
    await shovel.until({ forwarded: 3, blocked_status: 'blocked' });
    const own = `shovel: ${shovel.name} -> here:/`;
    const ownStatus = async () => (await api.request('GET', `/api/queues/%2F/${encodeURIComponent(own)}`)).status;
    const bindings = () => api.ok('GET', `/api/exchanges/%2F/${exchange}/bindings/source`);
    return { ...shovel, keys, own, ownStatus, bindings };
  };

  for (const [title, change] of Object.entries({
    'a queue': {},
    'another broker': { 'src-uri': 'amqp:///other', 'src-queue': undefined, 'src-exchange': 'amq.fanout' },
  })) {
    it(`when its source becomes ${title}, a shovel forwards the waiting messages and deletes their queue`, async () => {
      const { channel, to, set, ownStatus, bindings } = await backedUp();
      await api.ok('PUT', '/api/vhosts/other', {});
      await set(change);
      await eventually([], bindings);
      await channel.consume(to, { noAck: true });
      const bodies = (await channel.nextDeliveries(8)).map(({ body }) => body);
      assert.deepEqual(bodies.sort(), numbers(8));
      await eventually(404, ownStatus);
    });
  }

  it('a former queue whose messages cannot be forwarded stays, and the status names it', async () => {
    const { channel, name, keys, own, to, set, holds, until, bindings } = await backedUp();
    await set({ ...keys, 'dest-uri': 'amqp:///missing' });
    await until({ state: 'terminated' });
    await set({ 'dest-queue': `${to}-new` });
    await until({ state: 'running', last_error: new RegExp(`behind.*'shovel: ${name} -> here:/'`) });
    await holds(own, 5);
    assert.deepEqual([await bindings(), (await channel.inspect(own)).consumers], [[], 0]);
  });

  it('a shovel keeps its queue if the new URI leads to the same broker', async () => {
    const { channel, keys, own, to, set, until, bindings } = await backedUp();
    await set({ ...keys, 'src-uri': uri, 'dest-queue': `${to}-new` });
    await until({ state: 'running', src_uri: uri, forwarded: 8 });
    assert.deepEqual(await channel.drain(`${to}-new`), numbers(8).slice(3));
    assert.equal((await bindings())[0].destination, own);
  });

  it('a shovel copies a stream from an offset into another stream, whose messages get their own offsets', async () => {
    const { channel, set, until } = await pair();
    const stream = { 'x-queue-type': 'stream' };
    const [from, to] = [await channel.declareQueue({ durable: true, arguments: stream }), uniqueName('copy')];
    channel.publishTo(from, ...numbers(30));
    await set({
      ...{ 'src-queue': from, 'src-consumer-args': { 'x-stream-offset': 10 }, 'src-prefetch-count': 5 },
      ...{ 'dest-queue': to, 'dest-queue-args': stream },
    });
    await until({ forwarded: 20, pending: 0 });
    await channel.qos(20);
    await channel.consume(to, { arguments: { 'x-stream-offset': 'first' } });
    assert.deepEqual(
      (await channel.nextDeliveries(20)).map(({ body, properties }) => [
        body,
        Number(properties.headers?.['x-stream-offset']),
      ]),
      numbers(20).map((_, offset) => [String(offset + 10), offset]),
    );
    assert.equal((await channel.inspect(from)).messages, 30);
  });

  it('with offset tracking, each shovel of a stream continues after its own last message', async () => {
    const shovels = [await pair(), await pair()] as const;
    const { channel } = shovels[0];
    const stream = await channel.declareQueue({ durable: true, arguments: { 'x-queue-type': 'stream' } });
    const tracked = { 'x-stream-offset': 'first', 'x-stream-automatic-offset-tracking': true };
    const stored = () => api.ok('GET', `/api/operations/list_stream_tracking/%2F?stream=${stream}`);
    for (const round of [['a', 'b'], ['c']]) {
      channel.publishTo(stream, ...round);
      const last = (await channel.inspect(stream)).messages - 1;
      for (const { name, to, path, set } of shovels) {
        await set({ 'src-queue': stream, 'src-consumer-args': tracked });
        await eventually(
          last,
          async () => (await stored()).find((it: Keys) => it.name === `shovel-${name}`)?.tracking_value,
        );
        await api.ok('DELETE', path);
        await eventually(0, async () => (await channel.inspect(stream)).consumers);
        assert.deepEqual(await channel.drain(to), round);
      }
    }
  });

  it('a stored message whose delivery time is no time does not stop a shovel over TCP', async () => {
    const { channel, from, to, set, holds, fill } = await pair();
    const address = { host: '127.0.0.1', port: Number(new URL(uri).port) };
    const ofRabbit = await connect(address, { clientProperties: { connection_name: 'Shovel old' } });
    t.after(() => ofRabbit.destroy());
    const properties = { headers: { 'x-opt-delivery-time': 'tomorrow' } };
    (await ofRabbit.openChannel()).publish({ routingKey: from, properties, body: 'odd' });
    await holds(from, 1);
    await fill('next');
    await set(remote);
    await holds(to, 2);
    assert.deepEqual(await channel.drain(to), ['odd', 'next']);
  });

  await Promise.all(tests);
});
