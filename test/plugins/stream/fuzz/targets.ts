/** The fuzz targets of the stream protocol: its parser, and whole sessions with a few names and ids. */
import assert from 'node:assert/strict';
import { chunkEntryEnd, chunkEntryRecords } from '../../../../proto/stream/chunk.ts';
import { FrameParser, readPublish } from '../../../../proto/stream/frame-parser.ts';
import { Key, RESPONSE, StreamError } from '../../../../proto/stream/frames.ts';
import { changed } from '../../../fuzz/core/mutate.ts';
import { Random } from '../../../fuzz/core/random.ts';
import { isTaken, REFUSED, seedOf, type Target } from '../../../fuzz/core/target.ts';
import type { PluginFuzzing } from '../../../fuzz/targets/of-plugins.ts';
import {
  atOffset,
  FIRST,
  type Field,
  frameOf,
  LAST,
  message,
  NEXT,
  plain,
  publishFrame,
  RawStreamClient,
  subEntry,
  u8,
  u16,
  u32,
  u64,
} from '../raw-client.ts';

const FRAME_BYTES_MAX = 1000;
const MESSAGE_BYTES_MAX = 100;

function randomFrame(random: Random): Buffer {
  const id = u8(random.below(2));
  const stream = random.pick(['a', 'a', 'a', 's-1', 'none']);
  const name = random.pick(['', 'x', 'y']);
  const number = random.pick([0n, 1n, 5n, 2n ** 53n, 2n ** 64n - 1n]);
  const start = random.pick([FIRST, LAST, NEXT, u16(0), atOffset(number), Buffer.concat([u16(5), u64(number)])]);
  const entry = () =>
    random.pick([message(random.bytes(random.below(120))), subEntry(random.below(3), message('a'), random.below(3))]);
  const group = { 'single-active-consumer': 'true', name };
  const properties = random.pick<Field>([{}, {}, { 'filter.0': name }, group, { ...group, 'super-stream': 's' }]);
  const request = (key: number, ...fields: readonly Field[]) => frameOf(key, [u32(1), ...fields]);
  const publish = publishFrame(
    id[0]!,
    random.below(9),
    Array.from({ length: random.below(4) }, entry),
    random.pick([undefined, name]),
  );
  return random.pick([
    ...[publish, publish, publish, publish],
    request(
      Key.create,
      stream === 'none' ? 'a' : stream,
      random.pick([{}, { 'max-age': '1s' }, { 'stream-max-segment-size-bytes': '0' }]),
    ),
    request(Key.declarePublisher, id, name, stream),
    request(Key.subscribe, id, stream, start, u16(random.below(3)), properties),
    request(random.pick([Key.deletePublisher, Key.unsubscribe]), id),
    request(random.pick([Key.queryOffset, Key.queryPublisherSequence]), name, stream),
    request(random.pick([Key.streamStats, Key.streamStats, Key.delete]), stream),
    request(random.pick([Key.partitions, Key.deleteSuperStream]), 's'),
    request(Key.createSuperStream, 's', ['s-0', 's-1'], ['x', 'y'], {}),
    request(Key.route, name, 's'),
    request(Key.metadata, [stream, name]),
    request(Key.exchangeCommandVersions, u32(1), u16(Key.deliver), u16(1), u16(2)),
    request(Key.consumerUpdate | RESPONSE, u16(1), start),
    frameOf(Key.credit, [id, u16(2)]),
    frameOf(Key.storeOffset, [name, stream, u64(number)]),
  ]);
}

/** Returns the frames of the input, with the entries of Publish, and whether it is valid. */
function parse(input: Buffer, random: Random | null) {
  const found: unknown[] = [];
  const onFrame = (key: number, version: number, bytes: Buffer, start: number, end: number): void => {
    found.push([key, version, bytes.subarray(start, end)]);
    if (key !== Key.publish) return;
    const { places, filterValues, refused } = readPublish(version, bytes, start, end, MESSAGE_BYTES_MAX);
    assert.equal(places.length / 3 + (refused?.codes.length ?? 0), bytes.readUInt32BE(start + 1));
    assert.equal(filterValues?.length ?? places.length / 3, places.length / 3);
    for (let i = 0; i < places.length; i += 3) {
      const [idAt, at, entryEnd] = places.slice(i, i + 3) as [number, number, number];
      assert.ok(start < idAt && idAt + 8 <= at && entryEnd === chunkEntryEnd(bytes, at) && entryEnd <= end);
      assert.ok(chunkEntryRecords(bytes, at) > 0 && entryEnd - at <= MESSAGE_BYTES_MAX + 11);
    }
    found.push(filterValues);
  };
  const parser = new FrameParser({ onFrame }, FRAME_BYTES_MAX);
  const pushAll = (): void => {
    for (let at = 0, end = 0; at < input.length; at = end) {
      end = random === null ? input.length : at + 1 + random.below(40);
      parser.push(Buffer.from(input.subarray(at, end)));
      assert.ok(parser.bufferedBytes < FRAME_BYTES_MAX + 4);
    }
  };
  return { isValid: isTaken(pushAll, (error) => error instanceof StreamError), found };
}

const streamFrames: Target = {
  name: 'stream-frames',
  claim: 'input gives the same frames however it is split, and the entries of Publish lie inside their frame',
  casesInTests: 10_000,
  corpus: Array.from({ length: 60 }, (_, seed) =>
    Buffer.concat([0, 100].map((more) => randomFrame(new Random(seed + more)))),
  ),
  dictionary: [u8(0x80), u8(0x90), u16(-1), u32(0), u32(-1), u32(2 ** 31 - 1)],
  bytesMax: 3000,
  generate: null,
  growth: { factor: 0.25, constant: 0 },
  check(input) {
    const whole = parse(input, null);
    assert.deepEqual(parse(input, new Random(seedOf(input))), whole);
    return whole.isValid ? whole.found.length : REFUSED;
  },
};

function randomSession(random: Random): Buffer {
  const frames = [
    frameOf(Key.saslAuthenticate, [u32(1), 'PLAIN', plain('guest', 'guest')]),
    frameOf(Key.tune, [u32(random.pick([0, 1, 2 ** 20])), u32(random.pick([0, 60, 2 ** 32 - 1]))]),
    frameOf(Key.open, [u32(1), 'fuzz']),
    frameOf(Key.declarePublisher, [u32(1), u8(0), random.pick(['', 'x']), 'a']),
    ...Array.from({ length: random.below(30) }, () => randomFrame(random)),
    frameOf(Key.close, [u32(1), u16(1), '']),
  ];
  return Buffer.concat(frames.map((frame) => (random.oneIn(25) ? changed(random, frame, streamFrames) : frame)));
}

function mustClose(input: Buffer): boolean {
  let hasClose = false;
  const parser = new FrameParser({ onFrame: (key) => (hasClose ||= key === Key.close) }, 2 ** 32);
  return (
    !isTaken(
      () => parser.push(input),
      (error) => error instanceof StreamError,
    ) || hasClose
  );
}

export const fuzzing: PluginFuzzing = {
  protocol: 'stream',
  parsers: [streamFrames],
  sessionsOf: (node) => ({
    ...streamFrames,
    name: 'stream-sessions',
    claim:
      'the node answers with valid frames, and closes the connection after Close, an invalid frame or the end of the input',
    casesInTests: 400,
    generate: randomSession,
    async check(input) {
      const client = new RawStreamClient(node.ports.stream!);
      if (mustClose(input)) client.socket.write(input);
      else client.socket.end(input);
      await client.closed();
      await node.afterSession();
      return client.unread.at(-1)?.key === (Key.close | RESPONSE) ? 1 : REFUSED;
    },
  }),
  async visit(ports) {
    const client = await RawStreamClient.connect(ports.stream!);
    await client.createWithPublisher('visited-stream');
    await client.publish(0, 0, ['still there']);
    await client.subscribe(0, 'visited-stream');
    assert.deepEqual((await client.delivery()).bodies, ['still there']);
    await client.ok(Key.delete, 'visited-stream');
    client.socket.destroy();
  },
};
