/**
 * The batches that a leader builds for a large body. Each copy of a body costs as much as many small messages.
 */

import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { test } from 'node:test';
import { LinkPieces } from '../../../cluster/transport/peer/link-pieces.ts';
import { WHOLE_BYTES_MAX } from '../../../cluster/transport/peer/outbox.ts';
import { PieceCache } from '../../../cluster/transport/peer/piece-cache.ts';
import { BATCH_BYTES } from '../../../node/broker/stream/appender.ts';
import { PUBLISH_HEAD_BYTES } from '../../../proto/entry/operation.ts';
import { HEAD_BYTES, PartEntries, partBody } from '../../../proto/entry/part-entry.ts';
import { newPart, ROOM_BYTES } from '../../../proto/entry/part-room.ts';
import { encodeBatch } from '../../../proto/peer/replication-frames.ts';
import { SplitFrame } from '../../../proto/peer/split-frame.ts';
import { BatchBuilder } from '../../../proto/stream/batch.ts';
import { ENTRY_HEAD_BYTES } from '../../../proto/stream/entry.ts';
import { queued } from '../../storage/support.ts';
import { ScriptedWorld } from './model/scripted-world.ts';

test('a full part is encoded in a batch of its own, which fits into one message of a link', (t) => {
  const leader = new ScriptedWorld(null).node('a').leader!;
  t.mock.method(leader.replica.log, 'append', () => {}); // the log of the model knows only its own entries
  leader.publish(true, 0, 0, Buffer.alloc(500));
  const parts = new PartEntries(queued(0, { body: Buffer.alloc(256 * 1024, 'body') }).message!);
  const next = t.mock.method(parts, 'next');
  leader.publishPart(parts, leader.epoch, true);
  const batch = leader.replica.tail.at(leader.lastPublish)!;
  assert.equal(batch.bytes, next.mock.calls[0]!.result);
  assert.equal(batch.bytes.buffer.byteLength, batch.bytes.length);
  assert.equal(partBody(batch.operations()[0]!.entry).toString('latin1', 0, 8), 'bodybody');
  const frame = encodeBatch({ queueId: 1, epoch: 1, feedId: 1 }, 0, 1, 1, 1, batch.bytes);
  assert.ok(frame instanceof SplitFrame && frame.rest === batch.bytes, 'the frame of a follower is not a copy');
  const lengths: number[] = [];
  const pieces = new LinkPieces(new PieceCache(), ({ length }) => lengths.push(length));
  for (let i = 0; i < 2; i++) pieces.send(frame);
  assert.ok(lengths[0]! <= WHOLE_BYTES_MAX && lengths[1]! < 200, `the frames have ${lengths} bytes`);
});

test('the queues of a fanout share the copy of a part, if epoch, persistence and all bytes are the same', () => {
  const body = randomBytes(100_000);
  const partOf = (epoch: number, isPersistent: boolean, bytes = body): Buffer => {
    const { message } = queued(0, { body: Buffer.alloc(0) });
    const parts = new PartEntries(
      Object.create(message, { bodyParts: { value: () => [bytes] }, bodyBytes: { value: bytes.length } }),
    );
    const part = parts.next(epoch, isPersistent, true)!;
    assert.ok(partBody(part.subarray(PUBLISH_HEAD_BYTES)).equals(bytes));
    return part;
  };
  const isShared = (other: () => Buffer): boolean => partOf(1, true).buffer === other().buffer;
  assert.ok(isShared(() => partOf(1, true)));
  assert.ok(!isShared(() => partOf(2, true)));
  assert.ok(!isShared(() => partOf(1, false)));
  assert.ok(!isShared(() => partOf(1, true, body.subarray(0, -1))));
  assert.ok(!isShared(() => partOf(1, true, body.fill(body.at(-1)! ^ 1, body.length - 1))), 'the memory was reused');
});

test('a part with room is not copied for the first epoch, and another epoch leaves that entry alone', () => {
  assert.equal(ROOM_BYTES, PUBLISH_HEAD_BYTES + HEAD_BYTES);
  const body = newPart(100_000).fill('body');
  const { message } = queued(0, { body: Buffer.alloc(0) });
  const partOf = (epoch: number, bytes: Buffer): Buffer => {
    const fields = { bodyParts: { value: () => [Buffer.alloc(0), bytes] }, bodyBytes: { value: bytes.length } };
    return new PartEntries(Object.create(message, fields)).next(epoch, true, true)!;
  };
  const epochs = [1, 2, 1, 2];
  const parts = epochs.map((epoch) => partOf(epoch, body));
  assert.deepEqual(
    parts.map(({ buffer }) => buffer === body.buffer),
    [true, false, true, false],
  );
  assert.equal(parts[1]!.buffer, parts[3]!.buffer);
  for (const [i, epoch] of epochs.entries()) assert.ok(parts[i]!.equals(partOf(epoch, Buffer.from(body))));
});

test('full chunks of a stream, with the longest name and filter, each fit into one message of a link', (t) => {
  const leader = new ScriptedWorld(null).node('a').leader!;
  t.mock.method(leader.replica.log, 'append', () => {});
  const builder = new BatchBuilder('n'.repeat(255), 255, 0);
  builder.copy(Buffer.alloc(BATCH_BYTES), 0, 0, BATCH_BYTES, 'filter');
  const fullBytes = ENTRY_HEAD_BYTES + builder.finish().length;
  const positions = [100, fullBytes, 200_000, 200_000, 100, fullBytes].map((bytes) =>
    leader.publish(true, 0, 0, leader.entryRoom(bytes)),
  );
  for (const position of positions) {
    const { first, count, bytes } = leader.replica.tail.at(position)!;
    assert.equal(count, 1);
    assert.ok(encodeBatch({ queueId: 1, epoch: 1, feedId: 1 }, 0, 1, first, count, bytes).length <= WHOLE_BYTES_MAX);
  }
});
