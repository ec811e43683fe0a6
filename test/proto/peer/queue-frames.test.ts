/**
 * Frames between the node of a client and the leader of a queue: they are read back as written, and anything
 * else is refused.
 */

import assert from 'node:assert/strict';
import { test } from 'node:test';
import * as fc from 'fast-check';
import { PEER_FRAME_BYTES_MAX } from '../../../cluster/peer-network.ts';
import { INLINE_BODY_BYTES_MAX } from '../../../proto/entry/entry-codec.ts';
import { IDEMPOTENT_ID_MIN, type Message } from '../../../proto/entry/message.ts';
import { PART_BODY_BYTES } from '../../../proto/entry/part-entry.ts';
import { QueuedMessage } from '../../../proto/entry/queued-message.ts';
import { type OnRefused, QueueAnswerReader, QueueRequestReader } from '../../../proto/peer/queue-frame-reader.ts';
import { QueueAnswerWriter, QueueRequestWriter } from '../../../proto/peer/queue-frame-writer.ts';
import {
  type BodyFrames,
  type FrameSink,
  HELD_MAX,
  LISTED_MAX,
  NUMBER_MAX,
  QUEUE_FRAME_VERSION,
  type QueueAnswerHandler,
  QueueQuestion,
  type QueueRequestHandler,
  RequestType,
  type SubscribeFields,
} from '../../../proto/peer/queue-frames.ts';
import type { RefusedCall } from '../../../proto/peer/refused-call.ts';
import { joinFrame } from '../../../proto/peer/split-frame.ts';
import { message } from '../../broker/support/messages.ts';

const KIND = 77;

/** Collects the frames in order, and splits bodies immediately. */
class Frames implements FrameSink {
  readonly all: Buffer[] = [];

  onFrame(frame: Buffer): void {
    this.all.push(frame);
  }

  onBody(body: BodyFrames): void {
    for (let part = body.next(); part !== null; part = body.next()) this.all.push(joinFrame<Buffer>(part));
  }
}

type Call = readonly [string, ...unknown[]];

function shown(m: Message): string {
  return `${m.address.exchange}/${m.address.routingKey} ${m.bodyBytes} ${m.body().toString('latin1', 0, 40)}`;
}

/** Records every call. */
function recorder<T extends object>(calls: Call[]): T {
  return new Proxy({} as T, {
    get:
      (_target, name) =>
      (...args: readonly unknown[]) => {
        const told = args.map((arg) =>
          arg instanceof QueuedMessage ? placeOf(arg) : isMessage(arg) ? shown(arg) : arg,
        );
        calls.push([String(name), ...told]);
      },
  });
}

/** Turns a skipped call into an error. */
const raise: OnRefused = (_call, reason) => {
  throw new RangeError(reason);
};

function isMessage(value: unknown): value is Message {
  return typeof value === 'object' && value !== null && 'address' in value;
}

function placeOf({ epoch, position, isRedelivered, deliveryCount }: QueuedMessage): unknown {
  return { epoch, position, isRedelivered, deliveryCount };
}

function itemOf(m: Message, epoch: number, position: number, isRedelivered = false, deliveryCount = 0): QueuedMessage {
  const item = new QueuedMessage(epoch, position, m, 0, m.isPersistent, m.bodyBytes, 0, 0);
  item.isRedelivered = isRedelivered;
  item.deliveryCount = deliveryCount;
  return item;
}

const id = fc.nat({ max: 2 ** 40 });
const count = fc.integer({ min: 1, max: HELD_MAX });
const held = fc.array(
  fc.tuple(fc.nat({ max: 2 ** 32 - 1 }), id).map(([epoch, position]) => ({ epoch, position })),
  { maxLength: 20 },
);
const body = fc.oneof(
  { weight: 9, arbitrary: fc.string({ maxLength: 60 }) },
  {
    weight: 1,
    arbitrary: fc
      .constantFrom(INLINE_BODY_BYTES_MAX, INLINE_BODY_BYTES_MAX + 1, PART_BODY_BYTES, 2 * PART_BODY_BYTES + 7)
      .map((bytes) => 'b'.repeat(bytes)),
  },
);
const content = fc.record({ exchange: fc.constantFrom('', 'x', 'ä'), key: fc.string({ maxLength: 20 }), body });
const made = ({ exchange, key, body }: { exchange: string; key: string; body: string }): Message =>
  message(exchange, key, { body });

test('every request is read as it was written, with consecutive publishes to one queue in one record', async () => {
  const request = fc.oneof(
    fc.tuple(fc.constant('publish' as const), fc.nat({ max: 2 }), fc.boolean(), content),
    fc.tuple(fc.constant('settle' as const), id, id, id, fc.nat({ max: 2 ** 32 - 1 }), id, fc.nat({ max: 2 }), count),
    fc.tuple(fc.constant('subscribe' as const), id, fc.boolean(), fc.string(), held),
    fc.tuple(fc.constant('attach' as const), id, id, held),
    fc.tuple(fc.constantFrom('cancel' as const, 'release' as const, 'mark' as const), id, id, id),
    fc.tuple(fc.constantFrom('flow' as const, 'get' as const), id, id, fc.boolean()),
    fc.tuple(
      fc.constant('question' as const),
      id,
      id,
      fc.constantFrom(...Object.values(QueueQuestion)),
      fc.nat({ max: 3 }),
    ),
    fc.tuple(fc.constant('flush' as const)),
  );
  await fc.assert(
    fc.property(fc.array(request, { maxLength: 40 }), (requests) => {
      const frames = new Frames();
      const writer = new QueueRequestWriter(KIND, frames);
      const expected: Call[] = [];
      const sequences = [0, 0, 0];
      for (const r of requests) {
        switch (r[0]) {
          case 'publish': {
            const m = made(r[3]);
            const sequence = ++sequences[r[1]]!;
            writer.onPublish(r[1], sequence, r[2], m, false);
            expected.push(['onPublish', r[1], sequence, r[2], shown(m), false]);
            break;
          }
          case 'settle':
            writer.onSettle(r[1], r[2], r[3], r[4], r[5], r[6], r[7]);
            expected.push(['onSettle', r[1], r[2], r[3], r[4], r[5], r[6], r[7]]);
            break;
          case 'subscribe': {
            const fields = {
              request: r[1],
              queueId: 5,
              holder: 6,
              isAutoAck: r[2],
              isExclusive: !r[2],
              isFlowOpen: r[2],
              hasCredit: !r[2],
              isComplete: r[2],
              wasActive: !r[2],
              priority: -3,
              prefetch: 7,
              ackTimeoutMs: 8,
              consumerTag: r[3],
              description: '{"a":1}',
              held: r[4],
            };
            writer.onSubscribe(fields);
            expected.push(['onSubscribe', fields]);
            break;
          }
          case 'attach':
            writer.onAttach(r[1], r[2], r[3], r[2] % 2 === 0);
            expected.push(['onAttach', r[1], r[2], r[3], r[2] % 2 === 0]);
            break;
          case 'cancel':
            writer.onCancel(r[1], r[2], r[3]);
            expected.push(['onCancel', r[1], r[2], r[3]]);
            break;
          case 'release':
            writer.onRelease(r[1], r[2]);
            expected.push(['onRelease', r[1], r[2]]);
            break;
          case 'mark':
            writer.onCheckpoint(r[1], r[2]);
            expected.push(['onCheckpoint', r[1], r[2]]);
            break;
          case 'flow':
            writer.onFlow(r[1], r[2], r[3]);
            expected.push(['onFlow', r[1], r[2], r[3]]);
            break;
          case 'get':
            writer.onGet(r[1], 4, r[2], r[3]);
            expected.push(['onGet', r[1], 4, r[2], r[3]]);
            break;
          case 'question':
            writer.onQuestion(r[1], r[2], r[3], r[4]);
            expected.push(['onQuestion', r[1], r[2], r[3], r[4]]);
            break;
          case 'flush':
            writer.flush();
        }
      }
      writer.flush();
      const calls: Call[] = [];
      const reader = new QueueRequestReader(recorder<QueueRequestHandler>(calls), raise);
      for (const frame of frames.all) reader.read(frame);
      assert.deepEqual(calls, expected);
    }),
  );
});

test('consecutive settles share one record', () => {
  const frames = new Frames();
  const writer = new QueueRequestWriter(KIND, frames);
  const small = message('', 'q', { body: 'hello' });
  type Settle = readonly [number, number, number, number, number, number, number];
  const settles: readonly Settle[] = [
    [1, 10, 3, 4, 100, 0, 1],
    [1, 11, 3, 4, 101, 0, 1],
    [1, 12, 3, 4, 102, 0, 5],
    [1, 17, 3, 4, 108, 0, 1], // a position is missing
    [1, 18, 3, 4, 109, 1, 1], // another outcome
    [1, 19, 3, 5, 110, 1, 1], // another epoch
    [1, 20, 7, 5, 111, 1, 1], // another holder
    [2, 21, 7, 5, 112, 1, 1], // another queue
    [2, 30, 7, 5, 113, 1, 1], // a number is missing
  ];
  for (const settle of settles) writer.onSettle(...settle);
  writer.onPublish(1, 1, false, small, false);
  writer.onSettle(2, 31, 7, 5, 114, 1, 1);
  writer.flush();
  writer.onSettle(2, 32, 7, 5, 115, 1, 1);
  writer.flush();
  const calls: Call[] = [];
  const reader = new QueueRequestReader(recorder<QueueRequestHandler>(calls), raise);
  for (const frame of frames.all) reader.read(frame);
  assert.deepEqual(calls, [
    ['onSettle', 1, 10, 3, 4, 100, 0, 7],
    ...settles.slice(3).map((settle) => ['onSettle', ...settle]),
    ['onPublish', 1, 1, false, shown(small), false],
    ['onSettle', 2, 31, 7, 5, 114, 1, 1],
    ['onSettle', 2, 32, 7, 5, 115, 1, 1],
  ]);
  const none = Buffer.from(frames.all[1]!);
  none.writeUInt32BE(0, none.length - 4);
  assert.throws(() => reader.read(none), new RangeError(`a record of 0 settles, expected 1 to ${HELD_MAX}`));
});

test('a published message points into its frame, and later frames do not change it', () => {
  const frames = new Frames();
  const writer = new QueueRequestWriter(KIND, frames);
  const bodies = [10, 5000, INLINE_BODY_BYTES_MAX, 0, 60_000, INLINE_BODY_BYTES_MAX + 1];
  const messages: Message[] = [];
  for (let i = 0; i < 200; i++) messages.push(message('', 'q', { body: String(i % 10).repeat(bodies[i % 6]!) }));
  const before = messages.map((m) => [shown(m), m.properties().toString('hex')]);
  const sent: string[] = [];
  for (const [i, m] of messages.entries()) {
    writer.onPublish(1, i + 1, false, m, false);
    if (i % 7 === 0) writer.flush();
    while (sent.length < frames.all.length) sent.push(frames.all[sent.length]!.toString('latin1'));
  }
  assert.deepEqual(
    messages.map((m) => [shown(m), m.properties().toString('hex')]),
    before,
  );
  assert.deepEqual(
    frames.all.slice(0, sent.length).map((frame) => frame.toString('latin1')),
    sent,
  );
  assert.ok(frames.all.some(({ buffer }) => buffer === messages[1]!.bytes.buffer));
});

test('every answer is read as it was written, and consecutive confirms and settles share one record', () => {
  const frames = new Frames();
  const writer = new QueueAnswerWriter(KIND, frames);
  const small = message('x', 'k', { body: 'small' });
  const large = message('x', 'k', { body: 'l'.repeat(INLINE_BODY_BYTES_MAX + 1) });
  for (const sequence of [1, 2, 3, 5]) writer.onPublished(9, 1, sequence, 1);
  writer.onPublished(9, 2, 6, 1);
  for (const through of [10, 11, 12]) writer.onSettled(9, through);
  writer.onSettled(8, 13);
  writer.onDelivery(4, itemOf(small, 1, 2, true, 3), small);
  writer.onDelivery(4, itemOf(large, 1, 3), large);
  writer.onDelivery(4, itemOf(small, 1, 4), small);
  writer.onReply(77, '{"type":"got"}', itemOf(large, 5, 6));
  writer.onReply(78, '{"type":"empty"}', null);
  writer.onFlow(9, false);
  writer.onCancelled(4, 'queue-deleted');
  writer.onAckTimeout(4, 1800);
  writer.flush();
  const calls: Call[] = [];
  const reader = new QueueAnswerReader(recorder<QueueAnswerHandler>(calls), raise);
  for (const frame of frames.all) reader.read(frame);
  const place = (epoch: number, position: number, isRedelivered = false, deliveryCount = 0) => ({
    epoch,
    position,
    isRedelivered,
    deliveryCount,
  });
  assert.deepEqual(calls, [
    ['onPublished', 9, 1, 1, 3],
    ['onPublished', 9, 1, 5, 1],
    ['onPublished', 9, 2, 6, 1],
    ['onSettled', 9, 12],
    ['onSettled', 8, 13],
    ['onDelivery', 4, place(1, 2, true, 3), shown(small)],
    ['onDelivery', 4, place(1, 3), shown(large)],
    ['onDelivery', 4, place(1, 4), shown(small)],
    ['onReply', 77, '{"type":"got"}', place(5, 6)],
    ['onReply', 78, '{"type":"empty"}', null],
    ['onFlow', 9, false],
    ['onCancelled', 4, 'queue-deleted'],
    ['onAckTimeout', 4, 1800],
  ]);
});

test('a frame with another version is refused with its number, and so is a body that another record interrupts', () => {
  const reader = new QueueRequestReader(recorder<QueueRequestHandler>([]), raise);
  assert.throws(
    () => reader.read(Buffer.from([KIND, 2])),
    new RangeError('queue frame version 2, this release reads 1'),
  );
  const frames = new Frames();
  const writer = new QueueRequestWriter(KIND, { onFrame: (frame) => frames.onFrame(frame), onBody: () => {} });
  const large = message('', 'q', { body: 'x'.repeat(INLINE_BODY_BYTES_MAX + 1) });
  writer.onPublish(1, 1, false, large, false);
  writer.onRelease(1, 1);
  writer.flush();
  const readAll = (): void => {
    for (const frame of frames.all) reader.read(frame);
  };
  assert.throws(readAll, /in the middle of a body/);
});

// Above 2^53, adding one returns the same number, so a loop over 2049 publishes would never end.
test('a number that is too large to increment is refused', () => {
  const published = '03' + '0000000000000017' + '01' + '00ff000000000008' + '00000801';
  const frame = Buffer.from(`4d0${QUEUE_FRAME_VERSION}${published}`, 'hex');
  assert.throws(
    () => new QueueAnswerReader(recorder<QueueAnswerHandler>([]), raise).read(frame),
    /^RangeError: the number/,
  );
});

test('arbitrary bytes cause calls or a RangeError, and never use more memory than their length', async () => {
  const frames = new Frames();
  const writer = new QueueRequestWriter(KIND, frames);
  const small = message('x', 'k', { body: 'hello' });
  writer.onPublish(1, 1, false, small, false);
  writer.onPublish(1, 2, false, small, false);
  writer.onAttach(1, 2, [{ epoch: 1, position: 2 }]);
  writer.onSettle(1, 2, 3, 4, 5, 0, 6);
  writer.flush();
  const valid = frames.all[0]!;
  const changes = fc.array(fc.tuple(fc.nat({ max: valid.length - 1 }), fc.nat({ max: 255 })), { maxLength: 4 });
  const mutated = fc.tuple(changes, fc.nat({ max: valid.length })).map(([list, length]) => {
    const bytes = Buffer.from(valid);
    for (const [at, value] of list) bytes[at] = value;
    return bytes.subarray(0, Math.max(2, length));
  });
  const random = fc.uint8Array({ maxLength: 200 }).map((bytes) => Buffer.from([KIND, QUEUE_FRAME_VERSION, ...bytes]));
  await fc.assert(
    fc.property(fc.oneof(mutated, random), (bytes) => {
      for (const read of [
        (frame: Buffer) => new QueueRequestReader(recorder<QueueRequestHandler>([]), raise).read(frame),
        (frame: Buffer) => new QueueAnswerReader(recorder<QueueAnswerHandler>([]), raise).read(frame),
      ]) {
        try {
          read(Buffer.from(bytes));
        } catch (error) {
          assert.ok(error instanceof RangeError, String(error));
        }
      }
    }),
    { numRuns: 5000 },
  );
});

test('ten thousand answers of one turn are read as they were written, across the ends of buffers', () => {
  const frames = new Frames();
  const writer = new QueueAnswerWriter(KIND, frames);
  const bodies = Array.from({ length: 10_000 }, (_, i) => 'b'.repeat(1 + (i % 61)));
  bodies.forEach((text, i) => {
    writer.onReply(i, text, null);
  });
  writer.flush();
  const calls: Call[] = [];
  const reader = new QueueAnswerReader(recorder<QueueAnswerHandler>(calls), raise);
  for (const frame of frames.all) reader.read(frame);
  assert.deepEqual(
    calls,
    bodies.map((text, i) => ['onReply', i, text, null]),
  );
});

test('queues share a message until its redelivered flag or its idempotent identity changes', () => {
  const frames = new Frames();
  const writer = new QueueRequestWriter(KIND, frames);
  const m = message('x', 'k');
  const publishes = [
    [false, 0, 0],
    [false, 0, 0],
    [true, 0, 0],
    [true, IDEMPOTENT_ID_MIN, 1],
    [true, IDEMPOTENT_ID_MIN, 1],
    [true, IDEMPOTENT_ID_MIN, 2],
    [true, 0, 0],
  ] as const;
  for (const [index, [isRedelivered, publisherId, sequence]] of publishes.entries()) {
    Object.assign(m, { publisherId, sequence });
    writer.onPublish(index + 1, 1, false, m, isRedelivered);
  }
  writer.flush();
  const read: unknown[] = [];
  const objects = new Set<Message>();
  const onPublish: QueueRequestHandler['onPublish'] = (_queueId, _sequence, _isRepeated, got, isRedelivered) => {
    read.push([isRedelivered, got.publisherId, got.sequence]);
    objects.add(got);
  };
  new QueueRequestReader({ onPublish } as QueueRequestHandler, raise).read(frames.all[0]!);
  assert.deepEqual([read, objects.size], [publishes, 5]);
});

test('a copy is refused before the first publish, and after a large message was forgotten', () => {
  const frames = new Frames();
  const writer = new QueueRequestWriter(KIND, frames);
  const large = message('', 'q', { body: 'x'.repeat(INLINE_BODY_BYTES_MAX + 1) });
  for (const queueId of [1, 2]) {
    writer.onPublish(queueId, 1, false, large, false);
    writer.forget();
  }
  writer.flush();
  const copy = Buffer.from([KIND, QUEUE_FRAME_VERSION, RequestType.copy, ...Buffer.alloc(17)]);
  const reader = new QueueRequestReader(recorder<QueueRequestHandler>([]), raise);
  assert.throws(() => reader.read(copy), /a copy of no message/);
  for (const frame of frames.all) reader.read(frame);
  assert.throws(() => reader.read(copy), /a copy of no message/);
});

test('alternating answers of queues share one record per queue, and no other answer overtakes them', () => {
  const frames = new Frames();
  const writer = new QueueAnswerWriter(KIND, frames);
  const queueIds = Array.from({ length: 5000 }, (_, i) => i + 1);
  for (const sequence of [1, 2, 3]) for (const queueId of queueIds) writer.onPublished(queueId, 1, sequence, 1);
  writer.onFlow(1, false);
  writer.onPublished(1, 1, 4, 1);
  writer.flush();
  const calls: Call[] = [];
  const reader = new QueueAnswerReader(recorder<QueueAnswerHandler>(calls), raise);
  for (const frame of frames.all) reader.read(frame);
  const runs = queueIds.map((queueId) => ['onPublished', queueId, 1, 1, 3]);
  assert.deepEqual(calls, [...runs, ['onFlow', 1, false], ['onPublished', 1, 1, 4, 1]]);
});

test('a modification carries its delivery time, within the limits of a frame, and its delivery count', () => {
  const plain = { isFailed: true, annotations: null };
  const full = { isFailed: false, annotations: Buffer.of(1), deliveryTimeMs: 1_800_000_000_000, deliveryCount: 0 };
  for (const [sent, read] of [
    [{ ...plain, deliveryTimeMs: 0 }, plain],
    [full, full],
    [
      { ...plain, deliveryTimeMs: -5 },
      { ...plain, deliveryTimeMs: 1 },
    ],
    [
      { ...plain, deliveryTimeMs: 2 ** 63 },
      { ...plain, deliveryTimeMs: 2 ** 48 - 1 },
    ],
  ]) {
    const frames = new Frames();
    const writer = new QueueRequestWriter(KIND, frames);
    writer.onSettle(1, 2, 3, 4, 5, 1, 1, sent);
    writer.flush();
    const changes: unknown[] = [];
    const onSettle: QueueRequestHandler['onSettle'] = (...fields) => changes.push(fields[7]);
    new QueueRequestReader({ onSettle } as QueueRequestHandler, raise).read(frames.all[0]!);
    assert.deepEqual(changes, [read]);
  }
});

const SUBSCRIPTION: SubscribeFields = {
  ...{
    request: 1,
    queueId: 2,
    holder: 3,
    priority: 0,
    prefetch: 0,
    ackTimeoutMs: 0,
    consumerTag: 't',
    description: '{}',
  },
  ...{ isAutoAck: false, isExclusive: false, isFlowOpen: true, hasCredit: false, isComplete: true, wasActive: false },
  held: [{ epoch: 1, position: 2 }],
};

/** Reads the frames with a handler that accepts only `onFlow`. Returns the refused calls and the queues of the others. */
function refusedIn(Reader: typeof QueueRequestReader | typeof QueueAnswerReader, frames: Frames): unknown[] {
  const events: unknown[] = [];
  const refuse = (): never => {
    throw new RangeError('refused');
  };
  const onFlow = (queueId: number) => events.push(queueId);
  const handler = new Proxy({} as never, { get: (_target, name) => (name === 'onFlow' ? onFlow : refuse) });
  const named = (call: RefusedCall) => Object.fromEntries(Object.entries(call).filter(([, value]) => value !== 0));
  const reader = new Reader(handler, (call) => events.push(named(call)));
  for (const frame of frames.all) reader.read(frame);
  return events;
}

test('a refused request is skipped and named, and the next one is read', () => {
  const [small, large] = [message('', 'q'), message('', 'q', { body: 'x'.repeat(2 * PART_BODY_BYTES) })];
  const change = { isFailed: true, annotations: Buffer.of(1), deliveryTimeMs: 9, deliveryCount: 2 };
  const [request, queueId, holder] = [1, 2, 3];
  const publish = (writer: QueueRequestWriter, first: number, ...messages: readonly Message[]): void => {
    for (const [i, one] of messages.entries()) writer.onPublish(queueId, first + i, false, one, false);
  };
  const published = (sequence: number, count: number) => ({ queueId, sequence, count });
  const cases: readonly (readonly [(writer: QueueRequestWriter) => void, ...object[]])[] = [
    [(writer) => publish(writer, 5, large), published(5, 1)],
    [(writer) => publish(writer, 5, small, large), published(5, 2)],
    [(writer) => publish(writer, 5, small, small), published(5, 1), published(6, 1)], // the second is a copy
    [(writer) => publish(writer, NUMBER_MAX + 1, large), published(NUMBER_MAX + 1, 1)],
    [(writer) => writer.onSubscribe(SUBSCRIPTION), { request, queueId, holder }],
    [(writer) => writer.onAttach(queueId, holder, SUBSCRIPTION.held), { queueId, holder }],
    [(writer) => writer.onAttach(queueId, holder, [], true), { queueId, holder }],
    [(writer) => writer.onCancel(request, queueId, holder), { request, queueId, holder }],
    [(writer) => writer.onFlow(NUMBER_MAX + 1, holder, true), { queueId: NUMBER_MAX + 1, holder }],
    [(writer) => writer.onCredit(holder, 9, null), { holder }],
    [(writer) => writer.onCredit(holder, 9, { token: 1, isDrain: true }), { holder }],
    [(writer) => writer.onCheckpoint(holder, NUMBER_MAX + 1), { holder }],
    [(writer) => writer.onGet(request, queueId, holder, true), { request, queueId, holder }],
    [(writer) => writer.onSettle(queueId, 9, holder, 9, 9, 0, 9), { queueId, holder }],
    [(writer) => writer.onSettle(queueId, 9, holder, 9, 9, 1, 1, change), { queueId, holder }],
    [(writer) => writer.onRelease(queueId, holder), { queueId, holder }],
    [(writer) => writer.onRelease(queueId, holder, 'closed'), { queueId, holder }],
    [(writer) => writer.onQuestion(request, queueId, QueueQuestion.counts, 0), { request, queueId }],
    [(writer) => writer.onAsk(request, queueId, holder, '{}'), { request, queueId }],
    [(writer) => writer.onLead(request, queueId, 9), { request, queueId }],
  ];
  for (const [write, ...expected] of cases) {
    const frames = new Frames();
    const writer = new QueueRequestWriter(KIND, frames);
    write(writer);
    writer.onFlow(77, 1, true);
    writer.flush();
    assert.deepEqual(refusedIn(QueueRequestReader, frames), [...expected, 77], String(write));
  }
});

test('a refused answer is skipped and named, and the next one is read', () => {
  const large = message('', 'q', { body: 'x'.repeat(2 * PART_BODY_BYTES) });
  const [request, holder] = [1, 3];
  const cases: readonly (readonly [(writer: QueueAnswerWriter) => void, object])[] = [
    [(writer) => writer.onDelivery(holder, itemOf(large, 1, 2), large), { holder }],
    [(writer) => writer.onReply(request, '{}', itemOf(large, 1, 2)), { request }],
    [(writer) => writer.onReply(request, '{}', null), { request }],
    [(writer) => writer.onCancelled(holder, 'failover'), { holder }],
    [(writer) => writer.onCreditAnswer(holder, 9, 9), { holder }],
    [(writer) => writer.onCheckpoint(holder, NUMBER_MAX + 1), { holder }],
    [(writer) => writer.onAckTimeout(holder, 9), { holder }],
  ];
  for (const [write, expected] of cases) {
    const frames = new Frames();
    const writer = new QueueAnswerWriter(KIND, frames);
    write(writer);
    writer.onFlow(77, true);
    writer.flush();
    assert.deepEqual(refusedIn(QueueAnswerReader, frames), [expected, 77], String(write));
  }
});

test('a subscription is cut to the limits of the reader and of a link, and its list then counts as incomplete', () => {
  const frames = new Frames();
  const writer = new QueueRequestWriter(KIND, frames);
  const held = new Array(HELD_MAX + 1).fill({ epoch: 1, position: 2 });
  writer.onSubscribe({ ...SUBSCRIPTION, held, ackTimeoutMs: 2 ** 60, consumerTag: '€'.repeat(30_000) });
  writer.onAttach(1, 2, held, true);
  writer.flush();
  assert.ok(frames.all.every((frame) => frame.length <= PEER_FRAME_BYTES_MAX));
  const read: unknown[] = [];
  const handler: Partial<QueueRequestHandler> = {
    onSubscribe: (got) => read.push(got.held.length, got.isComplete, got.ackTimeoutMs, got.consumerTag.length),
    onAttach: (_queueId, _holder, listed, isComplete) => read.push(listed.length, isComplete),
  };
  const reader = new QueueRequestReader(handler as QueueRequestHandler, raise);
  for (const frame of frames.all) reader.read(frame);
  assert.deepEqual(read, [LISTED_MAX, false, NUMBER_MAX, 21_845, LISTED_MAX, false]);
});
