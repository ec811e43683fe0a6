/**
 * Goal: in a container, the node uses the container's memory limit instead of the memory of the machine. Publishers are
 * blocked long before the kernel would kill the process. The test needs a control group with a memory limit,
 * which systemd or root can create. test/alarms tests how the limits of control groups are read.
 */
import assert from 'node:assert/strict';
import { after, test } from 'node:test';
import { LimitedWarren } from './support/limited-warren.ts';
import { memoryGroup } from './support/memory-group.ts';
import { publishAll } from './support/messages.ts';
import { MIB, mib, ProcessMemory } from './support/process-memory.ts';
import { Taker } from './support/taker.ts';

const LIMIT_BYTES = 512 * MIB;
const group = ProcessMemory.isMeasurable ? memoryGroup(LIMIT_BYTES) : { reason: 'control groups are of Linux' };
const skip = 'reason' in group ? group.reason : false;
const launcher = 'launcher' in group ? group.launcher : [];
after(() => 'remove' in group && group.remove());

test(`in a control group of ${mib(LIMIT_BYTES)}, publishers are blocked at 0.4 of that limit`, { skip }, async (t) => {
  const warren = await LimitedWarren.start(t, { isEphemeral: true, launcher });
  const connection = await warren.connect();
  const consumer = await connection.openChannel();
  const queue = await consumer.declareQueue();
  const held = new Taker(connection);
  consumer.send('basic.consume', { queue });
  const publisher = await warren.connect();
  await publisher.openChannel();
  const said = new Taker(publisher);
  const isFree = () => said.count('connection.blocked') === 0;
  await publishAll(publisher, { channel: 1, routingKey: queue, count: 20_000, bodyBytes: 50_000 }, isFree);
  assert.equal(said.count('connection.blocked'), 1);
  assert.ok(warren.memory.peakBytes < 0.8 * LIMIT_BYTES, `${mib(warren.memory.peakBytes)} were in use`);
  // The consumer may be far behind the publisher.
  for (let acked = 0; said.count('connection.unblocked') === 0;) {
    await held.until(
      'a delivery or the unblocking',
      () => held.lastDeliveryTag > acked || said.count('connection.unblocked') > 0,
    );
    if (held.lastDeliveryTag > acked) held.ack(1, (acked = held.lastDeliveryTag));
  }
});
