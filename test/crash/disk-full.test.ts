/**
 * Goal: a full disk loses no confirmed message, and the broker continues when there is free space again.
 *
 * Method: the data directory is on a small tmpfs, half of which a ballast file occupies. A client publishes
 * persistent messages until the broker reports that it is blocked. When the ballast file is deleted, the
 * broker unblocks the client and accepts the rest. After a kill, all confirmed messages are there in order.
 * This runs once with a limit that is reached before the disk is full, and once without, so that writes fail.
 * The other tests have no ballast file: only consuming or purging messages frees space.
 */
import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { rmSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { setTimeout as delay } from 'node:timers/promises';
import { sampleOf } from '../support/case-count.ts';
import type { RawChannel } from '../support/raw-client/channel.ts';
import { connect } from '../support/raw-client/connect.ts';
import { crashable } from './crashable.ts';
import { mountDisk, reasonNotToMount, reserveMade } from './small-disk.ts';

const DISK_MIB = 320;
const BALLAST_MIB = 120;
const BODY = randomBytes(64 * 1024);
const WINDOW = 16;
const BLOCKED_WITHIN_MS = 60_000;
/** It takes seconds to delete the messages, free their space and check the disk again. */
const UNBLOCKED_WITHIN_MS = 15_000;
const SILENCE_MS = 500;
/** Queues that get a copy of each message, and keep it. */
const OTHERS = ['second', 'third'];

const whyNot = reasonNotToMount();

for (const { name, limit } of sampleOf([
  { name: 'an alarm before the disk is full', limit: '30MB' },
  { name: 'writes that fail', limit: '1' },
])) {
  test(`full disk, ${name}: publishers are blocked until there is space, and no confirmed message is lost`, {
    skip: whyNot,
  }, async (t) => {
    const disk = mountDisk(t, DISK_MIB, BALLAST_MIB);
    const broker = crashable({ dataDir: join(disk, 'data'), settings: { 'disk_free_limit.absolute': limit } });
    t.after(() => broker.remove());
    await broker.start();
    const connection = await connect(broker.address);
    const channel = await connection.openChannel();
    await channel.declareQueue({ queue: 'full', durable: true });
    await channel.call('confirm.select');
    const writer = new Writer(channel);

    const blocked = connection.expect(0, 'connection.blocked', BLOCKED_WITHIN_MS);
    await writer.publishUntil(blocked);
    assert.match((await blocked).text('reason'), /disk/);
    const reader = await (await connect(broker.address)).openChannel();
    assert.equal(numberOf((await reader.mustGet('full')).content.body), 1, 'reading goes on');
    await reader.connection.close();

    rmSync(join(disk, 'ballast'));
    await connection.expect(0, 'connection.unblocked', BLOCKED_WITHIN_MS);
    await writer.finish();
    await broker.kill();
    await broker.start();
    const later = await (await connect(broker.address)).openChannel();
    const found: number[] = [];
    for (let message = await later.get('full'); message !== null; message = await later.get('full')) {
      assert.equal(message.content.body.length, BODY.length);
      found.push(numberOf(message.content.body));
    }
    assert.deepEqual(
      found,
      Array.from({ length: writer.published }, (_, index) => index + 1),
    );
  });
}

for (const { name, diskMib, settings, isPurged, others = [] } of sampleOf([
  { name: 'the default limit, consumed', diskMib: 400, settings: {}, isPurged: false },
  { name: 'the default limit, purged', diskMib: 400, settings: {}, isPurged: true },
  { name: 'writes that fail, consumed', diskMib: 200, settings: { 'disk_free_limit.absolute': '1' }, isPurged: false },
  {
    name: 'the default limit, one of three backlogs purged',
    diskMib: 500,
    settings: {},
    isPurged: true,
    others: OTHERS,
  },
  {
    name: 'writes that fail, one of three backlogs purged',
    diskMib: 500,
    settings: { 'disk_free_limit.absolute': '1' },
    isPurged: true,
    others: OTHERS,
  },
])) {
  test(`full disk, ${name}: removed messages free space, and publishers continue within seconds`, {
    skip: whyNot,
  }, async (t) => {
    const disk = mountDisk(t, diskMib, 0);
    const broker = crashable({ dataDir: join(disk, 'data'), settings });
    t.after(() => broker.remove());
    await broker.start();
    await reserveMade(join(disk, 'data', 'reserve'));
    const connection = await connect(broker.address);
    const channel = await connection.openChannel();
    for (const queue of ['full', ...others]) await channel.declareQueue({ queue, durable: true });
    await channel.call('confirm.select');
    const writer = new Writer(channel);
    for (let round = 0; round < (others.length === 0 ? 2 : 1); round++) {
      const blocked = connection.expect(0, 'connection.blocked', BLOCKED_WITHIN_MS);
      await writer.publishUntil(blocked);
      assert.match((await blocked).text('reason'), /disk/);
      const unblocked = connection.expect(0, 'connection.unblocked', BLOCKED_WITHIN_MS + UNBLOCKED_WITHIN_MS);
      const emptier = await (await connect(broker.address)).openChannel();
      if (isPurged) await emptier.call('queue.purge', { queue: 'full' });
      else await consumeAll(emptier, 'full', writer);
      await emptier.connection.close();
      const emptiedAt = performance.now();
      await unblocked;
      const tookMs = performance.now() - emptiedAt;
      assert.ok(tookMs < UNBLOCKED_WITHIN_MS, `${tookMs} ms`);
      await writer.finish();
    }
  });
}

/**
 * Consumes all messages and checks their order. All confirmed messages must be there; unconfirmed ones may
 * follow.
 */
async function consumeAll(channel: RawChannel, queue: string, writer: Writer): Promise<void> {
  const confirmed = writer.confirmed;
  for (let message = await channel.get(queue); message !== null; message = await channel.get(queue)) {
    assert.equal(numberOf(message.content.body), ++writer.consumed);
    channel.ack(message.deliveryTag);
  }
  assert.ok(writer.consumed >= confirmed, `${confirmed} are confirmed, ${writer.consumed} were there`);
}

/** Publishes numbered messages, at most WINDOW of them unconfirmed, and counts the confirmed ones. */
class Writer {
  published = 0;
  confirmed = 0;
  consumed = 0;
  private readonly channel: RawChannel;
  /**
   * The pending read of a confirm. Only one may be pending, because a second reader would miss the acks of the first.
   */
  private reading: Promise<void> | null = null;

  constructor(channel: RawChannel) {
    this.channel = channel;
  }

  async publishUntil(event: Promise<unknown>): Promise<void> {
    let hasHappened = false;
    const happened = event.then(() => {
      hasHappened = true;
    });
    while (!hasHappened) {
      while (this.published - this.confirmed < WINDOW) this.publish();
      // While the disk is full, no confirms arrive. The broker sends connection.blocked only to clients that publish,
      // so this client publishes one more message after a period of silence.
      this.reading ??= this.readConfirm();
      const silence = new AbortController();
      const isSilent = await Promise.race([
        happened.then(() => false),
        this.reading.then(() => false),
        delay(SILENCE_MS, true, { signal: silence.signal }).catch(() => true),
      ]);
      silence.abort();
      if (isSilent) this.publish();
    }
  }

  /** Waits until the broker has confirmed every message. */
  async finish(): Promise<void> {
    await this.reading;
    await this.channel.expectAcks(this.published);
    this.confirmed = this.published;
  }

  private publish(): void {
    this.published += 1;
    const body = Buffer.from(BODY);
    body.writeUInt32BE(this.published);
    this.channel.publish({ routingKey: 'full', properties: { deliveryMode: 2, headers: { CC: OTHERS } }, body });
  }

  private async readConfirm(): Promise<void> {
    await this.channel.expectAcks(this.confirmed + 1);
    this.confirmed += 1;
    this.reading = null;
  }
}

function numberOf(body: Buffer): number {
  return body.readUInt32BE(0);
}
