/**
 * Goal: no power failure costs or changes a body that several queues share.
 *
 * Method: a client publishes to a fanout, whose queues are drained at different speeds meanwhile. The power fails in a
 * chosen sync of that work. The long run takes each sync.
 */
import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { test } from 'node:test';
import { isLongRun } from '../support/case-count.ts';
import { PluggedNode } from '../support/power/plugged-node.ts';
import { TEARS } from '../support/power/power-cut.ts';
import type { RawChannel } from '../support/raw-client/channel.ts';
import { connect } from '../support/raw-client/connect.ts';
import { untilGone } from './plug-load.ts';

/** Each queue gives up a message after every so many publishes. */
const QUEUES = [
  { queue: 'fast', type: 'classic', interval: 1 },
  { queue: 'medium', type: 'quorum', interval: 2 },
  { queue: 'slow', type: 'classic', interval: 3 },
];
const COUNT = 8;
const SYNC_MS = 5;
const SYNCS_MAX = 80;
const SAMPLED_SYNCS = [4, 11];

const whyNot =
  (process.env['WARREN_ORACLE'] === '1' && 'the files of the original are not ours to cut') ||
  (process.platform !== 'linux' && 'only Linux shares pieces');

/** The bodies differ in their first pieces, and have the same second one. */
const FILLER = randomBytes(400_000);
const bodyOf = (number: number): Buffer => Buffer.concat([Buffer.of(number), FILLER]);

/** Returns the messages that each queue must keep, and whether the work ended before the power failed. */
async function work(node: PluggedNode, sync: number): Promise<{ owed: number[][]; isComplete: boolean }> {
  const result = { owed: QUEUES.map((): number[] => []), isComplete: false };
  await untilGone(node.address, async (channel) => {
    for (const { queue, type } of QUEUES) {
      await channel.call('queue.declare', { queue, durable: true, arguments: { 'x-queue-type': type } });
      await channel.call('queue.bind', { queue, exchange: 'amq.fanout' });
    }
    await channel.call('confirm.select');
    node.killInSync(sync, SYNC_MS);
    for (let number = 1; number <= COUNT; number++) {
      channel.publish({
        exchange: 'amq.fanout',
        routingKey: '',
        properties: { deliveryMode: 2 },
        body: bodyOf(number),
      });
      await channel.expectAcks(number);
      for (const owed of result.owed) owed.push(number);
      for (const [i, { queue, interval }] of QUEUES.entries()) {
        if (number % interval !== 0) continue;
        const { deliveryTag } = await channel.mustGet(queue);
        result.owed[i]!.shift();
        channel.ack(deliveryTag);
      }
    }
    result.isComplete = true;
  });
  return result;
}

/** Returns the numbers of all messages, whose bodies must be intact, and deletes the queue. */
async function takeAll(channel: RawChannel, queue: string): Promise<number[]> {
  const numbers: number[] = [];
  for (let message = await channel.get(queue); message !== null; message = await channel.get(queue)) {
    numbers.push(message.content.body[0]!);
    assert.ok(message.content.body.equals(bodyOf(numbers.at(-1)!)), `message ${numbers.at(-1)} has changed`);
  }
  await channel.call('queue.delete', { queue });
  return numbers;
}

test('the bodies of a fanout survive a power failure in each step', { skip: whyNot }, async (t) => {
  const node = new PluggedNode();
  t.after(() => node.remove());
  if (node.layer.name !== 'preloaded') return t.skip('needs a C compiler');
  await node.start();
  for (const sync of isLongRun ? Array.from({ length: SYNCS_MAX }, (_, i) => i + 1) : SAMPLED_SYNCS) {
    const { owed, isComplete } = await work(node, sync);
    await node.pull(TEARS[sync % TEARS.length]!);
    await node.start();
    const channel = await (await connect(node.address)).openChannel();
    for (const [i, { queue }] of QUEUES.entries()) {
      const found = await takeAll(channel, queue);
      const lost = owed[i]!.filter((number) => !found.includes(number));
      assert.deepEqual(lost, [], `sync ${sync} has lost messages of '${queue}'`);
    }
    await channel.connection.close();
    assert.doesNotMatch(node.output, /damage|"level":"error"|\berror\b/i);
    if (isComplete) return t.diagnostic(`the work has fewer than ${sync + 1} syncs`);
  }
  assert.ok(!isLongRun, 'the work never ends');
});
