/**
 * The type system of AMQP 1.0. A decoded value keeps its type, because clients distinguish a symbol from a string, and
 * a uint from a ulong. It does not keep its encoding.
 *
 * Source: AMQP 1.0, part 1.
 */

/** The content of each type. */
export interface Contents {
  boolean: boolean;
  ubyte: number;
  ushort: number;
  uint: number;
  ulong: bigint;
  byte: number;
  short: number;
  int: number;
  long: bigint;
  float: number;
  double: number;
  decimal32: Buffer;
  decimal64: Buffer;
  decimal128: Buffer;
  /** A code point. */
  char: number;
  /** Milliseconds since 1970. */
  timestamp: bigint;
  uuid: Buffer;
  binary: Buffer;
  string: string;
  symbol: string;
  list: readonly Value[];
  map: readonly Pair[];
  /** All elements have the same type, and the same descriptor if they are described. */
  array: readonly Value[];
  /** The descriptor and the value. */
  described: Pair;
}

export type TypeName = keyof Contents;
export type Typed<T extends TypeName = TypeName> = { [K in T]: { readonly type: K; readonly value: Contents[K] } }[T];
export type Value = Typed | null;
export type Pair = readonly [Value, Value];

/** The codes of the described types, by the middle part of their symbolic descriptor, as in `amqp:open:list`. */
export const Descriptor = {
  open: 0x10,
  begin: 0x11,
  attach: 0x12,
  flow: 0x13,
  transfer: 0x14,
  disposition: 0x15,
  detach: 0x16,
  end: 0x17,
  close: 0x18,
  error: 0x1d,
  received: 0x23,
  accepted: 0x24,
  rejected: 0x25,
  released: 0x26,
  modified: 0x27,
  source: 0x28,
  target: 0x29,
  'delete-on-close': 0x2b,
  coordinator: 0x30,
  'transactional-state': 0x34,
  'sasl-mechanisms': 0x40,
  'sasl-init': 0x41,
  'sasl-challenge': 0x42,
  'sasl-response': 0x43,
  'sasl-outcome': 0x44,
  header: 0x70,
  'delivery-annotations': 0x71,
  'message-annotations': 0x72,
  properties: 0x73,
  'application-properties': 0x74,
  data: 0x75,
  'amqp-sequence': 0x76,
  'amqp-value': 0x77,
  footer: 0x78,
} as const;

const CODES = new Map<string, number>(Object.entries(Descriptor));

export function typed<T extends TypeName>(type: T, value: Contents[T]): Typed<T> {
  return { type, value };
}

export function described(code: number, value: Value): Typed<'described'> {
  return typed('described', [typed('ulong', BigInt(code)), value]);
}

/** Returns the number of a numeric or symbolic descriptor, or -1 if it has none. */
export function descriptorCode(descriptor: Value): number {
  if (descriptor?.type === 'ulong') return Number(descriptor.value);
  if (descriptor?.type !== 'symbol') return -1;
  return CODES.get(/^amqp:([a-z-]+):(?:list|map|binary|\*)$/.exec(descriptor.value)?.[1] ?? '') ?? -1;
}

/** Returns the name of a described type, for error messages. */
export function descriptorName(code: number): string {
  return [...CODES].find(([, known]) => known === code)?.[0] ?? 'an unknown described type';
}

/** Returns the text of a string or symbol, and null for other types. */
export function stringOrSymbol(value: Value): string | null {
  return value?.type === 'string' || value?.type === 'symbol' ? value.value : null;
}

/** Returns the value of the first pair whose key is this string or symbol. */
export function lookUp(pairs: readonly Pair[] | null, key: string): Value {
  return pairs?.find(([name]) => stringOrSymbol(name) === key)?.[1] ?? null;
}

/** Returns the pairs of a map whose keys have one type. */
export function pairsOf(keyType: 'string' | 'symbol', entries: Readonly<Record<string, Value>>): Pair[] {
  return Object.entries(entries).map(([key, value]) => [typed(keyType, key), value]);
}
