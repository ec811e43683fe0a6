/** Direct reply-to across two nodes: a reply reaches the node that issued the address. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Report, ReportAnswerer } from '../../../node/admin/peers/peer-questions.ts';
import { connectReplies, OPEN_QUESTIONS_MAX } from '../../../node/admin/peers/reply-questions.ts';
import { Refusal } from '../../../node/broker/base/refusal.ts';
import { STALLED_MS } from '../../../node/broker/front-end/reply-to.ts';
import { PublishResult } from '../../../node/broker/front-end/session.ts';
import { fieldTable } from '../../../proto/amqp091/plain-table.ts';
import { Client } from '../support/client.ts';
import { message } from '../support/messages.ts';
import { NODE_A, TwoBrokers } from '../support/two-brokers.ts';

function conversation() {
  const two = new TwoBrokers();
  const asker = new Client(two.a);
  const server = new Client(two.b);
  const session = two.a.session();
  const reply = session.createReplyConsumer(asker, two.a.broker.nextHolderId());
  return { two, asker, server, session, reply };
}

test('replies reach a client of another node, in order, large ones too', () => {
  const { two, asker, server, reply } = conversation();
  const large = 'x'.repeat(700_000);
  assert.equal(server.publish('1', reply.address), PublishResult.accepted);
  server.publish(large, reply.address);
  server.publish('3', reply.address);
  two.settle();
  assert.deepEqual(
    asker.bodies.map((body) => body.length),
    [1, 700_000, 1],
  );
});

test('a reply whose address is also in CC and BCC arrives once, with its routing key', (t) => {
  const { two, asker, session, reply } = conversation();
  const other = new Client(two.a);
  const { address } = session.createReplyConsumer(other, two.a.broker.nextHolderId());
  const onDelivery = t.mock.method(other, 'onDelivery');
  const headers = fieldTable({ CC: [reply.address, address], BCC: [address, reply.address] });
  const publisher = two.b.session().createPublisher({ onPublishDone: () => {}, onPublisherFlow: () => {} }, 1);
  const route = publisher.route('', reply.address);
  assert.ok(!(route instanceof Refusal));
  publisher.publish(route, message('', reply.address, { headers, body: 'once' }), 1);
  two.settle();
  assert.deepEqual([asker.bodies, other.bodies], [['once'], ['once']]);
  const { exchange, routingKey } = onDelivery.mock.calls[0]!.arguments[3].address;
  assert.deepEqual([exchange, routingKey], ['', reply.address]);
});

/** Lets node B ask node A about reply addresses. `ask` gets the answer that A would give. */
function connect(two: TwoBrokers, ask: (answer: Report) => Promise<Report | null>): void {
  let answerer: ReportAnswerer;
  connectReplies(two.a.broker.replies, { ask: assert.fail, serveAbout: (_subject, own) => (answerer = own) });
  connectReplies(two.b.broker.replies, {
    ask: (_nodeId, question) => ask(JSON.parse(String(answerer(question)))),
    serveAbout: () => {},
  });
}

for (const [node, ask, isFound] of [
  ['answers', async (answer: Report) => answer, false],
  ['does not know the question', async () => null, true],
] as const) {
  test(`the address of a closed consumer is ${isFound ? 'not ' : ''}gone if its node ${node}`, async () => {
    const { two, reply } = conversation();
    connect(two, ask);
    assert.equal(await two.b.session().isReplyAddress(reply.address), true);
    reply.close();
    assert.equal(await two.b.session().isReplyAddress(reply.address), isFound);
  });
}

test('an address on a silent node is not gone, and the questions to that node are limited', async (t) => {
  t.mock.timers.enable({ apis: ['setTimeout'] });
  const { two, reply } = conversation();
  const ask = t.mock.fn(() => new Promise<null>(() => {}));
  connect(two, ask);
  const session = two.b.session();
  const answers = Array.from({ length: OPEN_QUESTIONS_MAX + 1 }, () => session.isReplyAddress(reply.address));
  t.mock.timers.tick(1000);
  assert.deepEqual([new Set(await Promise.all(answers)), ask.mock.callCount()], [new Set([true]), OPEN_QUESTIONS_MAX]);
});

test('a reply to a client of the same node needs no link', () => {
  const { two, asker, reply } = conversation();
  two.cut();
  new Client(two.a).publish('here', reply.address);
  assert.deepEqual(asker.bodies, ['here']);
});

test('a closed consumer gets no reply, and an address on a node that has ended is unroutable', () => {
  const { two, asker, server, reply } = conversation();
  reply.close();
  assert.equal(server.publish('late', reply.address), PublishResult.accepted, 'only its node knows');
  two.settle();
  assert.deepEqual(asker.bodies, []);
  two.cut();
  two.apply({ type: 'node-down', nodeId: NODE_A, incarnation: 1, hasEnded: true });
  assert.equal(server.publish('lost', reply.address), PublishResult.unroutable);
  for (const address of [`${reply.address}x`, 'amq.rabbitmq.reply-to.damaged']) {
    assert.equal(server.publish('lost', address), PublishResult.unroutable);
  }
});

const BURST = Array<string>(24).fill('x'.repeat(2 ** 20));

test('replies wait for a full link', () => {
  const { two, asker, server, reply } = conversation();
  for (const body of BURST) server.publish(body, reply.address);
  two.settle();
  assert.equal(asker.bodies.length, BURST.length);
});

/** Leaves the server's node this much room in its account. */
function leaveRoom({ b: { broker } }: TwoBrokers, bytes: number): void {
  broker.budgets.shares.ofVhost('other').add(broker.budgets.shares.roomBytes - bytes);
}

for (const [ending, count] of [
  ['the link returns', BURST.length],
  ['the node ends', 0],
] as const) {
  test(`a server whose replies wait beyond its share is paused until ${ending}`, () => {
    const { two, asker, server, reply } = conversation();
    leaveRoom(two, 16 * 2 ** 20);
    const freeBytes = two.b.broker.budgets.shares.roomBytes;
    two.cut();
    const flows = BURST.map((body) => {
      server.publish(body, reply.address);
      return server.sink.flow.length;
    });
    assert.equal(flows.indexOf(1), 6, 'a vhost gets half of the rest, and a link seven eighths of that');
    assert.ok(two.b.broker.budgets.shares.roomBytes >= freeBytes / 2, 'other vhosts do not pay for the excess');
    if (count > 0) two.connect();
    else two.apply({ type: 'node-down', nodeId: NODE_A, incarnation: 1, hasEnded: true });
    two.settle();
    assert.deepEqual(
      [server.sink.flow, asker.bodies.length, two.b.broker.budgets.shares.roomBytes],
      [[false, true], count, freeBytes],
    );
  });
}

test('replies beyond their share are dropped while memory is critical', () => {
  const { two, asker, server, reply } = conversation();
  leaveRoom(two, 16 * 2 ** 20);
  two.b.broker.alarms.setMemoryCritical(true);
  for (const body of BURST) server.publish(body, reply.address);
  two.settle();
  assert.ok(asker.bodies.length >= 7 && asker.bodies.length < BURST.length, `${asker.bodies.length} arrived`);
  server.publish('after', reply.address);
  two.settle();
  assert.equal(asker.bodies.at(-1), 'after');
});

test('replies that arrive in one turn are all forgotten by the node of their server', () => {
  const { two, server, reply } = conversation();
  for (const body of ['1', '2', '3']) server.publish(body, reply.address);
  two.settle();
  assert.equal(two.b.broker.budgets.shares.bytes, 0);
});

const REPLY = 'x'.repeat(100_000);

/** A client on node A whose socket takes one reply at each `read`. That node has room for about 35 replies. */
function slowConversation(node: 'a' | 'b') {
  const two = new TwoBrokers({ sharedBytesMax: 4_000_000 });
  const [asker, server] = [new Client(two.a), new Client(two[node])];
  const session = two.a.session();
  const closes: string[] = [];
  Object.assign(session, { onMemoryRefused: (text: string) => closes.push(text) });
  const reply = session.createReplyConsumer(asker, two.a.broker.nextHolderId());
  const onDelivery = asker.onDelivery.bind(asker);
  asker.onDelivery = (...delivery) => {
    onDelivery(...delivery);
    reply.setFlow(false);
  };
  let sentCount = 0;
  const isPaused = (): boolean => server.sink.flow.at(-1) === false;
  /** Publishes until the server is paused, or has sent this many in all. Returns their number. */
  const serve = (countMax: number): number => {
    for (two.settle(); sentCount < countMax && !isPaused(); two.settle()) {
      server.publish(`${sentCount++}${REPLY}`, reply.address);
    }
    return sentCount;
  };
  const pass = (ms: number): void => {
    two.a.clock.nowMs += ms;
    two.a.broker.advance(two.a.clock.nowMs);
    two.settle();
  };
  return { two, asker, session, reply, closes, isPaused, serve, pass };
}

for (const node of ['a', 'b'] as const) {
  test(`a client that reads slowly gets all replies, and slows down their server on node ${node}`, () => {
    const { two, asker, reply, closes, serve, pass } = slowConversation(node);
    for (let i = 1; i < 200; i++) {
      serve(200);
      assert.ok(two.a.broker.clientMemory.bytes < 3_300_000);
      pass(STALLED_MS - 1);
      reply.setFlow(true);
    }
    const numbers = asker.bodies.map((body) => Number.parseInt(body, 10));
    assert.deepEqual([numbers, closes], [Array.from({ length: 200 }, (_, i) => i), []]);
    assert.equal(two.a.broker.clientMemory.bytes, 0);
  });

  test(`a busy client whose replies fit into the memory does not pause their server on node ${node}`, () => {
    const { closes, isPaused, serve } = slowConversation(node);
    assert.deepEqual([serve(30), isPaused(), closes], [30, false, []]);
  });

  test(`a client that has stalled lets its server on node ${node} go on, and is closed at the limit`, () => {
    const { closes, isPaused, serve, pass } = slowConversation(node);
    const pausedAt = serve(60);
    assert.ok(isPaused() && pausedAt < 34);
    pass(STALLED_MS);
    assert.deepEqual([serve(34), closes], [34, []]);
    assert.equal(serve(60), 60);
    assert.match(closes.join(), /^open transactions and unread replies hold/);
  });

  test(`a client that reads again after a stall slows down its server on node ${node} again, until it closes`, () => {
    const { two, reply, closes, isPaused, serve, pass } = slowConversation(node);
    serve(60);
    pass(STALLED_MS);
    serve(34);
    reply.setFlow(true);
    assert.deepEqual([serve(60), isPaused()], [35, true]);
    reply.close();
    two.settle();
    assert.deepEqual([isPaused(), closes, two.a.broker.clientMemory.bytes], [false, [], 0]);
  });
}

test('a client has not stalled while it takes the replies of another channel', () => {
  const { two, session, isPaused, serve, pass } = slowConversation('a');
  const other = session.createReplyConsumer(new Client(two.a), two.a.broker.nextHolderId());
  serve(60);
  pass(STALLED_MS - 1);
  other.setFlow(false);
  new Client(two.a).publish('small', other.address);
  other.setFlow(true);
  pass(STALLED_MS - 1);
  assert.equal(isPaused(), true);
  pass(1);
  assert.equal(isPaused(), false);
});

test('a server does not wait for a slow client behind a lost link, and pauses again on the next link', () => {
  const { two, isPaused, serve } = slowConversation('b');
  const pausedAt = serve(60);
  two.cut();
  two.settle();
  assert.equal(isPaused(), false);
  two.connect();
  assert.deepEqual([serve(60), isPaused()], [pausedAt + 1, true]);
});
