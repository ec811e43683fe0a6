/** The memory of many readers: large chunks are shared and bounded, and stuck readers do not stop the others. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { gzipSync } from 'node:zlib';
import { Loans } from '../../../node/broker/base/loans.ts';
import { Share } from '../../../node/broker/base/shares.ts';
import type { ClientConnection } from '../../../node/broker/front-end/front-end.ts';
import type { ConsumerSink, SubscribeRequest } from '../../../node/broker/queue/queue.ts';
import { ReadBudget, WINDOW_BYTES_MIN } from '../../../node/broker/stream/read-budget.ts';
import type { Message } from '../../../proto/entry/message.ts';
import { subEntry } from '../../plugins/stream/raw-client.ts';
import { Client } from '../support/client.ts';
import type { World } from '../support/world.ts';
import { Scene } from './scene.ts';

const PIECE_BYTES = 2 * 1024 * 1024;
const LARGE = 'x'.repeat(PIECE_BYTES);
/** A vhost gets four pieces. */
const sceneForFour = (): Scene => new Scene([], { sharedBytesMax: 8 * PIECE_BYTES });

/** A consumer whose socket is full after its first large message, unless it reads. */
class Reader extends Client {
  readonly offsets: number[] = [];
  /** The blocks of memory in which its large bodies are. */
  readonly blocks = new Set<ArrayBufferLike>();
  readonly holder: number;
  isClosed = false;
  private readonly isStuck: boolean;

  constructor(world: World, offset: number, isStuck: boolean, options: Partial<SubscribeRequest> = {}) {
    super(world);
    this.isStuck = isStuck;
    const identity = world.identity({ connectionName: `c${world.broker.nextHolderId()}` });
    const description = { connectionName: identity.connectionName, channelNumber: 1, user: 'guest', arguments: {} };
    const stream = { start: { type: 'offset', offset }, filter: null, matches: null, trackingName: null } as const;
    this.holder = this.subscribe({ stream, description, ...options }, this.queue('s'));
    const close = (): void => {
      this.isClosed = true;
      this.queue('s').release(this.holder);
    };
    const connection = { identity, close, status: () => ({ sendPendingBytes: isStuck ? 1 : 0 }) };
    world.broker.connections.add(connection as unknown as ClientConnection);
  }

  override onDelivery(holder: number, _epoch: number, offset: number, { bodyTail }: Message): void {
    this.offsets.push(offset);
    for (const part of bodyTail) this.blocks.add(part.buffer);
    if (this.isStuck && bodyTail.length > 0) this.queue('s').setFlow(holder, false);
  }
}

const times = <T>(count: number, make: (i: number) => T): T[] => Array.from({ length: count }, (_, i) => make(i));

for (const node of ['a', 'b'] as const) {
  test(`60 readers on node ${node} share one copy of a large message, and stuck ones stop nobody`, async () => {
    const scene = new Scene();
    for (const text of ['x'.repeat(2_000_000), 'small', 'y'.repeat(2_000_000)])
      await scene.append(scene.on(), '', [text]);
    const readers = times(60, (i) => new Reader(scene.two[node], 0, i < 30));
    await scene.settle();
    assert.deepEqual(
      readers.map(({ offsets }) => offsets),
      times(60, (i) => (i < 30 ? [0] : [0, 1, 2])),
    );
    assert.equal(new Set(readers.flatMap(({ blocks }) => [...blocks])).size, 2);
  });
}

test('readers at different offsets wait for room, which idle readers give back and stuck ones lose', async () => {
  const scene = sceneForFour();
  const { a } = scene.two;
  await scene.append(scene.on(), '', ['small'], [LARGE]);
  for (let i = 0; i < 4; i++) await scene.append(scene.on(), '', [LARGE]);
  await scene.append(scene.on(), '', ['last']);
  const idle = new Reader(a, 0, false, { prefetch: 1 });
  await scene.settle();
  const stuck: Reader[] = [];
  for (const offset of [2, 3, 4, 5]) {
    stuck.push(new Reader(a, offset, true));
    await scene.settle();
  }
  const ofSmall = new Reader(a, 6, false);
  await scene.settle();
  const offsets = (): string => [idle, ...stuck, ofSmall].map((reader) => reader.offsets.join('+')).join();
  assert.equal(offsets(), '0,2,3,4,,6');
  await scene.pass(2);
  assert.equal(offsets(), '0,2,3,4,5,6');

  await scene.pass(60);
  assert.ok(!stuck.some(({ isClosed }) => isClosed), 'nobody waits, so nobody is closed');
  idle.queue('s').settle(idle.holder, 1, 0, 0);
  await scene.settle();
  assert.equal(offsets(), '0,2,3,4,5,6');
  await scene.pass(9);
  assert.equal(offsets(), '0+1,2,3,4,5,6');
  assert.deepEqual(
    [idle, ...stuck].map(({ isClosed }) => isClosed),
    [false, true, false, false, false],
  );
});

test('a pause of the node does not count against a reader that keeps a piece', async () => {
  const scene = sceneForFour();
  const { a } = scene.two;
  for (let i = 0; i < 5; i++) await scene.append(scene.on(), '', [LARGE]);
  const readers = times(5, (offset) => new Reader(a, offset, true));
  await scene.settle();
  const closedCount = (): number => readers.filter(({ isClosed }) => isClosed).length;
  Object.assign(a.broker.clock, { pausedMsSince: () => 30_000 });
  await scene.pass(31);
  assert.equal(closedCount(), 0);
  await scene.pass(30);
  assert.equal(closedCount(), 1);
});

test('readers share a large sub-entry, and one that has to give it back continues at its next message', async () => {
  const scene = sceneForFour();
  const { a } = scene.two;
  const plain = Buffer.alloc(2 * (4 + 1_000_000), 'x');
  for (const at of [0, plain.length / 2]) plain.writeUInt32BE(1_000_000, at);
  const packed = gzipSync(plain);
  const head = Buffer.alloc(8 + 11); // the publishing id, and the head of a sub-entry with two messages
  head.writeUIntBE(0x90_0002, 8, 3);
  head.writeUInt32BE(PIECE_BYTES, 11);
  head.writeUInt32BE(packed.length, 15);
  const bytes = Buffer.concat([head, packed]);
  for (let i = 0; i < 5; i++)
    scene.on().append({ name: '', bytes, places: [0, 8, bytes.length], filterValues: null }, scene, 0);
  await scene.settle();
  const idle = times(20, (i) => new Reader(a, 2 * (i % 4), false, { prefetch: 1 }));
  await scene.settle();
  assert.equal(new Set(idle.flatMap(({ blocks }) => [...blocks])).size, 4);
  const late = new Reader(a, 8, false);
  await scene.settle();
  assert.deepEqual(late.offsets, []);
  await scene.pass(1);
  for (const reader of idle) reader.queue('s').settle(reader.holder, 1, reader.offsets[0]!, 0);
  await scene.settle();
  assert.deepEqual(
    [late, ...idle].map(({ offsets }) => offsets),
    [[8, 9], ...times(20, (i) => [2 * (i % 4), 2 * (i % 4) + 1])],
  );
});

test('a filter passes over a large chunk without fetching it', async () => {
  const scene = new Scene();
  await scene.append(scene.on(), '', ['x'.repeat(2_000_000), 0, 'red']);
  await scene.append(scene.on(), '', ['b', 0, 'blue']);
  const filter = { values: ['blue'], matchesUnfiltered: false };
  const { reader } = await scene.reader(scene.two.b, { type: 'first' }, { filter });
  assert.deepEqual(await scene.take(reader), ['1:b']);
});

test('the windows of all readers stay within their limit, and the room of a closed one returns', () => {
  const { clock, connections, budgets, turn } = new Scene().two.a.broker;
  const { shares } = budgets;
  const transit = new Share(null, 32_000_000);
  const budget = new ReadBudget({ clock, connections, shares, deadlines: { set() {} } }, transit, turn);
  const grown = (): number => times(10, String).reduce((bytes) => budget.resize(bytes, 2 * bytes), WINDOW_BYTES_MIN);
  const windows = times(1000, grown);
  assert.equal(
    windows.reduce((sum, bytes) => sum + bytes - WINDOW_BYTES_MIN, 0),
    transit.bytes,
  );
  assert.ok(transit.roomBytes >= 4_000_000, 'an eighth remains for the other buffers');
  assert.equal(windows.at(-1), WINDOW_BYTES_MIN);
  new Share(transit).add(transit.roomBytes);
  for (const bytes of windows) assert.equal(budget.resize(bytes, 0), WINDOW_BYTES_MIN);
  assert.equal(grown(), 4 * 1024 * 1024);
});

test('readers that have taken all room hold up no other vhost', () => {
  const { broker } = sceneForFour().two.a;
  const loans = new Loans<null>({
    clock: broker.clock,
    deadlines: { set() {} },
    connections: broker.connections,
    shares: broker.budgets.shares,
  });
  const loaded: string[] = [];
  for (const key of ['a1', 'a2', 'a3', 'a4', 'b1', 'b2', 'b3']) {
    const borrower = { connectionName: key, isSending: true, onLent() {}, onRecalled() {} };
    loans.borrow(borrower, key[0]!, key, 1.5 * PIECE_BYTES, async () => {
      loaded.push(key);
      return null;
    });
  }
  assert.deepEqual(loaded, ['a1', 'a2', 'a3', 'b1', 'b2']);
});

test('a connection is no longer named as slow as soon as it has given back all its loans', () => {
  const { broker } = sceneForFour().two.a;
  const { clock, connections } = broker;
  const { shares } = broker.budgets;
  const loans = new Loans<null>({ clock, deadlines: { set() {} }, connections, shares });
  const message = () => ({ bytes: Buffer.alloc(1), bodyTail: [], bodyBytes: 10 * PIECE_BYTES }) as unknown as Message;
  const ends = ['a', 'a', 'b', 'c', 'c'].map((connectionName) =>
    loans.keepCopy({ vhost: '/', connectionName }, message()),
  );
  const waiting = {};
  loans.borrow(waiting, '/', waiting, PIECE_BYTES, null);
  loans.advance(clock.monotonicMs() + 6000);
  const named = ends.slice(0, 3).map((end) => {
    end();
    return loans.waitOf(waiting)?.holders;
  });
  assert.deepEqual(named, [['a', 'b', 'c'], ['b', 'c'], ['c']]);
});

test('a reader that settles nothing ends 5 s after a large sub-entry that cannot be unpacked', async () => {
  const scene = new Scene();
  await scene.append(scene.on(), '', ['first']);
  const bytes = Buffer.concat([Buffer.alloc(8), subEntry(2, Buffer.from('no gzip'), 1, PIECE_BYTES)]);
  scene.on().append({ name: '', bytes, places: [0, 8, bytes.length], filterValues: null }, scene, 0);
  await scene.append(scene.on(), '', ['last']);
  const reader = new Reader(scene.two.b, 0, false, { prefetch: 10 });
  const errors: unknown[] = [];
  reader.onCancelled = (...[, , refusal]: Parameters<ConsumerSink['onCancelled']>) =>
    void errors.push(refusal?.message);
  await scene.settle();
  await scene.pass(4);
  assert.deepEqual(errors, []);
  await scene.pass(2);
  const error = "stream 's' cannot be read at offsets 1 to 2: their sub-entry has invalid data (compression: gzip)";
  assert.deepEqual([reader.offsets, errors], [[0], [error]]);
});
