/** Fuzzes the frame parser of AMQP 1.0, and the readers of the values in frames. */
import assert from 'node:assert/strict';
import { codeOf, fieldsOf } from '../../../../proto/amqp10/composites.ts';
import { Disposition, Flow, Transfer } from '../../../../proto/amqp10/delivery-frames.ts';
import { Amqp10Error } from '../../../../proto/amqp10/errors.ts';
import { HEADER_BYTES } from '../../../../proto/amqp10/frame-parser.ts';
import { VALUES_MAX, ValueReader } from '../../../../proto/amqp10/value-reader.ts';
import { encodeValues } from '../../../../proto/amqp10/value-writer.ts';
import { Descriptor } from '../../../../proto/amqp10/values.ts';
import { Random } from '../../../fuzz/core/random.ts';
import { isTaken, REFUSED, refusedOr, seedOf, type Target } from '../../../fuzz/core/target.ts';
import { decode } from '../../../proto/amqp10/oracle.ts';
import { RecordingParser } from '../../../proto/amqp10/recording-parser.ts';
import { conversation } from './conversations.ts';

const CONVERSATIONS = Array.from({ length: 20 }, (_, seed) => conversation(new Random(seed), 3));
const WORDS = [
  '40',
  '45',
  '0044',
  '5601',
  '70ffffffff',
  'a301ff',
  'c10100',
  'e002ff40',
  'f000000005ffffffff40',
  '00533445',
];
const COMPOSITES = ['sasl-init', 'open', 'begin', 'attach', 'detach', 'end', 'close'] as const;
const IN_PLACE = new Map<number, Transfer | Disposition | Flow>([
  [Descriptor.transfer, new Transfer()],
  [Descriptor.disposition, new Disposition()],
  [Descriptor.flow, new Flow()],
]);

export function isAmqp10Error(error: unknown): boolean {
  return error instanceof Amqp10Error;
}

export const amqp10Frames: Target = {
  name: 'amqp10-frames',
  claim: 'a stream gives the same frames however it is split, and less than one frame is buffered',
  casesInTests: 6000,
  corpus: CONVERSATIONS.map((frames) => Buffer.concat(frames)),
  dictionary: WORDS.map((hex) => Buffer.from(hex, 'hex')),
  bytesMax: 20_000,
  generate: null,
  growth: { factor: 1 / HEADER_BYTES, constant: 0 },
  check: (input) => {
    const random = new Random(seedOf(input));
    const whole = parse(input, () => input.length);
    assert.deepEqual(
      parse(input, () => 1 + random.below(40)),
      whole,
    );
    return whole.isValid ? whole.frames.length : REFUSED;
  },
};

export const amqp10Performatives: Target = {
  ...amqp10Frames,
  name: 'amqp10-performatives',
  claim: 'a performative keeps its meaning when it is encoded again, also for the readers that work in place',
  casesInTests: 15_000,
  corpus: CONVERSATIONS.flat().map((frame) => frame.subarray(HEADER_BYTES, 400)),
  // An array of empty lists has no bytes per element, but is written with eight.
  growth: { factor: 9, constant: 8 * VALUES_MAX },
  check: (input) => {
    const fields = readInPlace(input);
    const value = refusedOr(() => decode(input), isAmqp10Error);
    if (value === null) return REFUSED;
    const encoded = encodeValues(value);
    assert.deepEqual(decode(encoded), value);
    assert.deepEqual(readInPlace(encoded), fields);
    const name = COMPOSITES.find((each) => Descriptor[each] === codeOf(value));
    return name === undefined || isTaken(() => fieldsOf(name, value), isAmqp10Error) ? encoded.length : REFUSED;
  },
};

function parse(input: Buffer, chunkBytes: () => number) {
  const { parser, headers, frames } = new RecordingParser(2000);
  const isValid = isTaken(() => {
    for (let at = 0; at < input.length;) {
      const end = at + chunkBytes();
      parser.push(input.subarray(at, end));
      assert.ok(parser.bufferedBytes < parser.frameBytesMax);
      at = end;
    }
  }, isAmqp10Error);
  return { isValid, headers, frames };
}

function readInPlace(bytes: Buffer): object | null {
  const body = new ValueReader().reset(bytes);
  return refusedOr(() => ({ ...IN_PLACE.get(body.descriptor())?.read(body) }), isAmqp10Error);
}
