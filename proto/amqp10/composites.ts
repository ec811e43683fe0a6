/**
 * The composite types of AMQP 1.0, such as performatives and termini, as objects with named fields. One table drives
 * decoding, encoding and the TypeScript types. An absent field is null; the user applies its default.
 *
 * This is for the control plane. `delivery-frames.ts` handles the frames of messages without objects.
 *
 * Source: AMQP 1.0, 2.7, 3.2, 3.4, 3.5 and 5.3.3.
 */
import { Amqp10Error, decodeError } from './errors.ts';
import {
  type Contents,
  Descriptor,
  described,
  descriptorCode,
  descriptorName,
  type TypeName,
  typed,
  type Value,
} from './values.ts';

/** `symbols` is one symbol or an array of them. `any` stays a Value. */
interface FieldContents extends Contents {
  symbols: readonly string[];
  any: Value;
}
/** `!` marks a mandatory field. */
type FieldType = keyof FieldContents | `${TypeName}!`;

const CAPABILITIES = { offeredCapabilities: 'symbols', desiredCapabilities: 'symbols', properties: 'map' } as const;
const WINDOWS = { incomingWindow: 'uint!', outgoingWindow: 'uint!' } as const;
const TERMINUS = {
  address: 'string',
  durable: 'uint',
  expiryPolicy: 'symbol',
  timeout: 'uint',
  dynamic: 'boolean',
  dynamicNodeProperties: 'map',
} as const;

const COMPOSITES = {
  open: {
    containerId: 'string',
    hostname: 'string',
    maxFrameSize: 'uint',
    channelMax: 'ushort',
    idleTimeOut: 'uint',
    outgoingLocales: 'symbols',
    incomingLocales: 'symbols',
    ...CAPABILITIES,
  },
  begin: { remoteChannel: 'ushort', nextOutgoingId: 'uint!', ...WINDOWS, handleMax: 'uint', ...CAPABILITIES },
  attach: {
    name: 'string!',
    handle: 'uint!',
    isReceiver: 'boolean!',
    sndSettleMode: 'ubyte',
    rcvSettleMode: 'ubyte',
    source: 'any',
    target: 'any',
    unsettled: 'map',
    incompleteUnsettled: 'boolean',
    initialDeliveryCount: 'uint',
    maxMessageSize: 'ulong',
    ...CAPABILITIES,
  },
  disposition: { isReceiver: 'boolean!', first: 'uint!', last: 'uint', settled: 'boolean', state: 'any' },
  detach: { handle: 'uint!', closed: 'boolean', error: 'any' },
  end: { error: 'any' },
  close: { error: 'any' },
  error: { condition: 'symbol!', description: 'string', info: 'map' },
  rejected: { error: 'any' },
  modified: { deliveryFailed: 'boolean', undeliverableHere: 'boolean', messageAnnotations: 'map' },
  source: {
    ...TERMINUS,
    distributionMode: 'symbol',
    filter: 'map',
    defaultOutcome: 'any',
    outcomes: 'symbols',
    capabilities: 'symbols',
  },
  target: { ...TERMINUS, capabilities: 'symbols' },
  'sasl-mechanisms': { mechanisms: 'symbols' },
  'sasl-init': { mechanism: 'symbol!', initialResponse: 'binary', hostname: 'string' },
  'sasl-challenge': { challenge: 'binary!' },
  'sasl-response': { response: 'binary!' },
  'sasl-outcome': { code: 'ubyte!', additionalData: 'binary' },
  properties: {
    messageId: 'any',
    userId: 'binary',
    to: 'string',
    subject: 'string',
    replyTo: 'string',
    correlationId: 'any',
    contentType: 'symbol',
    contentEncoding: 'symbol',
    absoluteExpiryTime: 'timestamp',
    creationTime: 'timestamp',
    groupId: 'string',
    groupSequence: 'uint',
    replyToGroupId: 'string',
  },
} as const satisfies Partial<Record<keyof typeof Descriptor, Record<string, FieldType>>>;

type Table = typeof COMPOSITES;
type Field<T> = T extends `${infer Name extends TypeName}!`
  ? Contents[Name]
  : FieldContents[T & keyof FieldContents] | null;

export type CompositeName = keyof Table;
export type Composite<N extends CompositeName> = { readonly [F in keyof Table[N]]: Field<Table[N][F]> };

/** Returns the code of a described value, or -1. */
export function codeOf(value: Value): number {
  return value?.type === 'described' ? descriptorCode(value.value[0]) : -1;
}

/** @throws Amqp10Error if the value is not a valid composite of this type */
export function fieldsOf<N extends CompositeName>(name: N, value: Value): Composite<N> {
  if (value?.type !== 'described') throw wrongType(name, value, 'a described list');
  if (codeOf(value) !== Descriptor[name]) throw decodeError(`got ${descriptorName(codeOf(value))}, expected ${name}`);
  const list = value.value[1];
  if (list?.type !== 'list') throw wrongType(name, list, 'list');
  const fields = Object.entries<FieldType>(COMPOSITES[name]).map(([field, type], index) => [
    field,
    contentOf(`${name}.${field}`, type, list.value[index] ?? null),
  ]);
  return Object.fromEntries(fields);
}

export function composite<N extends CompositeName>(name: N, fields: Partial<Composite<N>>): Value {
  const contents: Readonly<Record<string, unknown>> = fields;
  const list = Object.entries<FieldType>(COMPOSITES[name]).map(([field, type]) => fieldValue(type, contents[field]));
  while (list.at(-1) === null) list.pop();
  return described(Descriptor[name], typed('list', list));
}

function contentOf(field: string, type: FieldType, item: Value): unknown {
  if (item === null && type.endsWith('!')) throw new Amqp10Error('invalid-field', `${field} is mandatory`);
  if (item === null || type === 'any') return item;
  if (type === 'symbols') {
    return (item.type === 'array' ? item.value : [item]).map((symbol) => contentOf(field, 'symbol!', symbol));
  }
  const expected = type.replace('!', '');
  if (item.type !== expected) throw wrongType(field, item, expected);
  return item.value;
}

/** The casts are safe because `Composite` is derived from the same table. */
function fieldValue(type: FieldType, content: unknown): Value {
  if (content === undefined || content === null) return null;
  if (type === 'any') return content as Value;
  if (type !== 'symbols') return { type: type.replace('!', ''), value: content } as Value;
  const symbols = (content as readonly string[]).map((symbol) => typed('symbol', symbol));
  return symbols.length === 0 ? null : typed('array', symbols);
}

function wrongType(name: string, value: Value, expected: string): Amqp10Error {
  return decodeError(`${name} has the type ${value?.type ?? 'null'}, expected ${expected}`);
}
