/** `relaxed_checks_on_redeclaration`. Source: RabbitMQ 4.2.5; 3.13.7 differs only for a request without a type. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import amqp from 'amqplib';
import { startApiNode } from '../plugins/management/support/api.ts';

const KEY = 'quorum_queue.property_equivalence.relaxed_checks_on_redeclaration';
const LIMIT = { 'x-max-length': 5 };
/** The queue, the declaration, and whether the relaxed check accepts it. The strict one accepts none. */
const CASES: readonly (readonly [string, amqp.Options.AssertQueue, boolean])[] = [
  ['quorum', { arguments: LIMIT }, true],
  ['quorum', { arguments: { ...LIMIT, 'x-queue-type': 'classic', 'x-max-priority': 3 } }, true],
  ['quorum', { durable: false, autoDelete: true, arguments: { ...LIMIT, 'x-queue-type': 'classic' } }, true],
  ['quorum', { exclusive: true, arguments: LIMIT }, true],
  ['quorum', { arguments: {} }, false],
  ['quorum', { arguments: { ...LIMIT, 'x-message-ttl': 9 } }, false],
  ['quorum', { arguments: { ...LIMIT, 'x-dead-letter-exchange': 'dead' } }, false],
  ['quorum', { arguments: { ...LIMIT, 'x-queue-type': 'quorum', 'x-delivery-limit': 3 } }, false],
  ['quorum', { arguments: { ...LIMIT, 'x-queue-type': 'stream' } }, false],
  ['classic', { arguments: { ...LIMIT, 'x-queue-type': 'quorum' } }, false],
  ['classic', { arguments: { ...LIMIT, 'x-max-priority': 3 } }, false],
];

for (const isRelaxed of [true, false]) {
  test(`a quorum queue is ${isRelaxed ? '' : 'not '}accepted as a classic one if the setting is ${isRelaxed}`, async (t) => {
    const { api, amqpUrl } = await startApiNode(t, { config: isRelaxed ? { [KEY]: 'true' } : {} });
    for (const type of ['quorum', 'classic']) {
      await api.ok('PUT', `/api/queues/%2F/${type}`, { arguments: { ...LIMIT, 'x-queue-type': type } });
    }
    const connection = await amqp.connect(amqpUrl);
    for (const [queue, options, isAccepted] of CASES) {
      const channel = (await connection.createChannel()).on('error', () => {});
      const code = await channel.assertQueue(queue, options).then(
        () => 200,
        (error) => error.code,
      );
      assert.equal(
        code,
        isRelaxed && isAccepted ? 200 : options.exclusive ? 405 : 406,
        JSON.stringify([queue, options]),
      );
    }
    await connection.close();
  });
}
