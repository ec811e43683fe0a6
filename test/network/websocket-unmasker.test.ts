/** Large frames are unmasked while they arrive, so that `ws` has nothing left to do at their end. */
import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { test } from 'node:test';
import { Unmasker } from '../../node/network/websocket/unmasker.ts';

const KEY = Buffer.of(0x81, 2, 0xf3, 4);
const NO_KEY = Buffer.alloc(4);

function frame(length: readonly number[], payload: Buffer, key: Buffer): Buffer {
  return Buffer.concat([Buffer.of(0x82, ...length), key, payload.map((byte, at) => byte ^ key[at % 4]!)]);
}

test('large frames lose their mask and others stay as they are, wherever the input is split', () => {
  const payload = randomBytes(23);
  const [short, medium, large] = [[0x80 + 23], [0x80 + 126, 0, 23], [0x80 + 127, 0, 0, 0, 0, 0, 0, 0, 23]];
  const empty = frame([0x80], Buffer.alloc(0), KEY);
  const input = (keyOfLarge: Buffer) =>
    Buffer.concat(
      [short, large, large, medium, large, short].flatMap((length, i) => [
        frame(length, payload, length === large ? keyOfLarge : KEY),
        ...(i % 2 === 0 ? [empty] : []),
      ]),
    );
  for (let size = 1; size <= input(KEY).length; size++) {
    const bytes = input(KEY);
    const unmasker = new Unmasker();
    for (let at = 0; at < bytes.length; at += size) unmasker.push(bytes.subarray(at, at + size));
    assert.deepEqual(bytes, input(NO_KEY), `chunks of ${size} bytes`);
  }
});
