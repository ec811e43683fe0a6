/** Direct reply-to across two nodes: a reply reaches the node that issued the address. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { HELD_REPLY_BYTES_MAX } from '../../../node/broker/front-end/reply-to.ts';
import { PublishResult } from '../../../node/broker/front-end/session.ts';
import { Client } from '../support/client.ts';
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
  assert.ok(two.b.session().isReplyAddress(reply.address));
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

const BURST = Array<string>(24).fill('x'.repeat(HELD_REPLY_BYTES_MAX / 8));

test('replies wait for a full link', () => {
  const { two, asker, server, reply } = conversation();
  for (const body of BURST) server.publish(body, reply.address);
  two.settle();
  assert.equal(asker.bodies.length, BURST.length);
});

test('the replies that wait for a full link are bounded while memory is critical', () => {
  const { two, asker, server, reply } = conversation();
  two.b.broker.alarms.setMemoryCritical(true);
  for (const body of BURST) server.publish(body, reply.address);
  two.settle();
  assert.ok(asker.bodies.length >= 7 && asker.bodies.length < BURST.length, `${asker.bodies.length} arrived`);
  server.publish('after', reply.address);
  two.settle();
  assert.equal(asker.bodies.at(-1), 'after');
});
