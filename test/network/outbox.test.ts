/**
 * The output of a connection: one ordered write per turn, reuse of buffers, and back-pressure.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Share } from '../../node/broker/base/shares.ts';
import {
  BufferPool,
  LARGE_BUFFER_BYTES,
  MEDIUM_BUFFER_BYTES,
  SMALL_BUFFER_BYTES,
} from '../../node/network/output/buffer-pool.ts';
import {
  BORROWED_PIECE_BYTES_MIN,
  CONTROL_BYTES_MAX,
  CONTROL_HIGH_WATER_BYTES,
  HIGH_WATER_BYTES,
  Outbox,
  SHORT_DIVISOR,
} from '../../node/network/output/outbox.ts';
import { POISON_BYTE } from '../../proto/base/bytes/poison.ts';
import { CacheBudget } from '../../proto/base/collections/cache-budget.ts';
import { FakeSocket, FakeTurns } from '../amqp091/support/fakes.ts';

function outboxWith(pool = new BufferPool()) {
  const turns = new FakeTurns();
  const socket = new FakeSocket();
  const said: string[] = [];
  const outbox = new Outbox(socket, pool, turns.turn, {
    onOutputFlow: (isOpen) => void said.push(isOpen ? 'open' : 'closed'),
    onAnswerFlow: (isOpen) => void said.push(isOpen ? 'answers open' : 'answers closed'),
    onOutputOverflow: () => void said.push('overflow'),
    onSent: (bytes) => void said.push(`sent ${bytes}`),
  });
  return { turns, socket, pool, outbox, said };
}

test('small frames, full buffers and borrowed bodies leave in order, one write per turn', () => {
  const { turns, socket, outbox } = outboxWith();
  const expected: Buffer[] = [];
  const large = Buffer.alloc(BORROWED_PIECE_BYTES_MIN * 3, 9);
  for (let i = 0; i < 2000; i++) {
    const frame = Buffer.alloc((i * 37) % 300, i);
    outbox.append(frame);
    expected.push(frame);
    if (i % 500 !== 0) continue;
    outbox.appendContent(large, 5, large.length - 5);
    expected.push(large.subarray(5, large.length - 5));
  }
  turns.endAll();
  assert.equal(socket.writes.length, 1);
  assert.equal(socket.writes[0]!.equals(Buffer.concat(expected)), true);
  outbox.append(Buffer.from('next'));
  turns.endAll();
  assert.equal(socket.writes[1]!.toString(), 'next');
  assert.equal(outbox.unsentBytes, 0);
});

test('a buffer is used again only after its bytes were written', () => {
  const { turns, socket, pool, outbox } = outboxWith();
  socket.isRead = false;
  outbox.append(Buffer.from('first'));
  const { buffer } = outbox;
  turns.endAll();
  assert.notEqual(pool.take(1), buffer);
  socket.drain();
  assert.equal(pool.take(1), buffer);
});

test('under the test runner, a returned buffer is poisoned, so that a late reader cannot see its old bytes', () => {
  const pool = new BufferPool();
  const part = pool.take(LARGE_BUFFER_BYTES).fill(1);
  pool.give(part);
  assert.ok(part.equals(Buffer.alloc(LARGE_BUFFER_BYTES, POISON_BYTE)));
});

test('the owner of content learns once that it is written, and not before', () => {
  const { turns, socket, outbox } = outboxWith();
  let calls = 0;
  socket.isRead = false;
  outbox.appendContent(Buffer.alloc(BORROWED_PIECE_BYTES_MIN), 0, BORROWED_PIECE_BYTES_MIN);
  outbox.whenSent(() => calls++);
  turns.endAll();
  outbox.append(Buffer.from('next'));
  turns.endAll();
  assert.equal(calls, 0);
  socket.drain();
  assert.equal(calls, 1);
});

test('the pool drops its free buffers whenever the caches are emptied', () => {
  const budget = new CacheBudget();
  const pool = new BufferPool();
  budget.keep(pool, 0);
  for (const bytes of [SMALL_BUFFER_BYTES, MEDIUM_BUFFER_BYTES, LARGE_BUFFER_BYTES]) {
    const buffer = pool.take(bytes);
    pool.give(buffer);
    budget.clear();
    assert.ok(pool.take(bytes) !== buffer);
  }
});

test('idle connections take small buffers, busier ones larger ones', () => {
  const { turns, outbox } = outboxWith();
  outbox.append(Buffer.alloc(8));
  assert.equal(outbox.buffer.length, SMALL_BUFFER_BYTES);
  turns.endAll();
  for (const [count, bufferBytes] of [
    [100, MEDIUM_BUFFER_BYTES],
    [1000, LARGE_BUFFER_BYTES],
  ] as const) {
    for (let i = 0; i < count; i++) outbox.append(Buffer.alloc(100));
    assert.equal(outbox.buffer.length, bufferBytes);
    turns.endAll();
    outbox.append(Buffer.alloc(8));
    assert.equal(outbox.buffer.length, bufferBytes);
  }
});

test('a body that is not copied does not make the next buffer larger', () => {
  const { turns, outbox } = outboxWith();
  outbox.appendContent(Buffer.alloc(100_000), 0, 100_000);
  outbox.append(Buffer.alloc(8));
  assert.equal(outbox.buffer.length, SMALL_BUFFER_BYTES);
  turns.endAll();
  outbox.append(Buffer.alloc(8));
  assert.equal(outbox.buffer.length, SMALL_BUFFER_BYTES);
});

test('deliveries pause once above the high-water mark, and resume at half of it', () => {
  const { turns, socket, outbox, said } = outboxWith();
  socket.isRead = false;
  const piece = Buffer.alloc(BORROWED_PIECE_BYTES_MIN);
  const count = HIGH_WATER_BYTES / piece.length + 10;
  for (let i = 0; i < count; i++) {
    outbox.appendContent(piece, 0, piece.length);
    turns.endAll();
  }
  assert.deepEqual(
    said.filter((text) => !text.startsWith('sent')),
    ['closed'],
  );
  socket.drain();
  turns.endAll();
  assert.deepEqual(
    said.filter((text) => !text.startsWith('sent')),
    ['closed', 'open'],
  );
});

test('while other sockets have taken the room for output, a socket pauses early, and goes on when it has sent', () => {
  const transit = new Share(null, HIGH_WATER_BYTES);
  const pool = new BufferPool(transit);
  const [stuck, { turns, outbox }] = [outboxWith(pool), outboxWith(pool)];
  const flows = (): boolean[] => {
    outbox.append(Buffer.alloc(CONTROL_HIGH_WATER_BYTES / SHORT_DIVISOR + 1));
    const before = [outbox.isFlowOpen, outbox.isAnswerFlowOpen];
    turns.endAll();
    assert.deepEqual([outbox.isFlowOpen, outbox.isAnswerFlowOpen], [true, true]);
    return before;
  };
  stuck.outbox.appendContent(Buffer.alloc(2 * HIGH_WATER_BYTES), 0, 2 * HIGH_WATER_BYTES);
  assert.deepEqual(flows(), [false, false]);
  assert.ok(pool.largeReads.roomBytes > 0, 'reads do not pay for the excess');
  stuck.outbox.close();
  stuck.turns.endAll();
  assert.deepEqual(flows(), [true, true]);
  assert.equal(transit.roomBytes, HIGH_WATER_BYTES);
});

test('too many answers cause an overflow that is reported once, but large content causes none', () => {
  const { turns, socket, outbox, said } = outboxWith();
  socket.isRead = false;
  const content = Buffer.alloc(CONTROL_BYTES_MAX * 2);
  outbox.appendContent(content, 0, content.length);
  turns.endAll();
  assert.ok(!said.includes('overflow'));
  const answer = Buffer.alloc(100_000);
  for (let i = 0; i < 50; i++) outbox.append(answer);
  assert.equal(said.filter((text) => text === 'overflow').length, 1);
  outbox.close();
  turns.endAll();
  assert.equal(outbox.controlBytes, 0);
});

test('unread answers pause requests once, and requests resume when the socket drains', () => {
  const { turns, socket, outbox, said } = outboxWith();
  socket.isRead = false;
  const answer = Buffer.alloc(100_000);
  for (let i = 0; i < 20; i++) outbox.append(answer);
  turns.endAll();
  socket.drain();
  const answers = said.filter((text) => text.startsWith('answers'));
  assert.deepEqual(answers, ['answers closed', 'answers open']);
});

test('many small unread writes are merged, and are sent in order', () => {
  const { turns, socket, outbox } = outboxWith();
  socket.isRead = false;
  for (let i = 0; i < 10_000; i++) {
    outbox.append(Buffer.from(String(i % 10)));
    turns.endAll();
  }
  const waiting = socket.writes.length;
  assert.ok(waiting <= 4, `${waiting} writes wait`);
  socket.isRead = true;
  socket.drain();
  turns.endAll();
  assert.equal(socket.writes.length, waiting + 1);
  assert.equal(Buffer.concat(socket.writes).toString(), '0123456789'.repeat(1000));
  assert.equal(outbox.unsentBytes, 0);
});
