/** The messages of a bulk socket, in reads of any size, and the memory that they occupy. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { STREAM_MESSAGE_BYTES_MAX } from '../../../cluster/transport/peer/outbox.ts';
import { Random } from '../../fuzz/core/random.ts';
import { readSocketBytes, socketBytes } from './support/socket-bytes.ts';

test('messages and credit are found at every split point, also at the end of a slab', () => {
  for (let firstBytes = 4070; firstBytes <= 4096; firstBytes++) {
    const items = [Buffer.alloc(firstBytes, 'first'), 'credit', Buffer.from('ab'), Buffer.from('last')] as const;
    const bytes = socketBytes(...items);
    for (let at = firstBytes; at < bytes.length; at++) {
      assert.deepEqual(
        readSocketBytes(bytes, () => at),
        items,
      );
    }
    assert.deepEqual(
      readSocketBytes(bytes, () => 1),
      items,
    );
  }
});

test('later reads do not change a message, and its slab has at most 512 KiB', () => {
  const random = new Random(1);
  const sizes = Array.from({ length: 100 }, () => 2 + random.below(random.pick([100, 20_000, 260_000])));
  const messages = [...sizes, STREAM_MESSAGE_BYTES_MAX].map((bytes, i) => Buffer.alloc(bytes, `message ${i}`));
  const found = readSocketBytes(socketBytes(...messages), () => 1 + random.below(300_000));
  assert.deepEqual(found, messages);
  assert.ok(found.every(({ buffer }) => buffer.byteLength <= 512 * 1024));
});

test('messages of one size fill their slabs', () => {
  for (const size of [1000, 65_000, 130_000, STREAM_MESSAGE_BYTES_MAX]) {
    const bytes = socketBytes(...new Array<Buffer>(Math.ceil(4e6 / size)).fill(Buffer.alloc(size)));
    const slabs = new Set(readSocketBytes(bytes).flatMap((item) => (typeof item === 'string' ? [] : [item.buffer])));
    assert.ok([...slabs].reduce((sum, slab) => sum + slab.byteLength, 0) < 1.1 * bytes.length, `${size} bytes`);
  }
});

test('an invalid length is refused before the message arrives', () => {
  for (const size of [0, 1, STREAM_MESSAGE_BYTES_MAX + 1]) {
    const prefix = socketBytes(Buffer.alloc(size)).subarray(0, 4);
    assert.throws(() => readSocketBytes(prefix), { message: `a message of ${size} bytes, expected 2 to 262208` });
  }
});
