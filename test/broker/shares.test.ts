/** The rule by which holders share the memory of a node. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import * as fc from 'fast-check';
import { NodeShares, Share } from '../../node/broker/base/shares.ts';

/** Lets a share grow as far as it may, and returns its size. */
function fill(share: Share): number {
  while (share.roomBytes > 0) share.add(1);
  return share.bytes;
}

test('a lone holder gets seven eighths, and each further one half of the rest', () => {
  const node = new NodeShares(6400);
  assert.deepEqual(
    ['a', 'b', 'c'].map((vhost) => fill(node.ofVhost(vhost))),
    [5600, 400, 200],
  );
});

test('the queues of a vhost share its part, so their number takes nothing from other vhosts', () => {
  const node = new NodeShares(6400);
  const sizes = Array.from({ length: 1000 }, () => fill(new Share(node.ofVhost('greedy'))));
  assert.deepEqual(sizes.slice(0, 3), [4900, 350, 175]);
  assert.equal(fill(new Share(node.ofVhost('other'))), 350);
});

test('however many holders cannot use their room, they leave a sixteenth to the others', () => {
  const node = new Share(null, 6400);
  for (let i = 0; i < 1000; i++) {
    const share = new Share(node);
    while (share.bytes < 20 && node.roomOf(share.bytes, false) > 0) share.add(1);
  }
  assert.deepEqual([node.roomBytes, fill(new Share(node))], [400, 200]);
});

test('the holders together stay within the limit, in whatever order they grow and shrink', async () => {
  const step = fc.record({ index: fc.nat(8), part: fc.double({ min: -1, max: 1, noNaN: true }) });
  await fc.assert(
    fc.property(fc.array(step, { maxLength: 200 }), (steps) => {
      const node = new NodeShares(100_000);
      const shares = Array.from({ length: 9 }, (_, index) => new Share(node.ofVhost(`${index % 3}`)));
      for (const { index, part } of steps) {
        const share = shares[index]!;
        share.add(Math.trunc(part * (part < 0 ? share.bytes : Math.max(0, share.roomBytes))));
        assert.ok(node.roomBytes >= 0);
      }
    }),
    { seed: 1 },
  );
});
