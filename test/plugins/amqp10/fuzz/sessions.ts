/**
 * Runs whole AMQP 1.0 conversations against a node. Frames are mutated, truncated, repeated, dropped or out of order, or
 * one of their fields gets another value.
 *
 * After a valid login, half of the conversations are sent in one write. The others yield to the node after each frame,
 * so that deliveries arrive in between.
 */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { connect } from 'node:net';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { codeOf, fieldsOf } from '../../../../proto/amqp10/composites.ts';
import { HEADER_BYTES } from '../../../../proto/amqp10/frame-parser.ts';
import { ValueReader } from '../../../../proto/amqp10/value-reader.ts';
import { descriptorName, typed, type Value } from '../../../../proto/amqp10/values.ts';
import { changed } from '../../../fuzz/core/mutate.ts';
import type { Random } from '../../../fuzz/core/random.ts';
import { isTaken, REFUSED, seedOf, type Target } from '../../../fuzz/core/target.ts';
import type { FuzzedNode } from '../../../fuzz/targets/fuzzed-node.ts';
import { frame, handshake, list, onChannel } from '../../../proto/amqp10/client-frames.ts';
import { decode } from '../../../proto/amqp10/oracle.ts';
import { RecordingParser } from '../../../proto/amqp10/recording-parser.ts';
import { WAIT_MS_MAX } from '../../../support/wait-for.ts';
import { conversation, FRAME_SIZES, NUMBERS, randomValue } from './conversations.ts';
import { amqp10Frames, isAmqp10Error } from './frames.ts';

const FRAME_BYTES_MAX = 131_072;
/** The SASL header and sasl-init. They are not part of an input. */
const LOGIN = handshake().slice(0, 2);
const OPENS = FRAME_SIZES.map((maxFrameSize) => handshake({ vhost: 'fuzz', maxFrameSize })[3]!.subarray(HEADER_BYTES));
const CLOSE = frame(list('close')).subarray(HEADER_BYTES);
/** The place of the handle among the fields of a performative. */
const HANDLE_INDEXES: Readonly<Record<string, number>> = { attach: 1, flow: 4, transfer: 0, detach: 0 };

type Frames = RecordingParser['frames'];

export function amqp10SessionsOf(node: FuzzedNode): Target {
  return {
    ...amqp10Frames,
    name: 'amqp10-sessions',
    claim: 'the node answers with valid frames for open sessions and links, and closes after a framing error or close',
    casesInTests: 800, // two rounds, so that the memory in use can be compared,
    generate,
    growth: { factor: 0, constant: 0 },
    check: async (input) => {
      const answer = await play(node.port, input);
      await node.afterSession();
      return checkAnswer(answer) ? 0 : REFUSED;
    },
  };
}

function generate(random: Random): Buffer {
  const parts = conversation(random, random.below(12)).slice(LOGIN.length);
  const withOtherField = (part: Buffer): Buffer[] => {
    if (part.length === HEADER_BYTES) return [part];
    const body = new ValueReader().reset(part, HEADER_BYTES);
    return [frame(changedValue(random, body.value()), part.subarray(body.at))];
  };
  const faults: readonly ((part: Buffer) => Buffer[])[] = [
    withOtherField,
    withOtherField,
    withOtherField,
    (part) => [changed(random, part, amqp10Frames)],
    (part) => [frame(changed(random, part.subarray(HEADER_BYTES), amqp10Frames))],
    (part) => [part.subarray(0, random.below(part.length))],
    (part) => [onChannel(random.pick([1, 0xffff]), part)],
    (part) => [random.pick(parts), part],
    (part) => Array<Buffer>(2 + random.below(30)).fill(part),
    () => [],
  ];
  return Buffer.concat(parts.flatMap((part) => (random.oneIn(16) ? random.pick(faults)(part) : [part])));
}

function changedValue(random: Random, item: Value): Value {
  if (random.oneIn(12)) return random.oneIn(2) ? null : randomValue(random);
  if (item?.type === 'described') return typed('described', [item.value[0], changedValue(random, item.value[1])]);
  if (item?.type === 'boolean') return typed('boolean', !item.value);
  if (item?.type === 'ubyte') return typed('ubyte', random.below(4));
  if (item?.type === 'string') return typed('string', item.value + random.pick(['/', '%', '\0', 'é'.repeat(300)]));
  if (item?.type !== 'list') return typed('uint', random.pick(NUMBERS));
  const index = random.below(item.value.length + 1);
  return typed('list', item.value.toSpliced(index, 1, changedValue(random, item.value[index] ?? null)));
}

/** Returns all that the node sends until it closes the connection. */
async function play(port: number, input: Buffer): Promise<Frames> {
  const { ends, mustClose } = analyse(input);
  const socket = connect({ host: '127.0.0.1', port, noDelay: true });
  const chunks: Buffer[] = [];
  socket.on('data', (chunk: Buffer) => chunks.push(chunk));
  socket.on('error', () => {}); // expected: the node may close the connection before the input ends
  const closed = new Promise((resolve, reject) => {
    socket.on('close', resolve).setTimeout(WAIT_MS_MAX, () => reject(new Error('the connection stays open')));
  });
  try {
    socket.write(Buffer.concat(LOGIN));
    while (framesOf(chunks).length < 2 && !socket.destroyed) await Promise.race([closed, once(socket, 'data')]);
    let at = 0;
    for (const end of (seedOf(input) & 1) === 0 ? ends : []) {
      socket.write(input.subarray(at, end));
      await nextTurn();
      await nextTurn();
      at = end;
    }
    socket.write(input.subarray(at));
    if (!mustClose) socket.end();
    await closed;
  } finally {
    socket.destroy();
  }
  return framesOf(chunks);
}

function framesOf(chunks: readonly Buffer[]): Frames {
  const { parser, frames } = new RecordingParser(FRAME_BYTES_MAX);
  for (const chunk of chunks) parser.push(chunk);
  return frames;
}

/** Finds the ends of the frames, and whether the node must close the connection by itself. */
function analyse(input: Buffer) {
  const recording = new RecordingParser(FRAME_BYTES_MAX);
  const ends: number[] = [];
  recording.afterFrame = () => ends.push(input.length - recording.parser.bufferedBytes);
  const isValid = isTaken(() => recording.parser.push(input), isAmqp10Error);
  const isClosing = !isValid || recording.frames.some(({ body }) => body.equals(CLOSE));
  // A refused `open` is closed only after seconds, which refusal.test.ts checks.
  return { ends, mustClose: isClosing && OPENS.some((open) => recording.frames[0]?.body.equals(open)) };
}

/** Checks the order of the node's frames. Returns true if they end with a `close` without an error. */
function checkAnswer(frames: Frames): boolean {
  const handlesByChannel = new Map<number, Set<unknown>>();
  for (const [index, { channel, body }] of frames.entries()) {
    const value = decode(body);
    const name = descriptorName(codeOf(value));
    assert.ok(!body.includes('amqp:internal-error'), `${name} reports an internal error`);
    if (name === 'close') {
      assert.equal(index, frames.length - 1, 'a frame follows close');
      return fieldsOf(name, value).error === null;
    }
    if (name === 'open' || name.startsWith('sasl-')) continue;
    const handles = handlesByChannel.get(channel);
    assert.equal(handles === undefined, name === 'begin', `unexpected ${name} on channel ${channel}`);
    if (handles === undefined) handlesByChannel.set(channel, new Set());
    else if (name === 'end') handlesByChannel.delete(channel);
    else checkHandle(name, value, handles);
  }
  return false;
}

function checkHandle(name: string, performative: Value, handles: Set<unknown>): void {
  assert.ok(performative?.type === 'described' && performative.value[1]?.type === 'list');
  const handle = performative.value[1].value[HANDLE_INDEXES[name] ?? -1]?.value;
  if (handle === undefined) return;
  assert.equal(handles.has(handle), name !== 'attach', `unexpected ${name} for handle ${handle}`);
  if (name === 'detach') handles.delete(handle);
  else handles.add(handle);
}
