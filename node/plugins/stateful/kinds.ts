/**
 * The rules of each exchange type with state: its arguments, and the keys and messages that it keeps.
 *
 * Source: the behaviour of rabbitmq_message_deduplication, rabbitmq_recent_history_exchange and rabbitmq_lvc_exchange.
 */
import { createHash } from 'node:crypto';
import type { Exchange, FieldValue, PolicyFields, StoredMessage } from '../../plugin-api/index.ts';

export interface Kind {
  readonly type: string;
  /** False for a fanout. */
  readonly isDirect: boolean;
  /** If true, a message replaces the one with the same key. If false, only keys are kept, and it is a duplicate. */
  readonly keepsMessages: boolean;
  readonly policyKeys: PolicyFields;
  check(exchange: Exchange): string | null;
  /** Returns the limit of keys. */
  countMax(exchange: Exchange): number;
  keysOf(message: StoredMessage): readonly string[];
  ttlMs(message: StoredMessage, exchange: Exchange): number | null;
}

const POSITIVE = { type: 'integer', min: 1 } as const;
/** A longer deduplication key is replaced by its hash. */
const KEY_CHARACTERS_MAX = 64;

export const deduplicationKind: Kind = {
  type: 'x-message-deduplication',
  isDirect: false,
  keepsMessages: false,
  policyKeys: { 'x-cache-size': POSITIVE, 'x-cache-ttl': POSITIVE, 'x-cache-persistence': { type: 'string' } },
  check(exchange) {
    if (optionOf(exchange, 'x-cache-size') === null) {
      return "Missing or invalid argument, 'x-cache-size' must be an integer greater than 0";
    }
    const persistence = exchange.arguments['x-cache-persistence'] ?? 'disk';
    if (persistence === 'disk' || persistence === 'memory') return optionProblem(exchange, 'x-cache-ttl');
    return "Invalid argument, 'x-cache-persistence' must be either 'disk' or 'memory'";
  },
  countMax: (exchange) => optionOf(exchange, 'x-cache-size') ?? Infinity,
  keysOf({ headers }) {
    const value = headers['x-deduplication-header'] ?? null;
    if (value === null) return [];
    const text = identityKey(value);
    return [text.length <= KEY_CHARACTERS_MAX ? text : createHash('sha256').update(text).digest('base64')];
  },
  ttlMs: ({ headers }, exchange) => positiveOf(headers['x-cache-ttl']) ?? optionOf(exchange, 'x-cache-ttl'),
};

export const historyKind: Kind = {
  type: 'x-recent-history',
  isDirect: false,
  keepsMessages: true,
  policyKeys: { 'x-recent-history-length': POSITIVE },
  check: (exchange) => optionProblem(exchange, 'x-recent-history-length'),
  countMax: (exchange) => optionOf(exchange, 'x-recent-history-length') ?? 20,
  keysOf: (message) => (message.headers['x-recent-history-no-store'] === true ? [] : [message.id]),
  ttlMs: expirationOf,
};

export const lastValueKind: Kind = {
  type: 'x-lvc',
  isDirect: true,
  keepsMessages: true,
  policyKeys: { 'x-lvc-max-keys': POSITIVE },
  check: (exchange) => optionProblem(exchange, 'x-lvc-max-keys'),
  countMax: (exchange) => optionOf(exchange, 'x-lvc-max-keys') ?? 100_000,
  keysOf: ({ routingKey, extraRoutingKeys }) =>
    extraRoutingKeys.length === 0 ? [routingKey] : [...new Set([routingKey, ...extraRoutingKeys])],
  ttlMs: expirationOf,
};

function expirationOf({ properties: { expiration } }: StoredMessage): number | null {
  return expiration === null ? null : Number(expiration);
}

/** The policy wins, so that an operator can resize an exchange that clients declare. */
function optionOf(exchange: Exchange, name: string): number | null {
  return positiveOf(exchange.policy[name]) ?? positiveOf(exchange.arguments[name]);
}

function optionProblem(exchange: Exchange, name: string): string | null {
  const value = exchange.arguments[name];
  if (value === undefined || positiveOf(value) !== null) return null;
  return `Invalid argument ${identityKey(value)}, '${name}' must be a positive integer`;
}

function positiveOf(value: unknown): number | null {
  const isDigits = typeof value === 'bigint' || (typeof value === 'string' && /^\d+$/.test(value));
  const number = isDigits ? Number(value) : value;
  return typeof number === 'number' && Number.isInteger(number) && number > 0 ? number : null;
}

/** Returns different texts for different values, such as 1 and '1'. */
function identityKey(value: FieldValue | undefined): string {
  if (typeof value === 'string') return JSON.stringify(value);
  if (typeof value !== 'object' || value === null) return String(value);
  if (Buffer.isBuffer(value)) return `0x${value.toString('hex')}`;
  if (Array.isArray(value)) return `[${value.map(identityKey)}]`;
  return `{${Object.entries(value).map(([name, field]) => identityKey(name) + identityKey(field))}}`;
}
