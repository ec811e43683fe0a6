/**
 * Confirmed messages that stay in their queues. The consumers of the load keep its queues almost empty, so only these
 * messages show that stored data outlasts upgrades and moves, and that a backup is complete.
 */
import assert from 'node:assert/strict';
import { bodyOf } from '../../../chaos/bodies.ts';
import { withChannel } from '../../../chaos/clients.ts';
import { inTime } from '../../../chaos/patiently.ts';

/** A policy of the load gives replicas to the first queue. */
const QUEUES = { 'all.backlog': 'classic', 'quorum.backlog': 'quorum', 'stream.backlog': 'stream' };
const ADDED = 500;
const PREFETCH = 10 * ADDED;
const READ_MS = 60_000;

export class Backlog {
  /** Each queue has the messages with the numbers below this one. */
  private count = 0;

  async add(url: string): Promise<void> {
    await withChannel(url, async (channel) => {
      for (const [queue, type] of Object.entries(QUEUES)) {
        await channel.assertQueue(queue, { durable: true, arguments: { 'x-queue-type': type } });
        for (let i = 0; i < ADDED; i++) channel.sendToQueue(queue, bodyOf(this.count + i), { persistent: true });
        await channel.waitForConfirms();
      }
    });
    this.count += ADDED;
  }

  /** Checks that each queue has exactly these messages, in order. They stay in their queues. */
  async expectAt(url: string): Promise<void> {
    for (const [queue, type] of Object.entries(QUEUES)) {
      await withChannel(url, async (channel) => {
        if (type !== 'stream') {
          const { messageCount } = await channel.checkQueue(queue);
          assert.equal(messageCount, this.count, `${queue} has ${messageCount} messages, expected ${this.count}`);
        }
        await channel.prefetch(PREFETCH);
        const bodies: (Buffer | undefined)[] = [];
        const options = { arguments: type === 'stream' ? { 'x-stream-offset': 'first' } : {} };
        const read = new Promise<void>((resolve, reject) => {
          const take = (body?: Buffer) => bodies.push(body) === this.count && resolve();
          channel.consume(queue, (message) => take(message?.content), options).catch(reject);
        });
        await inTime(READ_MS, `${queue} has not delivered ${this.count} messages`, read);
        const wrong = bodies.findIndex((body, number) => number >= this.count || body?.equals(bodyOf(number)) !== true);
        assert.equal(wrong, -1, `${queue} has another message at position ${wrong}`);
      });
    }
  }
}
