/**
 * Encodes a JSON message as one line: `measurement,tag=value field=value time`. The line depends only on the stored
 * message, so a retry by any node overwrites the same point.
 *
 * Source: InfluxDB's reference of the line protocol, and the behaviour of version 1.6.
 */
import { isUtf8 } from 'node:buffer';
import type { Properties, StoredMessage } from '../../plugin-api/index.ts';

export interface PointSource
  extends Pick<StoredMessage, 'routingKey' | 'body' | 'bodyBytes' | 'serial' | 'storedAtMs'> {
  readonly properties: Pick<Properties, 'timestamp'>;
}

export class InvalidPoint extends Error {}

const BODY_BYTES_MAX = 1024 * 1024;
/** The last second whose nanoseconds all fit into 63 bits. */
const SECONDS_MAX = 9_223_372_035;
const PLAIN_NAME = /^[\w.-]+$/;
/** The versions of InfluxDB read backslashes in names differently. Its storage puts `#!~#` before a field key. */
const UNSAFE_NAME = /^$|[\\\p{Cc}]|#!~/u;

/** Returns the line without a line feed. @throws InvalidPoint */
export function lineOf(message: PointSource, tags: ReadonlySet<string>): string {
  if (message.routingKey.startsWith('#')) throw new InvalidPoint('the routing key must not begin with #');
  let series = escaped('the routing key', message.routingKey, /[ ,]/g);
  let fields = '';
  const object = objectOf(message);
  for (const [key, value] of Object.entries(object)) {
    if (value === null) continue;
    if (key === '_field' || key === '_measurement' || (key === 'time_' && 'time' in object)) {
      throw new InvalidPoint(`the key ${key} is reserved`);
    }
    const name = key === 'time' ? 'time_' : escaped('a key', key, /[ ,=]/g);
    if (!tags.has(key)) fields += `${fields === '' ? ' ' : ','}${name}=${fieldOf(value)}`;
    else if (value !== '') series += `,${name}=${escaped('the value of a tag', stringOrJson(value), /[ ,=]/g)}`;
  }
  if (fields === '') throw new InvalidPoint('expected a value that is neither null nor a tag');
  return `${series}${fields} ${timeOf(message)}`;
}

function objectOf(message: PointSource): object {
  if (message.bodyBytes > BODY_BYTES_MAX) throw new InvalidPoint(`the body has more than ${BODY_BYTES_MAX} bytes`);
  const { body } = message;
  if (!isUtf8(body)) throw new InvalidPoint('the body is not UTF-8');
  let value: unknown;
  try {
    value = JSON.parse(body.toString());
  } catch {
    // The parser's error quotes the body, which readers of the task list may not be allowed to see.
    throw new InvalidPoint('the body is not valid JSON');
  }
  if (typeof value !== 'object' || value === null || Array.isArray(value))
    throw new InvalidPoint('expected a JSON object');
  return value;
}

function escaped(what: string, name: string, special: RegExp): string {
  if (PLAIN_NAME.test(name)) return name;
  if (UNSAFE_NAME.test(name))
    throw new InvalidPoint(`${what} is empty, or has a backslash, a control character or #!~`);
  return name.replace(special, '\\$&');
}

/** Every number is a float, because a field keeps its first type. The protocol has no escape for a line feed. */
function fieldOf(value: unknown): string {
  if (typeof value === 'boolean' || Number.isFinite(value)) return String(value);
  if (typeof value === 'number') throw new InvalidPoint('a number exceeds the range of a 64-bit float');
  return `"${stringOrJson(value).replaceAll('\n', '\\n').replace(/["\\]/g, '\\$&')}"`;
}

function stringOrJson(value: unknown): string {
  try {
    return typeof value === 'string' ? value : JSON.stringify(value);
  } catch {
    throw new InvalidPoint('a value is nested too deeply'); // the stack has overflowed
  }
}

/** Returns nanoseconds. The serial fills the digits that the time lacks, because points with equal times are merged. */
function timeOf({ properties: { timestamp }, storedAtMs, serial }: PointSource): bigint {
  if (timestamp === null) return BigInt(Math.floor(storedAtMs)) * 1_000_000n + BigInt(serial % 1e6);
  if (Number(timestamp) > SECONDS_MAX)
    throw new InvalidPoint(`timestamp ${timestamp}: expected seconds up to ${SECONDS_MAX}`);
  return BigInt(timestamp) * 1_000_000_000n + BigInt(serial % 1e9);
}
