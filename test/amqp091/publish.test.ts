/**
 * Publishing on a channel: intact messages, cached routes, batched confirms, transactions and back-pressure.
 */
import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { test } from 'node:test';
import { COMMITTED_PER_TURN_MAX } from '../../node/amqp091/publishing/channel-publish.ts';
import { PublishResult } from '../../node/broker/front-end/session.ts';
import { methodFrame } from '../../proto/amqp091/frame-writer.ts';
import type { Method } from '../../proto/amqp091/methods.generated.ts';
import { encodeProperties } from '../../proto/amqp091/properties.ts';
import type { Message } from '../../proto/entry/message.ts';
import { bodyFrame, headerFrame, openClient, publishFrames, TestClient } from './support/client.ts';

const { pending, rejected, unroutable } = PublishResult;
const confirmSelect: Method = { name: 'confirm.select', noWait: true };

function short(methods: readonly Method[]): string[] {
  return methods.map((method) => {
    if (method.name === 'basic.ack') return `ack ${method.deliveryTag}${method.multiple ? ' multiple' : ''}`;
    if (method.name === 'basic.nack') return `nack ${method.deliveryTag}${method.multiple ? ' multiple' : ''}`;
    return method.name;
  });
}

test('a publish gives the same message for any split of its bytes', async () => {
  const frames = publishFrames(1, 'hello', { routingKey: 'key', properties: { contentType: 'text/plain' } });
  for (let cut = 1; cut < frames.length; cut++) {
    const client = await openClient();
    client.raw(frames.subarray(0, cut));
    client.raw(frames.subarray(cut));
    const [{ message } = assert.fail('nothing published')] = client.session.publishers[0]!.published;
    assert.equal(message.body().toString(), 'hello');
    assert.equal(message.address.routingKey, 'key');
    assert.equal(message.isFramed, true);
  }
});

for (const readBytes of [2047, 40_001, 131_080, 262_144]) {
  test(`messages of mixed sizes stay intact if reads of ${readBytes} bytes share one buffer`, async () => {
    const client = await (await openClient({ maxMessageBytes: 2_000_000 })).openChannel(2);
    const sizes = [262_144, 262_144, 200_000, 5, 140_000, 262_145, 600_000, 1_100_000, 0, 50_000, 262_144, 131_073, 9];
    const bodies = sizes.map((size) => randomBytes(size).toString('latin1'));
    const frames = bodies.flatMap((body, index) => {
      const channel = index % 3 === 2 ? 2 : 1;
      const publish = publishFrames(channel, '', { routingKey: `key ${index}` });
      const method = publish.subarray(0, -headerFrame(channel, 0).length);
      const pieces = body.match(/.{1,131064}/gs) ?? [];
      const header = headerFrame(channel, body.length, { messageId: String(index) });
      return [method, header, ...pieces.map((piece) => bodyFrame(channel, piece))];
    });
    const input = Buffer.concat(frames);
    const borrowed: boolean[] = [];
    for (let at = 0; at < input.length; at += readBytes) {
      borrowed.push(client.socket.lend(input.subarray(at, at + readBytes)));
      if (client.socket.isPaused) await client.settle();
    }
    assert.deepEqual(await client.names(), []);
    const messages = client.session.publishers.flatMap(({ published }) => published.map(({ message }) => message));
    const indexOf = (message: Message): number => bodies.indexOf(message.body().toString('latin1'));
    assert.deepEqual(
      messages.map((message) => [indexOf(message), message.properties()]).sort(([a], [b]) => Number(a) - Number(b)),
      sizes.map((_, index) => [index, encodeProperties({ messageId: String(index) })]),
    );
    // The first body is known after one read. No further read needs a buffer until the large bodies end.
    assert.equal(borrowed.lastIndexOf(false, 700_000 / readBytes), 0);
  });
}

test('bodies in several frames are joined, in parts of at most 256 KiB', async () => {
  const client = await openClient();
  const body = Buffer.from(Array.from({ length: 700_000 }, (_, i) => (i * 7) & 0xff)).toString('latin1');
  const method = methodFrame(1, {
    name: 'basic.publish',
    exchange: '',
    routingKey: 'q',
    mandatory: false,
    immediate: false,
  });
  client.raw(Buffer.concat([method, headerFrame(1, body.length, { deliveryMode: 2 })]));
  for (let at = 0; at < body.length; at += 100_000) client.raw(bodyFrame(1, body.slice(at, at + 100_000)));
  await client.settle();
  const { message } = client.session.publishers[0]!.published[0]!;
  assert.equal(message.body().toString('latin1') === body, true);
  assert.equal(message.isPersistent, true);
  const parts = [message.bodyEnd - message.bodyStart, ...message.bodyTail.map(({ length }) => length)];
  assert.ok(
    parts.every((bytes) => bytes <= 262_144),
    String(parts),
  );
});

test('a route is looked up once per exchange and key, and again when the topology changed', async () => {
  const client = await openClient();
  for (const routingKey of ['a', 'a', 'b', 'a', 'b']) client.publish(1, 'x', { routingKey });
  const publisher = client.session.publishers[0]!;
  assert.equal(publisher.routed, 2);
  publisher.generation++;
  client.publish(1, 'x', { routingKey: 'a' });
  client.publish(1, 'x', { routingKey: 'a' });
  assert.equal(publisher.routed, 3);
  assert.deepEqual(
    publisher.published.map(({ message }) => message.address.routingKey),
    ['a', 'a', 'b', 'a', 'b', 'a', 'a'],
  );
});

test('an invalid publish closes the channel and names basic.publish', async () => {
  const cases = [
    [publishFrames(1, 'x', { exchange: 'missing' }), "404 NOT_FOUND - no exchange 'missing' in vhost '/'"],
    [
      publishFrames(1, 'x', { properties: { userId: 'other' } }),
      "406 PRECONDITION_FAILED - user_id property set to 'other' but authenticated user was 'guest'",
    ],
    [
      publishFrames(1, 'x', { properties: { expiration: 'abc' } }),
      "406 PRECONDITION_FAILED - invalid expiration 'abc': no_integer",
    ],
    [
      publishFrames(1, 'x', { properties: { replyTo: 'amq.rabbitmq.reply-to' } }),
      '406 PRECONDITION_FAILED - fast reply consumer does not exist',
    ],
    [
      publishFrames(1, 'x'.repeat(1500)),
      '406 PRECONDITION_FAILED - message size 1500 is larger than configured max size 1000',
    ],
    [
      Buffer.concat([
        publishFrames(1, '').subarray(0, -20 - 2), // the method alone
        headerFrame(1, 1500),
        bodyFrame(1, 'x'.repeat(1000)),
        bodyFrame(1, 'x'.repeat(500)),
      ]),
      '406 PRECONDITION_FAILED - message size 1500 is larger than configured max size 1000',
    ],
  ] as const;
  for (const [bytes, expected] of cases) {
    const client = await openClient({ maxMessageBytes: 1000 });
    client.raw(bytes);
    const { replyCode, replyText, classId, methodId } = await client.one('channel.close');
    assert.equal(`${replyCode} ${replyText}`, expected);
    assert.deepEqual([classId, methodId], [60, 40]);
  }
});

test('confirms of one turn are batched, except for out-of-order and unroutable messages', async () => {
  const cases = [
    { results: [], settle: [], expected: ['ack 5 multiple'] },
    { results: [rejected], settle: [], expected: ['nack 1', 'ack 5 multiple'] },
    { results: [0, 0, 0, 0, 0].map(() => pending), settle: [], expected: [] },
    {
      results: [1, 2, pending, 3, 4].map((r) => (r === pending ? pending : 1)),
      settle: [],
      expected: ['ack 2 multiple', 'ack 4', 'ack 5'],
    },
    { results: [pending], settle: [[1, true]], expected: ['ack 5 multiple'] },
    { results: [pending, pending], settle: [[2, true]], expected: ['ack 3', 'ack 4', 'ack 5', 'ack 2'] },
    {
      results: [pending, pending],
      settle: [
        [2, false],
        [1, true],
      ],
      expected: ['ack 1', 'nack 2', 'ack 5 multiple'],
    },
    {
      results: [rejected, rejected, 1, unroutable],
      settle: [],
      expected: ['ack 4', 'nack 2 multiple', 'ack 5 multiple'],
    },
    { results: [unroutable, unroutable], settle: [], expected: ['ack 1', 'ack 2', 'ack 5 multiple'] },
    {
      results: [pending, unroutable, pending],
      settle: [[1, true]],
      expected: ['ack 2', 'ack 1', 'ack 4', 'ack 5'],
    },
  ] as { results: PublishResult[]; settle: [number, boolean][]; expected: string[] }[];
  for (const { results, settle, expected } of cases) {
    const client = await openClient();
    client.send(1, confirmSelect);
    const publisher = client.session.publishers[0]!;
    publisher.results = results;
    client.raw(Buffer.concat(Array.from({ length: 5 }, () => publishFrames(1, 'x'))));
    for (const [token, isAccepted] of settle) publisher.sink.onPublishDone(token, isAccepted);
    assert.deepEqual(short(await client.methods()), expected);
  }
});

test('every publish is confirmed exactly once, whatever the order of answers', async () => {
  // 3,000 publishes answered in a scattered order over several turns.
  const client = await openClient();
  client.send(1, confirmSelect);
  const publisher = client.session.publishers[0]!;
  const count = 3000;
  publisher.results = Array.from({ length: count }, () => pending);
  for (let i = 0; i < count; i++) client.publish(1, 'x');
  const answered = new Map<number, string>();
  let unansweredFrom = 1;
  const order = Array.from({ length: count }, (_, i) => ((i * 1789) % count) + 1);
  for (let at = 0; at < count; at += 500) {
    for (const token of order.slice(at, at + 500)) publisher.sink.onPublishDone(token, token % 7 !== 0);
    for (const method of await client.methods()) {
      assert.ok(method.name === 'basic.ack' || method.name === 'basic.nack');
      const { deliveryTag, multiple, name } = method;
      for (let tag = multiple ? unansweredFrom : deliveryTag; tag <= deliveryTag; tag++) {
        if (!answered.has(tag)) answered.set(tag, name);
        else assert.ok(multiple, `tag ${tag} is answered twice`);
      }
      while (answered.has(unansweredFrom)) unansweredFrom++;
    }
  }
  const expected = Array.from({ length: count }, (_, i) => ((i + 1) % 7 === 0 ? 'basic.nack' : 'basic.ack'));
  assert.deepEqual(
    expected.map((_, i) => answered.get(i + 1)),
    expected,
  );
});

test('tags count from confirm.select, and earlier publishes are not confirmed', async () => {
  const client = await openClient();
  const publisher = client.session.publishers[0]!;
  publisher.results = [pending];
  client.publish(1, 'before');
  client.send(1, confirmSelect);
  client.publish(1, 'after');
  publisher.sink.onPublishDone(1, true);
  assert.deepEqual(short(await client.methods()), ['ack 1']);
});

test('a mandatory message without a queue comes back whole, before its ack', async () => {
  const client = await openClient();
  client.send(1, confirmSelect);
  client.session.publishers[0]!.results = [unroutable, unroutable];
  client.publish(1, 'quiet');
  client.publish(1, 'back', { exchange: 'e', routingKey: 'k', mandatory: true, properties: { messageId: 'm' } });
  const seen = await client.look();
  const [quiet, returned, header, body, ack] = seen;
  assert.equal(seen.length, 5);
  assert.deepEqual(quiet, { channel: 1, method: { name: 'basic.ack', deliveryTag: 1, multiple: false } });
  assert.deepEqual(returned, {
    channel: 1,
    method: { name: 'basic.return', replyCode: 312, replyText: 'NO_ROUTE', exchange: 'e', routingKey: 'k' },
  });
  assert.ok(header !== undefined && 'content' in header && body !== undefined && 'content' in body);
  assert.equal(body.bytes.toString(), 'back');
  assert.ok(ack !== undefined && 'method' in ack && ack.method.name === 'basic.ack');
});

test('tx: all messages are published at the commit and not before, and commit-ok waits for the queues', async () => {
  const client = await openClient();
  client.send(1, { name: 'tx.select' });
  client.publish(1, 'a');
  client.publish(1, 'b');
  const publisher = client.session.publishers[0]!;
  assert.equal(publisher.published.length, 0);
  publisher.results = [pending];
  client.send(1, { name: 'tx.commit' });
  assert.deepEqual(await client.names(), ['1 tx.select-ok']);
  assert.equal(publisher.published.length, 2);
  publisher.sink.onPublishDone(1, true);
  assert.deepEqual(await client.names(), ['1 tx.commit-ok']);
  client.publish(1, 'c');
  client.send(1, { name: 'tx.rollback' }, { name: 'tx.commit' });
  assert.deepEqual(await client.names(), ['1 tx.rollback-ok', '1 tx.commit-ok']);
  assert.equal(publisher.published.length, 2);
});

test('tx: transient messages are committed in order over several turns, even if the client disconnects', async () => {
  for (const isCut of [false, true]) {
    const { client, publisher } = await uncommitted(COMMITTED_PER_TURN_MAX * 2 + 5);
    publisher.isStoring = false;
    client.send(1, { name: 'tx.commit' });
    client.publish(1, 'after');
    const counts = [publisher.published.length];
    if (isCut) client.socket.destroy();
    for (let turn = 0; turn < 2; turn++) {
      client.turns.endOne();
      counts.push(publisher.published.length);
    }
    assert.deepEqual(counts, [COMMITTED_PER_TURN_MAX, COMMITTED_PER_TURN_MAX * 2, COMMITTED_PER_TURN_MAX * 2 + 5]);
    const bodies = publisher.published.map(({ message }) => message.body().toString());
    assert.ok(bodies.every((body, index) => body === String(index)));
    if (!isCut) assert.equal((await client.names()).at(-1), '1 tx.commit-ok');
  }
});

test('tx: messages that may be stored are committed in one turn, so that they reach the disk atomically', async () => {
  const { client, publisher } = await uncommitted(COMMITTED_PER_TURN_MAX * 2);
  client.send(1, { name: 'tx.commit' });
  assert.equal(publisher.published.length, COMMITTED_PER_TURN_MAX * 2);
});

test('tx: many megabytes are committed over several turns, unless they can be stored in one piece', async () => {
  const replication = { replicas: [{ nodeId: 'a' }, { nodeId: 'b' }] };
  const cases = [
    ['transient', false, { isLed: true, definition: { replication: null } }, 2],
    ['on another node', true, { isLed: false, definition: { replication: null } }, 2],
    ['replicated', true, { isLed: true, definition: { replication } }, 2],
    ['only here', true, { isLed: true, definition: { replication: null } }, 1],
  ] as const;
  for (const [name, isStoring, queue, turnCount] of cases) {
    const { client, publisher } = await uncommitted(200, 'x'.repeat(10_000), 10);
    publisher.isStoring = isStoring;
    publisher.targets = [queue as never]; // only the members that a commit reads
    client.send(1, { name: 'tx.commit' });
    assert.equal(publisher.published.length === 200, turnCount === 1, name);
    client.turns.endOne();
    const numbers = publisher.published.map(({ message }) => Number.parseInt(message.body().toString(), 10));
    assert.deepEqual(numbers, [...Array(200).keys()], name);
    assert.equal((await client.names()).at(-1), '1 tx.commit-ok', name);
  }
});

async function uncommitted(count: number, padding = '', queueCount = 1) {
  const client = await openClient();
  client.send(1, { name: 'tx.select' });
  const publisher = client.session.publishers[0]!;
  publisher.queueCount = queueCount;
  for (let i = 0; i < count; i++) {
    client.publish(1, `${i}${padding}`);
    if (i % 1000 === 0 || padding !== '') await client.settle();
  }
  await client.settle();
  return { client, publisher };
}

test('tx: a refused publish makes the commit partial, and tx and confirm mode exclude each other', async () => {
  const partial = await openClient();
  partial.send(1, { name: 'tx.select' });
  partial.publish(1, 'a');
  partial.session.publishers[0]!.results = [rejected];
  partial.send(1, { name: 'tx.commit' });
  const [, close] = await partial.methods();
  assert.ok(close?.name === 'channel.close');
  assert.equal(close.replyText, 'PRECONDITION_FAILED - partial tx completion');

  const cases: [Method[], string][] = [
    [[{ name: 'tx.select' }, confirmSelect], 'cannot switch from tx to confirm mode'],
    [[confirmSelect, { name: 'tx.select' }], 'cannot switch from confirm to tx mode'],
    [[{ name: 'tx.commit' }], 'channel is not transactional'],
    [[{ name: 'tx.rollback' }], 'channel is not transactional'],
  ];
  for (const [methods, reason] of cases) {
    const client = await openClient();
    client.send(1, ...methods);
    const last = (await client.methods()).at(-1);
    assert.ok(last?.name === 'channel.close');
    assert.equal(last.replyText, `PRECONDITION_FAILED - ${reason}`);
  }
});

test('during an alarm, a publisher is blocked and notified at its next publish, and continues after the alarm', async () => {
  const client = await openClient();
  client.broker.alarms.raise('low on memory');
  assert.deepEqual(await client.names(), [], 'nothing to those who do not publish');
  client.publish(1, 'one');
  client.publish(1, 'two');
  assert.deepEqual(await client.methods(), [{ name: 'connection.blocked', reason: 'low on memory' }]);
  const publisher = client.session.publishers[0]!;
  assert.equal(publisher.published.length, 0);
  assert.equal([...client.broker.open][0]!.status().state, 'blocked');
  client.broker.alarms.raise(null);
  assert.deepEqual(await client.methods(), [{ name: 'connection.unblocked' }]);
  assert.equal(client.socket.isPaused, false);
  assert.equal(publisher.published.length, 2);
});

test('without the capability, a publisher is blocked without a notification', async () => {
  const client = await (await new TestClient().open(0, [])).openChannel();
  client.broker.alarms.raise('low on disk');
  client.publish(1, 'one');
  assert.deepEqual(await client.names(), []);
  assert.equal(client.session.publishers[0]!.published.length, 0);
});

test('a full queue pauses its publishers until it has room', async () => {
  const client = await openClient();
  const publisher = client.session.publishers[0]!;
  publisher.sink.onPublisherFlow(false);
  client.publish(1, 'one');
  await client.settle();
  const [connection] = client.broker.open;
  assert.equal(connection!.status().state, 'flow');
  assert.equal(connection!.status().heldBy?.what, "back-pressure from queue 'q' (channel 1)");
  assert.equal(publisher.published.length, 0);
  publisher.sink.onPublisherFlow(true);
  await client.settle();
  assert.equal(publisher.published.length, 1);
  assert.equal(client.socket.isPaused, false);
});

test('one connection handles a bounded amount of input per turn', async () => {
  const client = await openClient();
  const chunk = Buffer.concat(Array.from({ length: 60 }, () => publishFrames(1, 'x'.repeat(1000))));
  for (let i = 0; i < 10; i++) client.raw(chunk);
  const publisher = client.session.publishers[0]!;
  assert.ok(publisher.published.length < 600, 'the rest waits for the next turn');
  assert.equal(client.socket.isPaused, true);
  await client.settle();
  assert.equal(publisher.published.length, 600);
  assert.equal(client.socket.isPaused, false);
});
