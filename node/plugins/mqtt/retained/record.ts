/**
 * The format of a retained message in its internal queue and between nodes.
 *
 *   expiresAtMs f64 | isPersistent u8 | topic | exchange | routing key | AMQP properties | payload
 *
 * The four fields in the middle begin with their length (u32). A record without a payload deletes its topic. The
 * record is the body of a message without properties, so the queue never expires it by itself.
 */
import { Address } from '../../../../proto/entry/address.ts';
import { type Message, NO_PARTS, partsOf, plainMessage, TAIL_PART_BYTES } from '../../../../proto/entry/message.ts';

const PERSISTENT_AT = 8;
const FIELDS_AT = 9;
const LENGTH_BYTES = 4;
/** Property flags of a message without properties. */
const FLAGS_BYTES = 2;
const NO_ADDRESS = new Address('', '');

/** Returns the queue message that sets the retained message of a topic. It shares no bytes with `message`. */
export function encodeRecord(topic: string, message: Message, nowMs: number): Message {
  const { address, expirationMs } = message;
  const names = [topic, address.exchange, address.routingKey].map((name) => Buffer.from(name));
  const head = Buffer.allocUnsafe(FLAGS_BYTES + FIELDS_AT).fill(0);
  head.writeDoubleBE(expirationMs < 0 ? Infinity : nowMs + expirationMs, FLAGS_BYTES);
  head[FLAGS_BYTES + PERSISTENT_AT] = Number(message.isPersistent);
  const fields = [...names, message.properties()].flatMap((field) => [lengthOf(field), field]);
  return messageIn(Buffer.concat([head, ...fields, message.body()]), NO_ADDRESS, true, -1, 0, FLAGS_BYTES);
}

/** Returns the queue message that deletes the retained message of a topic. */
export function encodeDeletion(topic: string): Message {
  return encodeRecord(topic, messageIn(Buffer.alloc(FLAGS_BYTES), NO_ADDRESS, true, -1, 0, FLAGS_BYTES), 0);
}

/** Returns a queue message with a copy of a record. */
export function copyRecord(record: Buffer): Message {
  return messageIn(Buffer.concat([Buffer.alloc(FLAGS_BYTES), record]), NO_ADDRESS, true, -1, 0, FLAGS_BYTES);
}

export interface RecordSummary {
  readonly topic: string;
  readonly payloadBytes: number;
  /** An `expiryTimeMs`; null if the message does not expire. */
  readonly expiresAtMs: number | null;
}

export function summaryOf(record: Buffer): RecordSummary {
  const expiresAtMs = record.readDoubleBE(0);
  return {
    topic: readTextField(record, Field.topic),
    payloadBytes: record.length - startOf(record, Field.payload),
    expiresAtMs: expiresAtMs === Infinity ? null : expiresAtMs,
  };
}

/** Returns the published message. It shares the bytes of the record. */
export function messageOfRecord(record: Buffer, nowMs: number): Message {
  const address = new Address(readTextField(record, Field.exchange), readTextField(record, Field.routingKey));
  const leftMs = record.readDoubleBE(0) - nowMs;
  const expirationMs = leftMs === Infinity ? -1 : Math.max(0, Math.ceil(leftMs));
  const start = startOf(record, Field.properties) + LENGTH_BYTES;
  return messageIn(record, address, record[PERSISTENT_AT] === 1, expirationMs, start, startOf(record, Field.payload));
}

const Field = { topic: 0, exchange: 1, routingKey: 2, properties: 3, payload: 4 } as const;

function startOf(record: Buffer, field: number): number {
  let at = FIELDS_AT;
  for (let i = 0; i < field; i++) at += LENGTH_BYTES + record.readUInt32BE(at);
  return at;
}

function readTextField(record: Buffer, field: number): string {
  return record.toString('utf8', startOf(record, field) + LENGTH_BYTES, startOf(record, field + 1));
}

function lengthOf(field: Buffer): Buffer {
  const length = Buffer.allocUnsafe(LENGTH_BYTES);
  length.writeUInt32BE(field.length);
  return length;
}

/** Returns a message whose body follows its properties and ends with `bytes`. */
function messageIn(
  bytes: Buffer,
  address: Address,
  isPersistent: boolean,
  expirationMs: number,
  propertiesStart: number,
  bodyStart: number,
): Message {
  const bodyEnd = Math.min(bytes.length, bodyStart + TAIL_PART_BYTES);
  const tail = bodyEnd === bytes.length ? NO_PARTS : partsOf(bytes.subarray(bodyEnd));
  return plainMessage(address, isPersistent, expirationMs, bytes, propertiesStart, bodyStart, bodyEnd, tail);
}
