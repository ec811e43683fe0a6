/** Publishing and replays reuse their memory, and no client gets bytes that were overwritten. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { TcpClientSocket } from '../../../node/network/client-socket.ts';
import { HIGH_WATER_BYTES } from '../../../node/network/output/outbox.ts';
import { FrameParser } from '../../../proto/stream/frame-parser.ts';
import { Code, Key } from '../../../proto/stream/frames.ts';
import { FREE_BUFFERS_MAX, ReadBuffers } from '../../../storage/segments/read-buffers.ts';
import { frameOf, publishFrame, RawStreamClient } from './raw-client.ts';
import { startStreamNode } from './support.ts';

const FRAMES = 160;
const bodyOf = (offset: number): string => `${offset} `.padEnd(100_000, `${offset}`);

test('a parser keeps nothing of a lent chunk, wherever it is split and whenever it stops', () => {
  const contents = ['first', 'the second', 'third'];
  const input = Buffer.concat(contents.map((text) => frameOf(Key.create, [Buffer.from(text)])));
  for (let split = 0; split <= input.length; split++) {
    for (const stopAfter of [0, 1, 2, 3]) {
      const frames: Buffer[] = [];
      const onFrame = (_key: number, _version: number, bytes: Buffer, start: number, end: number): void => {
        if (frames.push(parser.kept(bytes, start, end)) === stopAfter) parser.stop();
      };
      const parser = new FrameParser({ onFrame }, 100);
      const shared = Buffer.alloc(input.length);
      for (const piece of [input.subarray(0, split), input.subarray(split)]) {
        parser.pushLent(shared.subarray(0, piece.copy(shared)));
        shared.fill(0);
      }
      parser.resume();
      assert.deepEqual(frames.map(String), contents, `split at ${split}, stop after ${stopAfter}`);
    }
  }
});

test('a buffer is used again once for each return, and only a few are kept', () => {
  const buffers = new ReadBuffers();
  const take = (): Buffer[] => Array.from({ length: 2 * FREE_BUFFERS_MAX }, () => buffers.take(300_000));
  const first = take();
  const foreign = Buffer.alloc(400_000);
  for (const part of [...first, ...first, foreign]) buffers.give(part.subarray(5, 9));
  const second = new Set(take().map(({ buffer }) => buffer));
  assert.equal(second.size, 2 * FREE_BUFFERS_MAX);
  assert.equal(first.filter(({ buffer }) => second.has(buffer)).length, FREE_BUFFERS_MAX);
  assert.ok(!second.has(foreign.buffer));
});

test('returned buffers are kept while reads continue, and freed after a tick without one', () => {
  const buffers = new ReadBuffers();
  const first = buffers.take(300_000);
  const isKeptFor = (ticks: number): boolean => {
    buffers.give(first);
    for (let i = 0; i < ticks; i++) buffers.trim();
    return buffers.take(300_000).buffer === first.buffer;
  };
  assert.deepEqual([1, 1, 2].map(isKeptFor), [true, true, false]);
});

test('a replay sends the chunks of a read in one write, and the next read has begun before that', async (t) => {
  const { port } = await startStreamNode(t);
  const client = await RawStreamClient.connect(port);
  await client.createWithPublisher('s');
  for (let i = 0; i < FRAMES; i++) client.socket.write(publishFrame(0, i, [bodyOf(i)]));
  await client.confirms(FRAMES);
  const taken = t.mock.method(ReadBuffers.prototype, 'take');
  const { write } = TcpClientSocket.prototype;
  const writes: { bytes: number; isNextReadBegun: boolean }[] = [];
  t.mock.method(
    TcpClientSocket.prototype,
    'write',
    function (this: TcpClientSocket, ...args: Parameters<typeof write>) {
      const [pieces] = args;
      const isNextReadBegun = taken.mock.calls.at(-1)?.result?.buffer !== pieces.at(-1)!.buffer;
      writes.push({ bytes: pieces.reduce((sum, { length }) => sum + length, 0), isNextReadBegun });
      write.apply(this, args);
    },
  );
  assert.equal(await client.subscribe(0, 's', undefined, FRAMES), Code.ok);
  for (let count = 0; count < FRAMES;) count += (await client.delivery()).bodies.length;
  const large = writes.filter(({ bytes }) => bytes > 2 * HIGH_WATER_BYTES);
  assert.ok(
    large.some(({ isNextReadBegun }) => isNextReadBegun),
    JSON.stringify(writes),
  );
});

test('replays reuse the memory of their reads, and a fast and a slow consumer get every byte', async (t) => {
  const { port } = await startStreamNode(t);
  const [fast, slow] = [await RawStreamClient.connect(port), await RawStreamClient.connect(port)];
  await fast.createWithPublisher('s');
  for (let i = 0; i < FRAMES; i++) fast.socket.write(publishFrame(0, i, [bodyOf(i)]));
  await fast.confirms(FRAMES);
  const read = async (client: RawStreamClient): Promise<void> => {
    for (let offset = 0; offset < FRAMES;) {
      for (const body of (await client.delivery()).bodies) assert.ok(body === bodyOf(offset++), `offset ${offset - 1}`);
    }
  };
  const taken = t.mock.method(ReadBuffers.prototype, 'take');
  // Both begin together, so that they share reads.
  const codes = await Promise.all([slow, fast].map((client) => client.subscribe(0, 's', undefined, FRAMES)));
  assert.deepEqual(codes, [Code.ok, Code.ok]);
  slow.socket.pause();
  await read(fast);
  slow.socket.resume();
  await read(slow);
  // These two may have shared all reads, so that none came after the return of a buffer.
  const late = await RawStreamClient.connect(port);
  assert.equal(await late.subscribe(0, 's', undefined, FRAMES), Code.ok);
  await read(late);
  const large = taken.mock.calls.map(({ result }) => result!).filter(({ length }) => length > 500_000);
  assert.ok(new Set(large.map(({ buffer }) => buffer)).size < large.length);
});
