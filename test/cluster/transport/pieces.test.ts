/**
 * Goal: a piece crosses a link once, and an id never stands for other bytes, whatever the two ends evict meanwhile.
 *
 * Method: three caches exchange pieces over links whose messages wait for a random time. Then real nodes do the same,
 * while their keys are renewed and their link ends.
 */
import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { type TestContext, test } from 'node:test';
import * as fc from 'fast-check';
import { HELD_BYTES_MAX, LinkPieces, PIECES_VERSION } from '../../../cluster/transport/peer/link-pieces.ts';
import { HALVING_MS, KEPT_MS, PieceCache, WANTED_BYTES_MIN } from '../../../cluster/transport/peer/piece-cache.ts';
import { CACHE_BYTES_MAX, CacheBudget } from '../../../proto/base/collections/cache-budget.ts';
import { ROOM_BYTES } from '../../../proto/entry/part-room.ts';
import { joinFrame, PIECE_BYTES_MIN, SplitFrame } from '../../../proto/peer/split-frame.ts';
import { waitFor } from '../../support/wait-for.ts';
import { startNodes, TEST_KIND, TestNode, type TestNodeOptions, untilLinked } from './support/peer-nodes.ts';
import { cardOf, framesIn, RawDialer } from './support/raw-peer.ts';
import { Wire } from './support/wire.ts';

const withinMs = { timeout: 60_000 };
/** Two leads that fit into the room before a piece. */
const ENTRIES = ['entry'.padEnd(ROOM_BYTES), 'other entry'.padEnd(ROOM_BYTES)] as const;

/** Pieces with the same `number >> 1` differ only in a byte that the hash does not read. */
function frameOf(number: number, lead = '', bytes = PIECE_BYTES_MIN): SplitFrame {
  const rest = Buffer.alloc(lead.length + bytes, lead).fill(`${number >> 1} `, lead.length);
  rest[lead.length + 300] = number & 1;
  return new SplitFrame(Buffer.of(TEST_KIND, 1), rest, bytes);
}

function cacheOf(bytesMax = CACHE_BYTES_MAX) {
  const [cache, budget] = [new PieceCache(), new CacheBudget()];
  budget.setLimit(bytesMax);
  cache.follow(budget);
  return { cache, budget };
}

/** One end of a link, with the frames that it has sent and the other end has not read. */
class End {
  readonly pieces: LinkPieces;
  readonly flying: Buffer[] = [];
  private readonly expected: SplitFrame[] = [];
  /** What the other end has read, and must never change. */
  readonly arrived: [parts: Buffer[], frame: SplitFrame][] = [];
  other: End = this;

  constructor(cache = cacheOf().cache) {
    this.pieces = new LinkPieces(cache, (frame) => this.flying.push(Buffer.from(joinFrame(frame))));
  }

  static link(first?: PieceCache, second?: PieceCache): [End, End] {
    const [one, other] = [new End(first), new End(second)];
    [one.other, other.other] = [other, one];
    return [one, other];
  }

  /** Returns whether the piece itself was sent. */
  send(frame: SplitFrame): boolean {
    const index = this.flying.length;
    this.expected.push(frame);
    this.pieces.send(frame);
    return this.flying[index]!.length >= frame.length;
  }

  /** Lets the other end read one frame, and returns its rest. */
  arrive(): Buffer | undefined {
    const frame = this.flying.shift();
    const parts = frame && (frame[0] === TEST_KIND ? [frame] : this.other.pieces.read(frame));
    if (parts) assertSame(this.arrived[this.arrived.push([parts, this.expected.shift()!]) - 1]!);
    return parts?.[1];
  }
}

function assertSame([parts, frame]: End['arrived'][number]): void {
  assert.ok(Buffer.concat(parts).equals(joinFrame(frame)), 'the frame has changed');
}

function settle(ends: readonly End[]): void {
  while (ends.some(({ flying }) => flying.length > 0)) for (const end of ends) end.arrive();
}

test('every frame arrives unchanged, whatever is evicted or ends meanwhile, and nothing is left at rest', async () => {
  const kinds = ['send', 'send', 'send', 'arrive', 'arrive', 'arrive', 'arrive', 'limit', 'time', 'reset'] as const;
  const step = fc.tuple(fc.constantFrom(...kinds), fc.nat(5), fc.nat(7), fc.constantFrom('', '', 'lead', ...ENTRIES));
  let idCount = 0;
  const property = fc.property(fc.array(step, { minLength: 100, maxLength: 200 }), (steps) => {
    const nodes = [cacheOf(), cacheOf(100_000), cacheOf(50_000)];
    const link = (index: number) => End.link(nodes[index]!.cache, nodes[(index + 1) % 3]!.cache);
    const ends = [0, 1, 2].flatMap(link);
    let nowMs = 0;
    for (const [kind, index, number, lead] of steps) {
      const [end, { cache, budget }] = [ends[index]!, nodes[index % 3]!];
      if (kind === 'send') idCount += end.send(frameOf(number, lead)) ? 0 : 1;
      else if (kind === 'arrive') end.arrive();
      else if (kind === 'limit') {
        budget.setLimit(0);
        budget.setLimit(number * 20_000);
      } else if (kind === 'time') cache.expire((nowMs += 100 * number));
      else for (const old of ends.splice(index & 6, 2, ...link(index >> 1))) old.pieces.end();
    }
    settle(ends);
    for (const { arrived } of ends) arrived.forEach(assertSame);
    for (const { cache, budget } of nodes) assert.ok(cache.bytes <= budget.bytesMax);
    for (const { cache } of nodes) cache.expire(nowMs + KEPT_MS);
    settle(ends);
    assert.deepEqual(
      nodes.map(({ cache }) => cache.bytes),
      [0, 0, 0],
    );
    assert.ok(ends.every(({ pieces }) => pieces.heldBytes === 0));
  });
  await fc.assert(property, { numRuns: 200, seed: 1 });
  assert.ok(idCount > 200, `only ${idCount} pieces were replaced`);
});

test('a piece crosses a link once for both directions, and frames with equal leads share their memory', () => {
  const [a, b] = End.link();
  assert.equal(a.send(frameOf(0)), true);
  a.arrive();
  assert.deepEqual(
    [b.send(frameOf(0, 'entry')), b.send(frameOf(0, 'entry')), b.send(frameOf(0))],
    [false, false, false],
  );
  assert.equal(new Set([b.arrive()!.buffer, b.arrive()!.buffer, b.arrive()!.buffer]).size, 1);
  assert.equal(a.send(frameOf(1)), true, 'a piece with the same hash is another piece');
});

test('a piece stays in the buffer in which it has arrived, when its entry follows', () => {
  const [a, b] = End.link();
  a.send(frameOf(0));
  const { buffer } = a.arrive()!;
  const isSame = [ENTRIES[0], '', ENTRIES[0], ENTRIES[1]].map((lead) => {
    a.send(frameOf(0, lead));
    return a.arrive()!.buffer === buffer;
  });
  assert.deepEqual(isSame, [true, true, true, false]);
  assert.equal(b.send(frameOf(0)), false);
});

test('a node of 0.17.0 gets a new piece without room', () => {
  const sent: Buffer[] = [];
  const frame = frameOf(0);
  new LinkPieces(new PieceCache(), (one) => sent.push(joinFrame(one)), PIECES_VERSION).send(frame);
  assert.ok(sent[0]!.equals(Buffer.concat([Buffer.from('03013ff00000000000000200', 'hex'), joinFrame(frame)])));
});

test('a piece drops its memory when the cache and all links have let go of it', () => {
  const { cache } = cacheOf();
  const [first, second] = [End.link(cache), End.link(cache)];
  const frame = frameOf(0);
  for (const [end] of [first, second]) end.send(frame);
  const piece = cache.pieceOf(frame.rest, frame.pieceBytes);
  cache.clear();
  settle(first);
  assert.equal(piece.memory.length, PIECE_BYTES_MIN);
  settle(second);
  assert.equal(piece.memory.length, 0);
});

test('the cache stays small until evicted pieces come back, and shrinks again later', () => {
  const { cache } = cacheOf();
  const use = (number: number): void => cache.use(cache.pieceOf(frameOf(2 * number, '', 250_000).rest, 250_000));
  for (let number = 0; number < 80; number++) use(number);
  assert.ok(cache.bytes <= WANTED_BYTES_MIN);
  for (let number = 0; number < 80; number++) use(number);
  assert.equal(cache.bytes, 80 * 250_000);
  cache.expire(5 * HALVING_MS);
  for (let number = 100; number < 180; number++) use(number);
  assert.ok(cache.bytes <= WANTED_BYTES_MIN);
});

test('a node holds a piece once for all its links, and without the rest of a large buffer', () => {
  const { cache } = cacheOf();
  const { head, rest } = frameOf(0, '', 100_000);
  const view = Buffer.concat([rest], 5_000_000).subarray(0, rest.length);
  for (const frame of [new SplitFrame(head, view, view.length), frameOf(0, '', 100_000)]) {
    End.link(cache)[0].send(frame);
  }
  assert.equal(cache.bytes, 100_000);
});

test('a full cache makes room for new pieces', () => {
  const [a, b] = End.link(cacheOf(1_000_000).cache);
  for (let number = 0; number < 400; number += 2) {
    assert.deepEqual([a.send(frameOf(number)), a.send(frameOf(number))], [true, false]);
    settle([a, b]);
  }
});

test('a node whose peer does not answer keeps to its budget, and sends further pieces in full', () => {
  const { cache } = cacheOf(100_000);
  const [a] = End.link(cache);
  for (let number = 0; number < 100; number += 2) a.send(frameOf(number));
  assert.ok(a.pieces.heldBytes > 0 && a.pieces.heldBytes <= 100_000);
  assert.equal(a.send(frameOf(98)), true);
  while (a.flying.length > 0) a.arrive();
});

test('a frame that breaks the rules of ids is refused', () => {
  const [a] = End.link();
  for (let i = 0; i < 2; i++) a.send(frameOf(0));
  a.pieces.forget(1);
  const [full, short, forget] = a.flying as [Buffer, Buffer, Buffer];
  const withId = (frame: Buffer, id: number): Buffer => {
    const copy = Buffer.from(frame);
    copy.writeDoubleBE(id, 2);
    return copy;
  };
  const cases = {
    'an unknown id': [short],
    'an id that is named twice': [full, full],
    'an id of the reader': [withId(full, -1)],
    'no number': [withId(full, Number.NaN)],
    'a forgotten id': [full, forget, short],
    'an id that is forgotten twice': [full, forget, forget],
    'a tiny piece': [full.subarray(0, 100)],
    'room before a known piece': [full, Buffer.concat([short, Buffer.alloc(ROOM_BYTES)]).fill(2, 1, 2)],
    'a cut head': [full, short.subarray(0, -1)],
    'a cut id': [full, forget.subarray(0, -1)],
  };
  for (const [name, frames] of Object.entries(cases)) {
    const { pieces } = new End();
    for (const frame of frames.slice(0, -1)) pieces.read(frame);
    assert.throws(() => pieces.read(frames.at(-1)!), RangeError, name);
  }
  const { pieces } = new End();
  for (let id = 1; pieces.heldBytes < HELD_BYTES_MAX; id++) pieces.read(withId(full, id));
  assert.throws(() => pieces.read(withId(full, 2 ** 40)), RangeError, 'more than any node names');
});

async function linked(context: TestContext, options: TestNodeOptions) {
  const nodes = [new TestNode(options), new TestNode(options)] as const;
  await startNodes(context, ...nodes);
  const wire = await Wire.to(nodes[1].links.port);
  context.after(() => wire.close());
  nodes[0].links.setPeers([{ ...nodes[1].address, port: wire.port }]);
  await untilLinked(...nodes);
  /** Both nodes send these frames at the same time. Returns the bytes on the link. */
  const exchange = async (frames: readonly SplitFrame[]): Promise<number> => {
    const sentBytes = (): number => nodes[0].links.sent.bulk.bytes + nodes[1].links.sent.bulk.bytes;
    const before = sentBytes();
    for (const [i, { links }] of nodes.entries()) {
      const { nodeId } = nodes[1 - i]!;
      for (const frame of frames) assert.ok(links.send(nodeId, links.linkOf(nodeId), 1, frame));
    }
    for (const node of nodes) {
      await node.until(() => node.received.length === frames.length || node.events.at(-1)!.startsWith('down'));
      const received = node.received.splice(0).map(({ frame }) => frame);
      assert.ok(Buffer.concat(received).equals(Buffer.concat(frames.map(joinFrame))), node.logs.join('\n'));
    }
    return sentBytes() - before;
  };
  return { nodes, wire, exchange };
}

test('pieces stay right while a link renews its keys, and one cache is far too small', withinMs, async (context) => {
  const { nodes, wire, exchange } = await linked(context, { timings: { keyBytesMax: 100_000, lifeMs: 15 } });
  nodes[0].links.pieces.follow(cacheOf(1_500_000).budget);
  const inParts = new SplitFrame(Buffer.of(TEST_KIND, 1), randomBytes(2_500_000));
  for (let round = 0; wire.connections < 10; round++) {
    const frames = Array.from({ length: 30 }, (_, i) => frameOf(round + (i % 9) * 2, i % 2 ? 'lead' : '', 200_000));
    await exchange(frames.toSpliced(15, 0, inParts));
  }
  assert.deepEqual(
    nodes.map(({ events }) => events.length),
    [1, 1],
  );
});

test('a new link knows no pieces, and the caches are empty at rest', withinMs, async (context) => {
  const { nodes, exchange } = await linked(context, { encryption: false });
  const frames = Array.from({ length: 10 }, () => frameOf(0, '', 200_000));
  assert.ok((await exchange(frames)) < 450_000);
  nodes[0].links.disconnect(nodes[1].nodeId, 'for the test');
  await Promise.all(nodes.map((node) => node.until(() => node.events.length === 3)));
  assert.ok((await exchange(frames)) > 200_000);
  await waitFor(() => nodes.every(({ links }) => links.pieces.bytes === 0));
});

test('a node of the previous release gets every piece in an ordinary frame', withinMs, async (context) => {
  const node = new TestNode({ encryption: false });
  await startNodes(context, node);
  const raw = new RawDialer(node.links.port);
  context.after(() => raw.close());
  await raw.link('cookie');
  const { nodeId } = cardOf();
  await node.until(() => node.links.linkOf(nodeId) !== 0);
  for (const frame of [frameOf(0, 'lead'), frameOf(0, 'lead')]) {
    node.links.send(nodeId, node.links.linkOf(nodeId), 1, frame);
    assert.deepEqual(framesIn((await raw.bulk.nextBytes())!), [joinFrame(frame)]);
  }
});
