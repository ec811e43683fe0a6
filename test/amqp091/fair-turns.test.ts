/**
 * Expensive requests of one client do not starve the others. The fake clock advances only inside the requests, and the
 * test ends each turn.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { SettleOutcome } from '../../node/broker/queue/queue.ts';
import { SETTLES_PER_TURN_MAX as SETTLES_PER_TURN } from '../../node/network/consuming/delivery-tags.ts';
import { INPUT_MS_PER_TURN } from '../../node/network/input/reading-gate.ts';
import { EMPTY_TABLE } from '../../proto/amqp091/field-table.ts';
import { methodFrame } from '../../proto/amqp091/frame-writer.ts';
import type { Method } from '../../proto/amqp091/methods.generated.ts';
import { encodeProperties } from '../../proto/amqp091/properties.ts';
import { Address } from '../../proto/entry/address.ts';
import { joinedMessage } from '../../proto/entry/message.ts';
import type { FakeQueue } from '../broker/support/fake-queue.ts';
import { openClient, type TestClient } from './support/client.ts';

const get: Method = { name: 'basic.get', queue: 'q', noAck: true };
const ackAll: Method = { name: 'basic.ack', deliveryTag: 0, multiple: true };
const LARGE = SETTLES_PER_TURN * 4;

/** A client whose every basic.get takes `getMs`. */
async function slowGets(getMs: number): Promise<{ client: TestClient; queue: FakeQueue }> {
  const client = await openClient();
  const queue = client.session.queue('q');
  const askGet = queue.get.bind(queue);
  queue.get = (...args) => {
    client.timers.nowMs += getMs;
    askGet(...args);
  };
  return { client, queue };
}

test('slow requests in one chunk are spread over turns, and all are answered in order', async () => {
  for (const { getMs, perTurnMax } of [
    { getMs: 1, perTurnMax: INPUT_MS_PER_TURN + 1 },
    { getMs: 50, perTurnMax: 2 },
    { getMs: 0.2, perTurnMax: INPUT_MS_PER_TURN * 5 + 16 },
  ]) {
    const { client, queue } = await slowGets(getMs);
    client.raw(Buffer.concat(Array.from({ length: 100 }, () => methodFrame(1, get))));
    let asked = queue.calls.length;
    assert.ok(asked <= perTurnMax, `${asked} gets of ${getMs} ms in the turn in which they came`);
    assert.equal(client.socket.isPaused, true);
    while (asked < 100) {
      client.turns.endOne();
      const more = queue.calls.length - asked;
      assert.ok(more > 0 && more <= perTurnMax, `${more} gets of ${getMs} ms in one turn`);
      asked += more;
    }
    assert.equal((await client.names()).filter((name) => name === '1 basic.get-empty').length, 100);
    assert.equal(client.socket.isPaused, false, 'it is read again');
  }
});

test('fast requests are all handled at once, however long the connection was idle', async () => {
  const { client, queue } = await slowGets(0.001);
  for (let round = 1; round <= 3; round++) {
    client.raw(Buffer.concat(Array.from({ length: 1000 }, () => methodFrame(1, get))));
    assert.equal(queue.calls.length, round * 1000);
    assert.equal(client.socket.isPaused, false);
    await client.settle();
    client.timers.nowMs += 10_000;
  }
});

test('a large multiple ack is settled over several turns, in order and before the next request', async () => {
  const deliveries = SETTLES_PER_TURN * 2 + 5;
  const { client, queue } = await holding(deliveries);
  client.send(1, ackAll, get);
  const settled: number[] = [queue.settled.length];
  while (queue.settled.length < deliveries) {
    assert.equal(queue.calls.includes('get'), false, 'what comes after it waits');
    client.turns.endOne();
    settled.push(queue.settled.length);
  }
  assert.deepEqual(settled, [SETTLES_PER_TURN, SETTLES_PER_TURN * 2, deliveries]);
  assert.ok(queue.settled.every(({ position }, index) => position === index + 1));
  assert.ok((await client.names()).includes('1 basic.get-empty'));
});

test('a recover of very many deliveries is answered after the last one is requeued', async () => {
  const { client, queue } = await holding(SETTLES_PER_TURN + 1);
  await client.look();
  client.send(1, { name: 'basic.recover', requeue: true });
  assert.equal(queue.settled.length, SETTLES_PER_TURN);
  assert.deepEqual(await client.names(), ['1 basic.recover-ok']);
  assert.equal(queue.settled.length, SETTLES_PER_TURN + 1);
});

for (const [method, outcome] of [
  [{ name: 'basic.ack', deliveryTag: LARGE, multiple: true }, SettleOutcome.accept],
  [{ name: 'basic.nack', deliveryTag: LARGE, multiple: true, requeue: false }, SettleOutcome.reject],
] as const) {
  test(`a large ${method.name} is completed over several turns if the client disconnects meanwhile`, async () => {
    const { client, queue } = await holding(LARGE + 5);
    client.send(1, method);
    client.socket.destroy();
    for (let turn = 0; turn < 20 && queue.released.length === 0; turn++) {
      const before = queue.settled.length;
      await Promise.resolve();
      client.turns.endOne();
      assert.ok(queue.settled.length - before <= SETTLES_PER_TURN, `${queue.settled.length - before} in one turn`);
    }
    assert.equal(queue.settled.length, LARGE);
    assert.ok(queue.settled.every((settle, index) => settle.position === index + 1 && settle.outcome === outcome));
    assert.deepEqual(queue.released, [queue.request?.holder]);
  });
}

test('a large ack in a transaction settles nothing if the client disconnects meanwhile', async () => {
  const { client, queue } = await holding(LARGE);
  client.send(1, { name: 'tx.select' }, ackAll);
  client.socket.destroy();
  await client.settle();
  assert.deepEqual(queue.settled, []);
  assert.deepEqual(queue.released, [queue.request?.holder]);
});

/** Returns a client with `count` unacknowledged deliveries at the positions 1, 2, ... */
async function holding(count: number): Promise<{ client: TestClient; queue: FakeQueue }> {
  const client = await openClient();
  const queue = client.session.queue('q');
  client.send(1, {
    name: 'basic.consume',
    queue: 'q',
    consumerTag: 't',
    noLocal: false,
    noAck: false,
    exclusive: false,
    noWait: false,
    arguments: EMPTY_TABLE,
  });
  await client.settle();
  const properties = encodeProperties({});
  const message = joinedMessage(new Address('', 'q'), false, -1, -1, properties, properties.length);
  for (let position = 1; position <= count; position++) queue.deliver(position, message);
  return { client, queue };
}
