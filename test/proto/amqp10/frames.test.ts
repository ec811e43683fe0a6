/** Tests the frame parser at every split point and at its limits, and compares the frames of messages with rhea's. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import {
  DISPOSITION_BYTES,
  Disposition,
  Flow,
  type FrameTarget,
  LINK_FLOW_BYTES,
  OUTGOING_WINDOW,
  remaining,
  SESSION_FLOW_BYTES,
  TRANSFER_HEAD_BYTES,
  Transfer,
  writeDisposition,
  writeFlow,
  writeTransferHead,
} from '../../../proto/amqp10/delivery-frames.ts';
import { AMQP_HEADER, encodeFrame, HEADER_BYTES, SASL_HEADER } from '../../../proto/amqp10/frame-parser.ts';
import { ValueReader } from '../../../proto/amqp10/value-reader.ts';
import { Descriptor, typed, type Value } from '../../../proto/amqp10/values.ts';
import { frame, list } from './client-frames.ts';
import { decode, type RheaValue, rheaDecode, rheaEncode, rheaFrames, rheaTypes } from './oracle.ts';
import { RecordingParser } from './recording-parser.ts';

const UINT_MAX = 2 ** 32 - 1;
const PAYLOAD = Buffer.from('payload');
const INIT = rheaFrames.sasl_init({ mechanism: 'ANONYMOUS' });
const TRANSFER = rheaFrames.transfer({ handle: 1 });
const STREAM = Buffer.concat([
  SASL_HEADER,
  rheaFrames.write_frame(rheaFrames.sasl_frame(INIT)),
  AMQP_HEADER,
  rheaFrames.write_frame(rheaFrames.amqp_frame(0)), // a heartbeat
  rheaFrames.write_frame(rheaFrames.amqp_frame(0xfffe, TRANSFER, PAYLOAD)),
  Buffer.from('0000000d03000001ffffffff45', 'hex'), // with an extended header
]);
const FRAMES = [
  { type: 1, channel: 0, body: rheaEncode(INIT) },
  { type: 0, channel: 0xfffe, body: Buffer.concat([rheaEncode(TRANSFER), PAYLOAD]) },
  { type: 0, channel: 1, body: Buffer.of(0x45) },
];

function parse(...chunks: readonly Buffer[]): RecordingParser {
  const recording = new RecordingParser(512);
  for (const chunk of chunks) recording.parser.push(chunk);
  return recording;
}

function afterDescriptor(performative: RheaValue): ValueReader {
  const reader = new ValueReader().reset(Buffer.concat([rheaEncode(performative), PAYLOAD]));
  reader.descriptor();
  return reader;
}

test('a stream gives the same headers and frames for every pair of split points', () => {
  for (let first = 0; first <= STREAM.length; first++) {
    for (let second = first; second <= STREAM.length; second++) {
      const { headers, frames, parser } = parse(
        STREAM.subarray(0, first),
        STREAM.subarray(first, second),
        STREAM.subarray(second),
      );
      assert.deepEqual([headers, frames, parser.bufferedBytes], [[SASL_HEADER, AMQP_HEADER], FRAMES, 0]);
    }
  }
});

test('a stopped parser keeps its input, and continues with the next frame', () => {
  const recording = parse();
  recording.afterFrame = () => recording.parser.stop();
  for (const byte of STREAM) recording.parser.push(Buffer.of(byte));
  for (let count = 1; count <= FRAMES.length; count++) {
    assert.deepEqual(recording.frames, FRAMES.slice(0, count));
    recording.parser.resume();
  }
});

test('a frame of the maximum size is passed on without a copy', () => {
  const chunk = frame(Buffer.alloc(512 - HEADER_BYTES));
  const { frames } = parse(AMQP_HEADER, chunk);
  chunk.fill(7);
  assert.deepEqual(frames[0]?.body, chunk.subarray(HEADER_BYTES));
});

for (const [hex, message] of [
  ['0000000002', 'frame of 0 bytes, expected 8 to 512'],
  ['0000000702', 'frame of 7 bytes, expected 8 to 512'],
  ['0000020102', 'frame of 513 bytes, expected 8 to 512'],
  ['ffffffff02', 'frame of 4294967295 bytes, expected 8 to 512'],
  ['0000001001', 'data offset of 4 bytes, expected 8 to 16'],
  ['0000001005', 'data offset of 20 bytes, expected 8 to 16'],
] as const) {
  test(`an invalid frame header is refused at once, and later input is ignored: ${message}`, () => {
    const { parser, frames } = parse(AMQP_HEADER, Buffer.from(hex, 'hex'));
    assert.throws(() => parser.push(Buffer.alloc(3)), { condition: 'connection:framing-error', message });
    parser.push(frame(list('end')));
    assert.deepEqual([frames, parser.bufferedBytes], [[], 0]);
  });
}

test('frames and heartbeats are encoded as in rhea', () => {
  assert.deepEqual(
    encodeFrame(258, list('end')),
    rheaFrames.write_frame(rheaFrames.amqp_frame(258, rheaFrames.end({}))),
  );
  assert.deepEqual(encodeFrame(0, null), rheaFrames.write_frame(rheaFrames.amqp_frame(0)));
});

test('a transfer of rhea is read up to its payload, and nothing remains of the previous one', () => {
  const transfer = new Transfer();
  for (const [theirs, ours] of [
    [
      { delivery_id: UINT_MAX, delivery_tag: PAYLOAD, message_format: 0 },
      { deliveryId: UINT_MAX, messageFormat: 0 },
    ],
    [{ settled: true }, { isSettled: true }],
    [{ more: true, batchable: true }, { hasMore: true }],
    [{ rcv_settle_mode: 1, resume: true }, { isResumed: true }],
    [{ aborted: true }, { isAborted: true }],
    [{}, {}],
  ]) {
    const body = afterDescriptor(rheaFrames.transfer({ handle: 7, ...theirs }));
    assert.deepEqual({ ...transfer.read(body) }, { ...new Transfer(), handle: 7, ...ours });
    assert.deepEqual(body.bytes.subarray(body.at, body.end), PAYLOAD);
  }
});

test('a disposition of rhea is read, and its last id defaults to the first', () => {
  const disposition = new Disposition();
  const state = rheaTypes.wrap_described([true], Descriptor.modified);
  for (const [theirs, ours] of [
    [
      { last: 300, state },
      { last: 300, state: Descriptor.modified, modified: list('modified', true) },
    ],
    [{ settled: true }, { last: 5, isSettled: true }],
  ]) {
    disposition.read(afterDescriptor(rheaFrames.disposition({ role: true, first: 5, ...theirs })));
    assert.deepEqual({ ...disposition }, { ...new Disposition(), isReceiver: true, first: 5, ...ours });
  }
});

test('a flow of rhea is read with and without a link', () => {
  const flow = new Flow();
  for (const [theirs, ours] of [
    [
      { handle: 0, delivery_count: 4, link_credit: UINT_MAX, available: 6, drain: true },
      { handle: 0, deliveryCount: 4, credit: UINT_MAX, isDrain: true },
    ],
    [
      { next_incoming_id: 9, echo: true },
      { nextIncomingId: 9, isEcho: true },
    ],
  ]) {
    flow.read(
      afterDescriptor(rheaFrames.flow({ incoming_window: 1, next_outgoing_id: 2, outgoing_window: 3, ...theirs })),
    );
    assert.deepEqual({ ...flow }, { ...new Flow(), incomingWindow: 1, outgoingWindow: 3, ...ours });
  }
});

test('frames that are written in place fill exactly their room, and their numbers wrap at 2^32', () => {
  const session = { nextIncomingId: 1, incomingWindow: 2, nextOutgoingId: 2 ** 32 + 3 };
  const link = { handle: 4, deliveryCount: UINT_MAX, credit: 6, available: 7, isDrain: true };
  const cases: readonly (readonly [number, (target: FrameTarget) => void, Value])[] = [
    [
      TRANSFER_HEAD_BYTES,
      (target) => writeTransferHead(target, 258, 1, 2 ** 32 + 2, false, true, 0),
      list('transfer', 1, 2, typed('binary', Buffer.of(0, 0, 0, 2)), 0, false, true),
    ],
    [
      DISPOSITION_BYTES,
      (target) => writeDisposition(target, 258, true, UINT_MAX, 2 ** 32, false, Descriptor.released),
      list('disposition', true, UINT_MAX, 0, false, list('released')),
    ],
    [SESSION_FLOW_BYTES, (target) => writeFlow(target, 258, session, null), list('flow', 1, 2, 3, OUTGOING_WINDOW)],
    [
      LINK_FLOW_BYTES,
      (target) => writeFlow(target, 258, session, link),
      list('flow', 1, 2, 3, OUTGOING_WINDOW, 4, UINT_MAX, 6, 7, true),
    ],
  ];
  for (const [bytes, write, expected] of cases) {
    const buffer = Buffer.alloc(bytes + 2, 0xee);
    write({ buffer, at: 1 });
    const { size, channel, payload } = rheaFrames.read_frame(buffer.subarray(1));
    assert.deepEqual([buffer[0], size, channel, payload], [0xee, bytes, 258, Buffer.of(0xee)]);
    const body = buffer.subarray(1 + HEADER_BYTES);
    assert.deepEqual([rheaDecode(body), decode(body)], [expected, expected]);
  }
});

test('transfers in flight reduce a new window or credit', () => {
  for (const [granted, sent, seen, left] of [
    [10, 7, 4, 7],
    [2, 7, 4, 0],
    [10, 1, UINT_MAX, 8], // the count has wrapped
    [10, 3, -1, 7], // the peer has seen no count yet
    [10, 3, 5, 10], // the peer claims more than was sent
    [UINT_MAX, 1, 0, UINT_MAX - 1],
  ] as const) {
    assert.equal(remaining(granted, sent, seen), left);
  }
});
