/**
 * The memory alarm from the view of clients (behaviour 150). The tests run one after the other, because the
 * alarm concerns the whole broker.
 */
import assert from 'node:assert/strict';
import { after, describe, test } from 'node:test';
import { startBroker, type TestScope } from '../../support/broker/broker.ts';
import { CAPABILITIES } from '../../support/raw-client/connect.ts';
import { eventually } from '../../support/wait-for.ts';

const broker = await startBroker({ isOwn: true });
after(() => broker.stop());

describe('alarms', () => {
  test('[150] an alarm blocks connections that publish, and only these are notified', async (t) => {
    const publisher = await broker.channel(t);
    const formerPublisher = await broker.channel(t);
    const consumer = await broker.channel(t);
    const deaf = await broker.channel(t, { capabilities: { ...CAPABILITIES, 'connection.blocked': false } });
    const queue = await consumer.declareQueue();
    formerPublisher.publishTo(queue, 'before');
    await eventually({ messages: 1, consumers: 0 }, () => consumer.inspect(queue));

    await raiseAlarm(t);
    publisher.publishTo(queue, 'held');
    const blocked = await publisher.connection.expect(0, 'connection.blocked');
    assert.equal(blocked.text('reason'), 'low on memory');
    deaf.publishTo(queue, 'held too');

    const newcomer = await broker.channel(t);
    assert.equal((await newcomer.mustGet(queue, { noAck: true })).body, 'before');
    assert.equal(await newcomer.get(queue), null, 'what is published during an alarm is held, also if it is small');
    await consumer.consume(queue, { noAck: true });
    await formerPublisher.expectSilence(queue);
    assert.equal(formerPublisher.connection.waiting(0), 0, 'one that merely published before is not told');
    assert.equal(deaf.connection.waiting(0), 0, 'one without the capability is not told');

    await broker.admin.setMemoryAlarm(false);
    await publisher.connection.expect(0, 'connection.unblocked');
    const held = [(await consumer.nextDelivery()).body, (await consumer.nextDelivery()).body];
    assert.deepEqual(held.sort(), ['held', 'held too']);
    await deaf.expectSilence(queue);
    assert.equal(deaf.connection.waiting(0), 0);
  });

  test('[150] clients are notified of each alarm; afterwards the connection closes normally', async (t) => {
    const publisher = await broker.channel(t);
    const queue = await publisher.declareQueue({ exclusive: true });
    await raiseAlarm(t);
    publisher.publishTo(queue, 'held');
    await publisher.connection.expect(0, 'connection.blocked');
    await broker.admin.setMemoryAlarm(false);
    await publisher.connection.expect(0, 'connection.unblocked');
    await publisher.connection.close();
  });
});

/** Raises the memory alarm, and returns when all connections know about it. */
async function raiseAlarm(scope: TestScope): Promise<void> {
  await broker.admin.setMemoryAlarm(true);
  // One process of RabbitMQ notifies the connections in the background. A new connection must register with that
  // process before it can open a channel.
  if (broker.kind === 'rabbit') await broker.channel(scope);
}
