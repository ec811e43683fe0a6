/**
 * Parses the addresses of sources and targets.
 *
 *   version 2, percent-encoded   /queues/Q   /exchanges/X   /exchanges/X/KEY
 *   version 1, only %2F decoded  /amq/queue/Q   /queue/Q   Q   /queue   /exchange/X   /exchange/X/KEY   /topic/KEY
 *
 * Source: RabbitMQ 4.2, "AMQP 1.0: Addresses".
 */
import { Amqp10Error } from '../../../../proto/amqp10/errors.ts';
import { SHORT_STRING_BYTES_MAX } from '../../../../proto/amqp10/header-values.ts';
import { DEFAULT_EXCHANGE_ALIAS, withoutLineEnds } from '../../../broker/base/names.ts';

export interface QueueAddress {
  readonly kind: 'queue';
  readonly name: string;
  /** A link declares the queue if it is missing. */
  readonly isDeclared: boolean;
}

/** `Key` includes null if the subject of each message may be the routing key. */
export interface ExchangeAddress<Key = string> {
  readonly kind: 'exchange';
  readonly exchange: string;
  readonly routingKey: Key;
}

type TargetAddress = QueueAddress | ExchangeAddress<string | null>;

const TARGET_FORMS = '/queues/QUEUE, /exchanges/EXCHANGE or /exchanges/EXCHANGE/KEY';
const QUOTED_CHARACTERS_MAX = 100;

export function parseTarget(address: string, isV1Permitted: boolean): TargetAddress {
  const target = parseV2(address) ?? (isV1Permitted ? parseV1(address) : null);
  if (target === null) throw invalid('target address', address, TARGET_FORMS);
  return target;
}

export function parseSource(address: string, isV1Permitted: boolean): QueueAddress | ExchangeAddress {
  const v2 = parseV2(address);
  if (v2?.kind === 'queue') return v2;
  const v1 = isV1Permitted ? parseV1(address) : null;
  if (v1?.kind === 'queue') return v1;
  if (v1 === null || v1.routingKey === null) throw invalid('source address', address, '/queues/QUEUE');
  return { ...v1, routingKey: v1.routingKey };
}

/** Returns the route of a message on the anonymous relay. @throws Amqp10Error precondition-failed */
export function routeOfAddress(to: string): Omit<ExchangeAddress, 'kind'> {
  try {
    const target = parseV2(to);
    if (target === null) throw invalid("'to' address", to, TARGET_FORMS);
    return target.kind === 'queue' ? { exchange: '', routingKey: target.name } : target;
  } catch (error) {
    throw error instanceof Amqp10Error ? new Amqp10Error('precondition-failed', error.message) : error;
  }
}

export function addressOfQueue(name: string): string {
  return `/queues/${encodeURIComponent(name)}`;
}

/** Decodes a percent-encoded name or routing key. */
export function decodedName(segment: string): string {
  try {
    return shortName(decodeURIComponent(segment));
  } catch (error) {
    throw error instanceof URIError ? invalid('name', segment, 'percent-encoded UTF-8') : error;
  }
}

/** Refuses a name or routing key that AMQP 0-9-1 and the store cannot represent. */
export function shortName(name: string): string {
  if (Buffer.byteLength(name) <= SHORT_STRING_BYTES_MAX) return name;
  throw invalid('name', name, `at most ${SHORT_STRING_BYTES_MAX} bytes`);
}

/** Returns the name that a declared queue gets. Refuses an empty one, for which the broker would generate a name. */
export function declaredName(text: string): string {
  const name = withoutLineEnds(text);
  if (name === '') throw invalid('queue name', name, 'at least one character');
  return name;
}

/** The error quotes only the beginning of a long text. */
export function invalid(what: string, text: string, expected: string): Amqp10Error {
  const quoted = text.length > QUOTED_CHARACTERS_MAX ? `${text.slice(0, QUOTED_CHARACTERS_MAX)}...` : text;
  return new Amqp10Error('invalid-field', `bad ${what} '${quoted}', expected ${expected}`);
}

function parseV2(address: string): QueueAddress | ExchangeAddress | null {
  const [, queue, name, key = ''] = /^\/(?:queues\/([^/]+)|exchanges\/([^/]*)(?:\/([^/]*))?)$/.exec(address) ?? [];
  if (queue !== undefined) return { kind: 'queue', name: decodedName(queue), isDeclared: false };
  if (name === undefined) return null;
  const exchange = decodedName(name);
  if (exchange === '' || exchange === DEFAULT_EXCHANGE_ALIAS) {
    throw invalid('address', address, '/queues/QUEUE instead of the default exchange');
  }
  return { kind: 'exchange', exchange, routingKey: decodedName(key) };
}

function parseV1(address: string): TargetAddress | null {
  if (address === '/queue') return { kind: 'exchange', exchange: '', routingKey: null };
  if (/^[^/]/.test(address)) return { kind: 'queue', name: unescaped(address), isDeclared: true };
  const [, prefix, name = '', key] = /^\/(amq\/queue|queue|topic|exchange)\/([^/]*)(?:\/([^/]*))?$/.exec(address) ?? [];
  if (prefix === 'exchange') {
    return { kind: 'exchange', exchange: unescaped(name), routingKey: key === undefined ? null : unescaped(key) };
  }
  if (name === '' || key !== undefined) return null;
  if (prefix === 'topic') return { kind: 'exchange', exchange: 'amq.topic', routingKey: unescaped(name) };
  return { kind: 'queue', name: unescaped(name), isDeclared: prefix === 'queue' };
}

function unescaped(segment: string): string {
  return shortName(segment.replaceAll('%2F', '/'));
}
