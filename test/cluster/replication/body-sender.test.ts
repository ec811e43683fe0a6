/**
 * Replicas fetch missing messages while clients use queues of the node.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { BodySender } from '../../../cluster/replication/body-sender.ts';
import { FollowerSession } from '../../../cluster/replication/follower-session.ts';
import type { LogReader, LogReads } from '../../../cluster/replication/log-reads.ts';
import { SyncPace } from '../../../cluster/replication/sync-pace.ts';
import { NO_PARTS } from '../../../proto/entry/message.ts';

const TICK_MS = 50;

/** A queue with a replica that lacks messages. Each message is sent as one portion. */
class SyncingQueue {
  sentBytes = 0;
  /** The pending reads, if the disk is slow. The test completes them. */
  readonly reading: (() => void)[] = [];
  readonly sender: BodySender;

  constructor(pace: SyncPace, count: number, portionBytes: number, isDiskSlow = false) {
    const entry = { isPersistent: true, entry: Buffer.alloc(portionBytes), tail: NO_PARTS, deliveryCount: 0 };
    const reads = {
      add: (reader: LogReader, first: number) => {
        const answer = (): void => reader.onRead(first, first, [{ ...entry, position: first }]);
        if (isDiskSlow) this.reading.push(answer);
        else answer();
      },
    } as unknown as LogReads;
    this.sender = new BodySender(reads, pace, (_session, frame) => {
      this.sentBytes += frame.length;
      return true;
    });
    this.sender.fetch(new FollowerSession('b', 1, 1, 1, 1, 1, 0), [0, count - 1]);
  }
}

test('while one queue is in use, the replicas of all queues together get 4 MiB per second, whatever the size of a portion', () => {
  for (const portionBytes of [2_000, 250_000, 2_000_000]) {
    const pace = new SyncPace();
    pace.advance(1000, true);
    const used = new SyncingQueue(pace, 2000, portionBytes);
    const other = new SyncingQueue(pace, 2000, portionBytes);
    for (let nowMs = 1000 + TICK_MS; nowMs <= 11_000; nowMs += TICK_MS) {
      used.sender.advance(nowMs, true);
      other.sender.advance(nowMs, false);
    }
    const sent = used.sentBytes + other.sentBytes;
    const due = Math.min(10 * 4096 * 1000, 2 * 2000 * portionBytes);
    assert.ok(sent > 0.9 * due && sent < 1.1 * due, `${sent} bytes in portions of ${portionBytes}, ${due} were due`);
  }
});

test('the rate limit of a sync ends only after all queues have been unused for a second', () => {
  const pace = new SyncPace();
  pace.advance(1000, true);
  const queue = new SyncingQueue(pace, 100, 100_000);
  for (let nowMs = 1000 + TICK_MS; nowMs < 2000; nowMs += TICK_MS) queue.sender.advance(nowMs, false);
  assert.ok(queue.sender.isOwing);
  queue.sender.advance(2000, false);
  assert.ok(!queue.sender.isOwing);
  assert.ok(queue.sentBytes > 100 * 100_000);
});

test('while a portion is being read, the queue is not idle, because the next portion may have to wait', () => {
  const pace = new SyncPace();
  pace.advance(1000, true);
  const { sender, reading } = new SyncingQueue(pace, 2, 1_000_000, true);
  assert.ok(sender.isOwing);
  reading.shift()!();
  assert.deepEqual([sender.isOwing, reading.length], [true, 0], 'the second one waits');
  sender.advance(3000, false);
  reading.shift()!();
  assert.ok(!sender.isOwing);
});
