/** The relay finds the end of each frame, wherever the stream is split. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { AmqpFrameEnds, MqttFrameEnds, StompFrameEnds } from '../../../node/plugins/migration/relay/frame-ends.ts';

const latin1 = (...texts: string[]) => texts.map((text) => Buffer.from(text, 'latin1'));

for (const [Ends, frames] of [
  [
    AmqpFrameEnds,
    latin1('\x08\0\0\0\0\0\0\xce', `\x03\0\x01\0\0\x01\x02${'\xce'.repeat(259)}`, '\x01\0\0\0\0\0\x01a\xce'),
  ],
  [MqttFrameEnds, latin1('\xd0\0', `\x30\x82\x01${'\x80'.repeat(130)}`, '\x40\x02\0\x01', '\xd0\0')],
  [MqttFrameEnds, latin1('\xc0\x80\x80\x80\x80\0', `\x40\x82${'\x80'.repeat(200)}\0\0\x01`, '\xd0\0')],
  [
    StompFrameEnds,
    latin1(
      'MESSAGE\nx-content-length:99\ncontent-length:12\ncontent-length:1\n\n\0\n\n\x00456789\0\0\0',
      '\n',
      '\r\n',
      'RECEIPT\r\nreceipt-id:1\r\n\r\n\0',
      'MESSAGE\ncontent-length:0\n\n\0',
      'ERROR\n\ncontent-length:9\n\n\0',
    ),
  ],
] as const) {
  test(`${Ends.name} finds the same ${frames.length} ends in chunks of every size`, () => {
    const stream = Buffer.concat(frames);
    const expected = frames.map((_, index) => Buffer.concat(frames.slice(0, index + 1)).length);
    for (let size = 1; size <= stream.length; size++) {
      const ends = new Ends();
      const found: number[] = [];
      for (let start = 0; start < stream.length; start += size) {
        const chunk = stream.subarray(start, start + size);
        for (let at = 0; at >= 0 && at < chunk.length;) {
          at = ends.next(chunk, at);
          if (at >= 0) found.push(start + at);
        }
        assert.equal(ends.isBetweenFrames, expected.includes(start + chunk.length));
      }
      assert.deepEqual(found, expected);
    }
  });
}
