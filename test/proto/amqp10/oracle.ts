/** The codec of rhea as an independent reference, and random values in all encodings. */
import { createRequire } from 'node:module';
import { ValueReader } from '../../../proto/amqp10/value-reader.ts';
import { typed, type Value } from '../../../proto/amqp10/values.ts';
import type { Random } from '../../fuzz/core/random.ts';

export interface RheaValue {
  readonly type: { readonly name: string };
  readonly value: unknown;
  readonly array_constructor?: { readonly descriptor?: RheaValue };
  descriptor?: RheaValue;
}

// These modules are not part of rhea's typed interface.
const require = createRequire(import.meta.url);
export const rheaTypes = require('rhea/lib/types.js');
export const rheaFrames = require('rhea/lib/frames.js');

const SCALAR_CODES = Object.keys(rheaTypes.by_code)
  .map(Number)
  .filter((code) => code < 0xc0);
const OUR_NAMES: Readonly<Record<string, string>> = {
  true: 'boolean',
  false: 'boolean',
  charutf: 'char',
  vbin: 'binary',
  str: 'string',
  sym: 'symbol',
};

export function decode(bytes: Buffer): Value {
  return new ValueReader().reset(bytes).value();
}

export function rheaEncode(value: RheaValue): Buffer {
  const writer = new rheaTypes.Writer(Buffer.alloc(65_536));
  writer.write(value);
  return writer.toBuffer();
}

export function rheaDecode(bytes: Buffer): Value {
  return fromRhea(new rheaTypes.Reader(bytes).read());
}

export function randomRheaValue(random: Random, depth = 3): RheaValue {
  const value = depth === 0 || random.oneIn(3) ? scalar(random, random.pick(SCALAR_CODES)) : compound(random, depth);
  if (random.oneIn(5)) value.descriptor = descriptor(random);
  return value;
}

function descriptor(random: Random): RheaValue {
  return scalar(random, random.pick([0x53, 0x80, 0xa3]));
}

function scalar(random: Random, code: number): RheaValue {
  const { create, name, width } = rheaTypes.by_code[code];
  if (name === 'Timestamp') return create(new Date((random.next() - 2 ** 31) * 999));
  if (code < 0xa0) return new rheaTypes.Reader(Buffer.of(code, ...random.bytes(width))).read();
  const size = random.pick([0, 1, 7, 255, ...(width === 1 ? [] : [256, 300])]);
  if (name.startsWith('Vbin')) return create(random.bytes(size));
  return create(name.startsWith('Str') && size > 6 ? `é🐇${'x'.repeat(size - 6)}` : 'y'.repeat(size));
}

function compound(random: Random, depth: number): RheaValue {
  const kind = random.pick(['List', 'Map', 'Array']);
  const length = random.below(3) * (kind === 'Map' ? 2 : 1);
  const code = random.pick(SCALAR_CODES);
  const parts =
    kind === 'Array'
      ? [Array.from({ length }, () => scalar(random, code).value), code, random.oneIn(3) && descriptor(random)]
      : [Array.from({ length }, () => randomRheaValue(random, depth - 1))];
  const wide = rheaTypes[`${kind}32`](...parts);
  return rheaEncode(wide).length < 256 && random.oneIn(2) ? rheaTypes[`${kind}8`](...parts) : wide;
}

function fromRhea(item: RheaValue, descriptor = item.descriptor): Value {
  const name = item.type.name.toLowerCase().replace(/^small|(?<!decimal\d*)\d+$/g, '');
  const type = OUR_NAMES[name] ?? name;
  const value = type === 'null' ? null : ({ type, value: contentOf(type, item) } as Value); // the tests compare it
  return descriptor === undefined ? value : typed('described', [fromRhea(descriptor), value]);
}

function contentOf(type: string, { value, array_constructor }: RheaValue): unknown {
  if (type === 'boolean') return Boolean(value);
  if (['ulong', 'long', 'timestamp'].includes(type)) {
    if (!Buffer.isBuffer(value)) return BigInt(Number(value));
    return type === 'ulong' ? value.readBigUInt64BE() : value.readBigInt64BE();
  }
  if (!Array.isArray(value)) return value;
  const items = value.map((each) => fromRhea(each, array_constructor?.descriptor));
  return type === 'map' ? items.flatMap((key, i) => (i % 2 === 0 ? [[key, items[i + 1]]] : [])) : items;
}
