/** The headers of a dead letter are decoded and encoded again, so large ones limit the dead letters of one turn. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { HEAD_BYTES_PER_TURN } from '../../../node/broker/queue/dead-letters/pending-dead-letters.ts';
import { SettleOutcome } from '../../../node/broker/queue/queue.ts';
import { Address } from '../../../proto/entry/address.ts';
import { joinedMessage } from '../../../proto/entry/message.ts';
import { TestBench } from '../../support/queues/test-bench.ts';

const PER_TURN = 4;
const BODIES = Array.from({ length: 30 }, (_, i) => `${i}`);

function rejectAll(bench: TestBench): void {
  const { consumer, holder } = bench.subscribe();
  bench.settle();
  for (const { epoch, position } of consumer.deliveries) {
    bench.queue.settle(holder, epoch, position, SettleOutcome.reject);
  }
}

function expireAll(bench: TestBench): void {
  bench.clock.nowMs += 2000;
  bench.publish('wakes the queue');
}

for (const [cause, isPersistent, kill] of [
  ['a rejection of transient messages', false, rejectAll],
  ['a rejection of stored messages', true, rejectAll],
  ['expiry', true, expireAll],
] as const) {
  test(`after ${cause}, dead letters with large headers leave over several turns, in order`, () => {
    const bench = new TestBench({ arguments: { 'x-dead-letter-exchange': 'dead', 'x-message-ttl': 1000 } });
    const properties = Buffer.alloc(HEAD_BYTES_PER_TURN / PER_TURN);
    for (const [token, body] of BODIES.entries()) {
      const bytes = Buffer.concat([properties, Buffer.from(body)]);
      const message = joinedMessage(new Address('', 'q'), isPersistent, -1, -1, bytes, properties.length);
      bench.queue.publish(message, bench.publisher, token);
    }
    bench.settle();
    kill(bench);
    const { deaths } = bench.deadLetters;
    for (let turnCount = 1; turnCount < 30; turnCount++) {
      assert.ok(deaths.length <= (turnCount + 1) * PER_TURN, `${deaths.length} before turn ${turnCount}`);
      bench.turn();
      bench.commit();
    }
    assert.deepEqual(
      deaths.map(({ body }) => body),
      BODIES,
    );
  });
}
