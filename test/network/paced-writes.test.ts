/** Large output for a TLS socket. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { PacedWrites, SLICE_BYTES } from '../../node/network/output/paced-writes.ts';

test('a socket gets one slice at a time; writes, their callbacks and the end keep their order', () => {
  const written: Buffer[] = [];
  const pending: (() => void)[] = [];
  const events: string[] = [];
  const paced = new PacedWrites({
    write: (pieces, onWritten) => {
      written.push(Buffer.concat(pieces));
      pending.push(onWritten);
    },
    end: () => events.push(`end after ${written.length}`),
  });
  const large = [Buffer.from('head'), Buffer.alloc(2 * SLICE_BYTES, 'body ')];
  paced.write(large, () => events.push('large'));
  paced.write([Buffer.from('small')], () => events.push('small'));
  paced.end();
  while (pending.length > 0) {
    assert.equal(pending.length, 1);
    pending.shift()!();
  }
  assert.deepEqual(
    written.map(({ length }) => length),
    [SLICE_BYTES, SLICE_BYTES, 4, 5],
  );
  assert.ok(Buffer.concat(written).equals(Buffer.concat([...large, Buffer.from('small')])));
  assert.deepEqual(events, ['large', 'end after 4', 'small']);
});
