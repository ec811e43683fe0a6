/** Assembling a body from frames: it stays intact, its parts have a bounded size, and needless copies are avoided. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import * as fc from 'fast-check';
import { ContentAssembler } from '../../node/amqp091/publishing/content-assembler.ts';
import { bulk } from '../../proto/base/bytes/bulk-buffer.ts';
import { PART_BODY_BYTES } from '../../proto/entry/part-entry.ts';
import { behindLead, ROOM_BYTES } from '../../proto/entry/part-room.ts';

const KIB = 1024;

function header(bodyBytes: number): Buffer {
  const payload = Buffer.alloc(14);
  payload.writeUInt16BE(60, 0);
  payload.writeUInt32BE(bodyBytes, 8);
  return payload;
}

/** Returns an assembler that has received the method and the header. */
function assembling(bodyBytes: number): ContentAssembler {
  const content = new ContentAssembler(128 * KIB * KIB);
  content.begin(Buffer.alloc(0));
  const payload = header(bodyBytes);
  content.onHeader(payload, 0, payload.length);
  return content;
}

function patterned(bytes: number): Buffer {
  const body = Buffer.allocUnsafeSlow(bytes);
  for (let at = 0; at < bytes; at++) body[at] = (at * 31 + (at >>> 8)) & 0xff;
  return body;
}

test('a body cut into any pieces comes out whole, in the parts of a log, each with room for its entry', async () => {
  const body = patterned(900 * KIB);
  const sizes = fc.array(fc.oneof(fc.integer({ min: 1, max: 40 * KIB }), fc.integer({ min: 1, max: 300 * KIB })), {
    minLength: 1,
  });
  await fc.assert(
    fc.property(sizes, (pieces) => {
      const content = assembling(body.length);
      let isWhole = false;
      for (let at = 0, turn = 0; at < body.length; turn++) {
        const end = Math.min(body.length, at + pieces[turn % pieces.length]!);
        // The piece lies inside a separate chunk, as if it came from a socket.
        const chunk = Buffer.concat([Buffer.alloc(7), body.subarray(at, end)]);
        isWhole = content.onBody(chunk, 7, chunk.length);
        chunk.fill(0);
        assert.equal(isWhole, end === body.length);
        at = end;
      }
      const { head, propertiesEnd, tail } = content.take();
      assert.equal(head.length, propertiesEnd);
      assert.ok(tail.slice(0, -1).every((part) => part.length === PART_BODY_BYTES));
      assert.ok(tail.every((part) => behindLead(Buffer.alloc(ROOM_BYTES), part)?.buffer === part.buffer));
      assert.ok(Buffer.concat(tail).equals(body));
    }),
    { numRuns: 60 },
  );
});

test('an announced size costs no memory: a body takes at most four times its bytes, apart from 4 KiB', (t) => {
  const allocate = t.mock.method(Buffer, 'allocUnsafeSlow');
  const content = assembling(100 * KIB * KIB);
  const piece = Buffer.alloc(100);
  const bulkBefore = bulk.bytes;
  for (let bytes = piece.length; bytes < 15 * KIB; bytes += piece.length) {
    content.onBody(piece, 0, piece.length);
    assert.ok(allocate.mock.calls.at(-1)!.arguments[0] <= 4 * KIB + 4 * bytes);
  }
  assert.equal(bulk.bytes, bulkBefore);
});

test('a body that comes back from a file is cut into the parts of a log', () => {
  for (const [bytes, expected] of [
    [64 * KIB, [64 * KIB]],
    [256 * KIB, [0, PART_BODY_BYTES, 64]],
  ] as const) {
    const [body, content] = [patterned(bytes), assembling(bytes)];
    content.onBody(body, 0, 1000);
    const file = content.takeParts();
    content.onBody(body, 1000, bytes);
    const { head, propertiesEnd, tail } = content.restore(Buffer.concat([...file, ...content.takeParts()]));
    const parts = [head.subarray(propertiesEnd), ...tail];
    assert.deepEqual(
      parts.map(({ length }) => length),
      expected,
    );
    assert.ok(Buffer.concat(parts).equals(body));
  }
});
