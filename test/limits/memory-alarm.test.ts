/**
 * Goal: the memory alarm limits the memory of a real process. When messages fill the memory, publishers are
 * blocked and all other clients continue. When the messages are consumed, the alarm ends, every time, even if
 * the allocator keeps the freed memory.
 *
 * Source: behaviour 150.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setTimeout as delay } from 'node:timers/promises';
import { sampleOf } from '../support/case-count.ts';
import { FairClock } from './support/fair-clock.ts';
import { LimitedWarren } from './support/limited-warren.ts';
import { type Publishes, publishAll } from './support/messages.ts';
import { MIB, mib, ProcessMemory } from './support/process-memory.ts';
import { Taker } from './support/taker.ts';

const skip = ProcessMemory.isMeasurable ? false : 'the memory of another process is read from /proc';
const WATERMARK_BYTES = 128 * MIB;
/** Allows for data that arrives between two checks, and for memory that the alarm does not count. */
const OVERSHOOT_BYTES_MAX = 200 * MIB;
const HELD_MESSAGES = 20_000;
/** During an alarm, the broker collects garbage about once a second. */
const COLLECTED_WITHIN_MS = 2000;
/**
 * Time limit for the end of the alarm, which takes about two seconds on an idle machine. Time in which the broker waits
 * for a processor is not counted.
 */
const UNBLOCKED_WITHIN_MS = 10_000;

for (const [bodyBytes, rounds] of sampleOf([
  [1024, 1],
  [100_000, 2],
] as const)) {
  test(`messages of ${bodyBytes} bytes raise the memory alarm, which blocks only publishers and ends when they are consumed (rounds: ${rounds})`, {
    skip,
  }, async (t) => {
    const warren = await LimitedWarren.start(t, {
      isEphemeral: true,
      environment: {}, // the allocator keeps freed memory
      settings: { 'vm_memory_high_watermark.absolute': String(WATERMARK_BYTES) },
    });
    const clock = new FairClock(warren.process.pid);
    const bystander = await (await warren.connect()).openChannel();
    const spare = await bystander.declareQueue();
    bystander.publishTo(spare, 'a', 'b');
    const queue = await bystander.declareQueue();

    const consumerConnection = await warren.connect();
    const consumer = await consumerConnection.openChannel();
    const taken = new Taker(consumerConnection);
    consumer.send('basic.consume', { queue });

    const publisher = await warren.connect();
    await publisher.openChannel();
    const said = new Taker(publisher);
    const publishes: Publishes = { channel: 1, routingKey: queue, bodyBytes, count: 1_000_000 };
    const held = Math.min(HELD_MESSAGES, Math.ceil((64 * MIB) / bodyBytes));
    const isBlocked = (): boolean => said.count('connection.blocked') > said.count('connection.unblocked');
    let sent = 0;
    let ackedTag = 0;
    const ackAll = (): void => {
      if (taken.lastDeliveryTag > ackedTag) taken.ack(1, (ackedTag = taken.lastDeliveryTag));
    };
    for (let round = 1; round <= rounds; round += 1) {
      // Close to the watermark, new garbage can raise an alarm, which the next collection ends.
      do {
        sent += await publishAll(publisher, { ...publishes, from: sent }, () => !isBlocked());
        assert.ok(isBlocked(), 'publishers are told');
        await delay(COLLECTED_WITHIN_MS);
      } while (!isBlocked());
      const filledBytes = warren.memory.residentBytes;
      const endedAlarms = said.count('connection.unblocked');

      // The broker does not read the messages that are sent now.
      const sending = publishAll(publisher, { ...publishes, from: sent, count: held });
      sent += held;
      await delay(1000);
      assert.ok(publisher.unsentBytes > 0, 'the socket of a publisher is not read');
      assert.equal(said.count('connection.unblocked'), endedAlarms);

      // Other clients continue.
      const got = await bystander.mustGet(spare);
      bystander.nack(got.deliveryTag, { requeue: true });
      assert.equal((await bystander.mustGet(spare)).body, 'a');
      await bystander.call('basic.recover', { requeue: true });

      const peakBytes = warren.memory.peakBytes;
      t.diagnostic(`${sent - held} sent, resident ${mib(filledBytes)}, later at most ${mib(peakBytes)}`);
      assert.ok(peakBytes < WATERMARK_BYTES + OVERSHOOT_BYTES_MAX, `resident memory reached ${mib(peakBytes)}`);

      ackAll();
      const acked = clock.now();
      await said.until('connection.unblocked', () => said.count('connection.unblocked') > endedAlarms);
      const tookMs = Math.round(clock.msSince(acked));
      t.diagnostic(`unblocked ${tookMs} ms after the acks`);
      assert.ok(tookMs < UNBLOCKED_WITHIN_MS, `unblocked ${tookMs} ms after the acks`);
      // These messages may raise the alarm again.
      await taken.until('what was held back', () => {
        ackAll();
        return taken.messages === sent && !isBlocked();
      });
      await sending;
    }
    assert.equal(taken.disorder, null, 'everything came, in order');
    t.diagnostic(`resident at the end ${mib(warren.memory.residentBytes)}, when idle ${mib(warren.idleBytes)}`);
  });
}
