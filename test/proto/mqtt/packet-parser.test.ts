/** The MQTT parser with valid input: agreement with mqtt-packet, every split point, pausing, and memory. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { generate } from 'mqtt-packet';
import { PublishView } from '../../../proto/mqtt/packets.ts';
import { Random } from '../../fuzz/core/random.ts';
import { RecordingParser, randomSession, VERSIONS } from './samples.ts';

const CONNECT = generate({ cmd: 'connect', clientId: 'c' });
const publishOf = (payload: Buffer) =>
  generate({ cmd: 'publish', topic: 't', payload, qos: 0, dup: false, retain: false });

function parse(chunks: readonly Buffer[]): object[] {
  const { parser, found } = new RecordingParser();
  for (const chunk of chunks) parser.push(chunk);
  assert.equal(parser.bufferedBytes, 0);
  return found;
}

function cut(bytes: Buffer, size: number): Buffer[] {
  return Array.from({ length: Math.ceil(bytes.length / size) }, (_, i) => bytes.subarray(i * size, (i + 1) * size));
}

function payloadOf(packet: object | undefined): Buffer {
  assert.ok(packet !== undefined && 'payload' in packet && Buffer.isBuffer(packet.payload));
  return packet.payload;
}

for (const version of VERSIONS) {
  test(`level ${version}: the parser finds what mqtt-packet has encoded`, () => {
    for (let seed = 1; seed <= 200; seed++) {
      const { packets, parsed } = randomSession(new Random(seed), version, 20);
      assert.deepEqual({ seed, parsed: parse(cut(Buffer.concat(packets), seed)) }, { seed, parsed });
    }
  });

  test(`level ${version}: every split point gives the same packets`, () => {
    const { packets, parsed } = randomSession(new Random(7), version, 16);
    const bytes = Buffer.concat(packets);
    for (let at = 0; at <= bytes.length; at++) {
      assert.deepEqual(parse([bytes.subarray(0, at), bytes.subarray(at)]), parsed, `split at ${at}`);
    }
  });
}

for (const chunkBytes of [1, 7, 10_000]) {
  test(`a stopped parser keeps chunks of ${chunkBytes} bytes, and continues with the next packet`, () => {
    const { packets, parsed } = randomSession(new Random(1), 5, 10);
    const recording = new RecordingParser();
    const { parser, found } = recording;
    recording.afterPacket = () => parser.stop();
    for (const chunk of cut(Buffer.concat(packets), chunkBytes)) parser.push(chunk);
    for (let index = 1; index < packets.length; index++) {
      assert.equal(parser.bufferedBytes, Buffer.concat(packets.slice(index)).length);
      parser.resume();
      assert.deepEqual(found, parsed.slice(0, index + 1));
    }
  });
}

test('the size limit includes the fixed header, can change after CONNECT, and applies before the body arrives', () => {
  const recording = new RecordingParser(CONNECT.length);
  const { parser, found } = recording;
  recording.afterPacket = () => {
    parser.packetBytesMax = 105;
  };
  parser.push(Buffer.concat([CONNECT, publishOf(Buffer.alloc(100))]));
  assert.equal(found.length, 2);
  const error = { reasonCode: 0x95, message: 'PUBLISH has 106 bytes, the limit is 105' };
  assert.throws(() => parser.push(publishOf(Buffer.alloc(101)).subarray(0, 2)), error);
});

test('a payload inside one chunk is not copied', () => {
  const chunk = publishOf(Buffer.alloc(100_000));
  assert.equal(payloadOf(parse([CONNECT, chunk])[1]).buffer, chunk.buffer);
});

test('a large packet in small chunks allocates in proportion to the bytes that have arrived', (context) => {
  const payload = new Random(1).bytes(3_000_000);
  const chunks = cut(publishOf(payload), 1000);
  const { parser, found } = new RecordingParser();
  parser.push(CONNECT);
  const { mock } = context.mock.method(Buffer, 'allocUnsafe');
  for (const [index, chunk] of chunks.entries()) {
    parser.push(chunk);
    const allocatedBytes = mock.calls.reduce((sum, call) => sum + call.arguments[0], 0);
    assert.ok(allocatedBytes > 0 && allocatedBytes <= 6000 * (index + 1), `${allocatedBytes} bytes at chunk ${index}`);
  }
  assert.ok(payloadOf(found[1]).equals(payload));
});

test('the copy of a view has all its fields', () => {
  const view = new PublishView();
  for (const name of Object.keys(view)) Reflect.set(view, name, name);
  assert.notEqual(view.copy(), view);
  assert.deepEqual(view.copy(), view);
});
