/**
 * Fuzzes content properties. It compares the scan of the publish path with the full decoder, changes single properties,
 * and runs the message validator.
 */
import assert from 'node:assert/strict';
import { Refusal } from '../../../node/broker/base/refusal.ts';
import { MessageValidator } from '../../../node/broker/publishing/message-validator.ts';
import {
  decodeProperties,
  encodeProperties,
  type Properties,
  rewriteProperties,
} from '../../../proto/amqp091/properties.ts';
import { EXPIRATION_MS_MAX, PropertyScan, scanProperties } from '../../../proto/amqp091/property-scan.ts';
import { Address } from '../../../proto/entry/address.ts';
import { NO_PARTS } from '../../../proto/entry/message.ts';
import { isTaken, REFUSED, refusedOr, type Target } from '../core/target.ts';
import { isFrameError } from './methods.ts';
import { AMQP_WORDS, PROPERTIES } from './samples.ts';

/** The flag bits that belong to properties. The other two are ignored and not written back. */
const FLAGS_OF_PROPERTIES = 0xfffc;
const ADDRESS = new Address('x', 'key');
const validator = new MessageValidator('guest', []);
/** Reused for all cases, as in a channel, to detect state left over from the previous message. */
const scan = new PropertyScan();

function check(bytes: Buffer): number {
  const properties = refusedOr(() => decodeProperties(bytes, 0, bytes.length), isFrameError);
  const isScanned = isTaken(() => scanProperties(bytes, 0, bytes.length, scan), isFrameError);
  assert.equal(isScanned, properties !== null, 'the scan and the decoder must accept the same input');
  const admitted = refusedOr(
    () => validator.admit(ADDRESS, bytes, 0, bytes.length, bytes.length, bytes.length, NO_PARTS, 0, false),
    isFrameError,
  );
  assert.equal(admitted !== null, properties !== null, 'the validator and the decoder must accept the same input');
  if (properties === null || admitted === null) return REFUSED;
  checkScan(bytes, properties);
  checkRewriting(bytes, properties);
  return admitted instanceof Refusal ? REFUSED : admitted.propertiesEnd - admitted.propertiesStart;
}

function checkScan(bytes: Buffer, properties: Properties): void {
  assert.equal(scan.deliveryMode, properties.deliveryMode ?? -1);
  assert.equal(scan.priority, properties.priority ?? -1);
  assert.equal(scan.headersStart >= 0, properties.headers !== null);
  const names = (properties.headers ?? []).map(([name]) => name);
  assert.deepEqual([scan.hasCc, scan.hasBcc], [names.includes('CC'), names.includes('BCC')]);
  assert.equal(textAt(bytes, scan.userIdStart, scan.userIdEnd), properties.userId);
  assert.equal(textAt(bytes, scan.replyToStart, scan.replyToEnd), properties.replyTo);
  checkExpiration(properties.expiration);
}

function textAt(bytes: Buffer, start: number, end: number): string | null {
  return start < 0 ? null : bytes.toString('utf8', start, end);
}

/** Compares the scanned expiration with a reference implementation: Erlang's string:to_integer and an upper limit. */
function checkExpiration(text: string | null): void {
  assert.deepEqual([scan.expirationMs, kindOf(scan.expirationProblem)], expirationOf(text));
}

/** Returns the problem without the leftover text, whose format is not checked here. */
function kindOf(problem: string | null): string | null {
  return problem?.startsWith('{leftover_string,') === true ? 'leftover' : problem;
}

function expirationOf(text: string | null): readonly [expirationMs: number, problem: string | null] {
  if (text === null) return [-1, null];
  const [, sign, digits, rest] = /^([+-]?)(\d+)([\s\S]*)$/.exec(text) ?? [];
  if (digits === undefined) return [-1, 'no_integer'];
  if (rest !== '') return [-1, 'leftover'];
  const value = BigInt(digits) * (sign === '-' ? -1n : 1n);
  if (value >= 0n && value <= BigInt(EXPIRATION_MS_MAX)) return [Number(value), null];
  return [-1, `{${value < 0n ? 'value_negative' : 'value_too_large'},${value}}`];
}

function checkRewriting(bytes: Buffer, properties: Properties): void {
  const same = rewriteProperties(bytes, 0, bytes.length, {});
  assert.deepEqual(same.subarray(2), bytes.subarray(2), 'a rewrite without changes modified the bytes');
  assert.equal(same.readUInt16BE(0), bytes.readUInt16BE(0) & FLAGS_OF_PROPERTIES);
  const changed = rewriteProperties(bytes, 0, bytes.length, { expiration: null, replyTo: 'there', priority: 3 });
  const expected = { ...properties, expiration: null, replyTo: 'there', priority: 3 };
  assert.deepEqual(
    decodeProperties(changed, 0, changed.length),
    expected,
    'a rewrite must change only the given properties',
  );
  const withoutBcc = (properties.headers ?? []).filter(([name]) => name !== 'BCC');
  const removed = rewriteProperties(bytes, 0, bytes.length, { headers: withoutBcc });
  const left = decodeProperties(removed, 0, removed.length).headers ?? [];
  assert.ok(!left.some(([name]) => name === 'BCC'), 'a removed header is still present');
  // Invalid UTF-8 grows up to threefold when it is written again, so only texts of up to 85 bytes always fit.
  if (Object.values(properties).some((value) => typeof value === 'string' && Buffer.byteLength(value) > 255)) return;
  const encoded = encodeProperties(properties);
  assert.deepEqual(decodeProperties(encoded, 0, encoded.length), properties, 'a round trip changed the value');
}

export const properties: Target = {
  name: 'properties',
  claim:
    'scan, decoder and message validator accept the same properties, and a rewrite changes only the intended property',
  casesInTests: 50_000,
  corpus: PROPERTIES,
  dictionary: AMQP_WORDS,
  bytesMax: 1500,
  generate: null,
  growth: { factor: 1, constant: 32 },
  check,
};
