/**
 * Goal: the work that frees a disk goes on during its alarm, and no publish takes the space that this work needs.
 *
 * Method: a node with the default limit on a small tmpfs, where a backlog of about 60 MiB raises the alarm.
 */
import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { join } from 'node:path';
import { type TestContext, test } from 'node:test';
import { type Channel, connect } from 'amqplib';
import { WarrenProcess } from '../support/broker/warren-process.ts';
import { sampleOf } from '../support/case-count.ts';
import { eventually } from '../support/wait-for.ts';
import { freeMib, mountDisk, reasonNotToMount, reserveMade } from './small-disk.ts';

const skip = reasonNotToMount();
/** Equal bodies would share their space. */
const newJob = (): Buffer => randomBytes(512 * 1024);
const PERSISTENT = { persistent: true };

async function setUp(t: TestContext, type: string) {
  const disk = mountDisk(t, 400, 0);
  const node = await WarrenProcess.start({ dataDir: join(disk, 'data'), settings: { default_queue_type: type } });
  t.after(() => node.kill());
  await reserveMade(join(disk, 'data', 'reserve'));
  const open = async () => {
    const model = await connect(`amqp://127.0.0.1:${node.address.port}`);
    model.on('error', () => {}); // expected when the test kills the node
    return { model, channel: await model.createConfirmChannel() };
  };
  /** Publishes until the producer is blocked, and returns the number of jobs. The last one may be waiting. */
  const fill = async (queue: string): Promise<number> => {
    const { model, channel } = await open();
    const blocked = once(model, 'blocked').then(() => true);
    for (let count = 1; ; count++) {
      channel.sendToQueue(queue, newJob(), PERSISTENT);
      if (await Promise.race([blocked, channel.waitForConfirms().then(() => false)])) return count;
    }
  };
  return { disk, node, open, fill };
}

async function countDeliveries(channel: Channel, queue: string): Promise<() => number> {
  let count = 0;
  await channel.consume(queue, () => count++, { noAck: true });
  return () => count;
}

for (const type of sampleOf(['classic', 'quorum'])) {
  test(`the due jobs of a ${type} backlog reach their idle worker`, { skip }, async (t) => {
    const { open, fill } = await setUp(t, type);
    const { channel } = await open();
    await channel.assertQueue('work');
    await channel.assertQueue('delay', { messageTtl: 8000, deadLetterExchange: '', deadLetterRoutingKey: 'work' });
    const done = await countDeliveries(channel, 'work');
    await eventually(await fill('delay'), done);
  });

  test(`a worker publishes its results before it acknowledges the jobs of a ${type} backlog`, { skip }, async (t) => {
    const { open, fill } = await setUp(t, type);
    const { channel } = await open();
    for (const queue of ['work', 'results']) await channel.assertQueue(queue);
    const count = await fill('work');
    const done = await countDeliveries((await open()).channel, 'results');
    await channel.prefetch(4);
    await channel.consume('work', (job) =>
      channel.sendToQueue('results', newJob(), PERSISTENT, () => channel.ack(job!)),
    );
    await eventually(count, done);
  });

  test(`a large body for 25 ${type} queues needs no room for 25 copies`, { skip }, async (t) => {
    const { disk, open } = await setUp(t, type);
    const { channel } = await open();
    for (let i = 0; i < 25; i++)
      await channel.bindQueue((await channel.assertQueue(`copy-${i}`)).queue, 'amq.fanout', '');
    const before = freeMib(disk);
    channel.publish('amq.fanout', '', randomBytes(20_000_000), PERSISTENT);
    await channel.waitForConfirms();
    assert.ok(before - freeMib(disk) < 45, `${before - freeMib(disk)} MiB are used`);
  });

  test(`a fanout to ${type} queues that is larger than the disk proceeds as they are purged`, { skip }, async (t) => {
    const { disk, node, open } = await setUp(t, type);
    const [{ channel }, producer] = [await open(), await open()];
    const queues = Array.from({ length: 25 }, (_, i) => `copy-${i}`);
    for (const queue of queues) await channel.bindQueue((await channel.assertQueue(queue)).queue, 'amq.fanout', '');
    await channel.assertQueue('other');
    // Each queue has its own copy of such bodies.
    for (let i = 0; i < 300; i++) producer.channel.publish('amq.fanout', '', randomBytes(64 * 1024), PERSISTENT);
    await once(producer.model, 'blocked');
    channel.sendToQueue('other', newJob(), PERSISTENT);
    await channel.waitForConfirms();
    for (let purged = 0; purged < 300 * queues.length;) {
      assert.ok(freeMib(disk) > 136, `${freeMib(disk)} MiB are free`);
      for (const queue of queues) purged += (await channel.purgeQueue(queue)).messageCount;
    }
    await producer.channel.waitForConfirms();
    assert.doesNotMatch(node.output, /the disk is full/);
  });
}
