/** Tests the reader and the writer of values: against rhea with seeded random values, and at their limits. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { DEPTH_MAX, VALUES_MAX, ValueReader } from '../../../proto/amqp10/value-reader.ts';
import { encodeValues } from '../../../proto/amqp10/value-writer.ts';
import { Descriptor, described, typed, type Value } from '../../../proto/amqp10/values.ts';
import { Random } from '../../fuzz/core/random.ts';
import { decode, randomRheaValue, rheaDecode, rheaEncode } from './oracle.ts';

const SAMPLES = Array.from({ length: 600 }, (_, seed) => rheaEncode(randomRheaValue(new Random(seed))));
const bytesOf = (hex: string): Buffer => Buffer.from(hex.replaceAll(' ', ''), 'hex');
const refusal = (message = /./) => ({ name: 'Amqp10Error', condition: 'decode-error', message });
const nulls = (count: number): Value => typed('array', Array(count).fill(null));

test('every encoding of every type is read as rhea reads it', () => {
  assert.equal(new Set(SAMPLES.map((bytes) => bytes[0])).size, 40, 'all format codes occur');
  for (const bytes of SAMPLES) assert.deepEqual(decode(bytes), rheaDecode(bytes), bytes.toString('hex'));
});

test('rhea and the reader both get a written value back', () => {
  for (const value of SAMPLES.map(rheaDecode)) {
    const bytes = encodeValues(value);
    assert.deepEqual([rheaDecode(bytes), decode(bytes)], [value, value], bytes.toString('hex'));
  }
});

for (const method of ['value', 'skip'] as const) {
  test(`${method}() stops at the end of a value`, () => {
    for (const bytes of SAMPLES) {
      const reader = new ValueReader().reset(Buffer.concat([bytes, bytes, bytes]), bytes.length);
      reader[method]();
      assert.deepEqual([reader.at, reader.end], [2 * bytes.length, 3 * bytes.length]);
    }
  });

  test(`${method}() refuses a value that continues beyond the range`, () => {
    for (const bytes of SAMPLES.slice(0, 200).filter(({ length }) => length < 40)) {
      for (let end = 0; end < bytes.length; end++) {
        assert.throws(() => new ValueReader().reset(bytes, 0, end)[method](), refusal(/more bytes/));
      }
    }
  });

  test(`${method}() refuses endless descriptors without overflowing the stack`, () => {
    for (const hex of ['00', '0044']) {
      assert.throws(() => new ValueReader().reset(bytesOf(hex.repeat(100_000)))[method](), refusal());
    }
  });
}

test('values at the bounds of their encodings are exact', () => {
  const cases: readonly (readonly [Value, string])[] = [
    [typed('uint', 255), '52 ff'],
    [typed('uint', 256), '70 00000100'],
    [typed('ulong', 256n), '80 0000000000000100'],
    [typed('ulong', 2n ** 64n - 1n), '80 ffffffffffffffff'],
    [typed('long', -(2n ** 63n)), '81 8000000000000000'],
    [typed('timestamp', 2n ** 63n - 1n), '83 7fffffffffffffff'],
    [typed('double', -0), '82 8000000000000000'],
    [typed('string', 'é'.repeat(128)), `b1 00000100 ${'c3a9'.repeat(128)}`],
    [typed('array', [nulls(2)]), 'f0 0000000e 00000001 f0 00000005 00000002 40'],
  ];
  for (const [value, hex] of cases)
    assert.deepEqual([encodeValues(value), decode(bytesOf(hex))], [bytesOf(hex), value]);
});

for (const [what, hex, message] of [
  ['a reserved format code', '01', /unknown format code 0x1$/],
  ['an unassigned format code', 'e1 02 00 40', /unknown format code 0xe1/],
  ['a string with a surrogate', 'a1 03 eda080', /string is not valid UTF-8/],
  ['a binary that announces 4 GiB', 'b0 ffffffff 00', /4294967295 more bytes, but 1 are left/],
  ['a map with a key and no value', 'c1 02 01 41', /expected an even number/],
  ['a list with bytes after its elements', 'c0 03 01 41 41', /1 bytes follow/],
  ['an element that continues beyond its list', 'c0 02 01 52 07', /1 more bytes/],
  ['a list without a count', 'c0 00 00', /1 more bytes/],
  ['an array of 2^32-1 nulls', 'f0 00000005 ffffffff 40', /too many values/],
  ['an array with endless descriptors', `e0 ca 01 ${'0044'.repeat(100)} 40`, /nested too deeply/],
] as const) {
  test(`${what} is a decode error`, () => assert.throws(() => decode(bytesOf(hex)), refusal(message)));
}

test('each kind of nesting is accepted up to the depth limit', () => {
  const wrappers: readonly ((inner: Value) => Value)[] = [
    (inner) => typed('list', [inner]),
    (inner) => typed('array', [inner]),
    (inner) => typed('map', [[null, inner]]),
    (inner) => typed('described', [inner, null]),
    (inner) => described(1, inner),
  ];
  for (const wrap of wrappers) {
    const deepest = Array.from({ length: DEPTH_MAX }).reduce<Value>(wrap, null);
    assert.deepEqual(decode(encodeValues(deepest)), deepest);
    assert.throws(() => decode(encodeValues(wrap(deepest))), refusal(/nested too deeply/));
  }
});

test('the limit on values applies to all values between two resets', () => {
  const largest = nulls(VALUES_MAX - 1);
  const reader = new ValueReader().reset(encodeValues(largest, null));
  assert.deepEqual(reader.value(), largest);
  assert.throws(() => reader.value(), refusal(/too many values/));
  assert.deepEqual(reader.reset(reader.bytes).value(), largest);
  assert.throws(() => decode(encodeValues(typed('array', Array(200).fill(nulls(200))))), refusal(/too many values/));
});

test('a descriptor is a short number, a long number or a symbol', () => {
  const symbol = (text: string): string => encodeValues(typed('symbol', text)).toString('hex');
  const codes = [
    '53 75',
    '80 0000000000000075',
    symbol('amqp:data:binary'),
    symbol('amqp:constructor:list'),
    '52 75',
  ].map((hex) => new ValueReader().reset(bytesOf(`00 ${hex}`)).descriptor());
  assert.deepEqual(codes, [Descriptor.data, Descriptor.data, Descriptor.data, -1, -1]);
});
