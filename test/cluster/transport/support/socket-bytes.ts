/** Writes and reads the format of a bulk socket, without a socket. */
import assert from 'node:assert/strict';
import { CREDIT, SlabReader } from '../../../../cluster/transport/peer/socket/slab-reader.ts';

type Item = Buffer | 'credit';

export function socketBytes(...items: readonly Item[]): Buffer {
  const parts = items.flatMap((item) => {
    const prefix = Buffer.alloc(4);
    prefix.writeUInt32BE(item === 'credit' ? CREDIT : item.length);
    return item === 'credit' ? [prefix] : [prefix, item];
  });
  return Buffer.concat(parts);
}

/**
 * Returns what a reader finds after the handshake.
 * @param readBytes returns the largest size of the next read
 * @throws RangeError if the reader refuses the bytes
 */
export function readSocketBytes(bytes: Buffer, readBytes = () => bytes.length): Item[] {
  const items: Item[] = [];
  const reader = new SlabReader({
    onMessage: (message) => items.push(message),
    onCredit: () => items.push('credit'),
    onMalformed: (text) => assert.fail(new RangeError(text)),
  });
  reader.isAdmitted = true;
  for (let at = 0; at < bytes.length;) {
    const count = bytes.copy(reader.nextBuffer(), 0, at, at + readBytes());
    assert.ok(count > 0, 'the reader has no room');
    reader.onRead(count);
    at += count;
  }
  return items;
}
