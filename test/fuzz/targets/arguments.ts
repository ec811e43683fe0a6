/** Fuzzes the arguments of queues, consumers and bindings. Every table is accepted, or refused with an error text. */
import assert from 'node:assert/strict';
import type { QueueDefinition } from '../../../cluster/metadata/definitions.ts';
import { Refusal } from '../../../node/broker/base/refusal.ts';
import { checkHeadersBinding, headersPattern, isMatch } from '../../../node/broker/exchange/headers.ts';
import { readConsumerArguments } from '../../../node/broker/queue/consumers/consumer-arguments.ts';
import {
  checkQueueArguments,
  checkQueueEquivalent,
  effectiveSettings,
  queueArguments,
  queueTypeOf,
} from '../../../node/broker/queue/settings/arguments.ts';
import type { FieldTable, FieldValue } from '../../../proto/amqp091/field-table.ts';
import { decodeTable, encodeTable } from '../../../proto/amqp091/field-table-codec.ts';
import * as build from '../../cluster/builders.ts';
import type { Random } from '../core/random.ts';
import { isTaken, REFUSED, refusedOr, type Target } from '../core/target.ts';
import { EVERY_FIELD } from './samples.ts';

const NAMES = [
  ...queueArguments.map(({ name }) => name),
  ...[
    'x-priority',
    'x-cancel-on-ha-failover',
    'x-stream-offset',
    'x-match',
    'x-queue-type',
    'alternate-exchange',
    'key',
  ],
];
const VALUES: readonly FieldValue[] = [
  ...EVERY_FIELD.map(([, value]) => value),
  ...['classic', 'quorum', 'stream', 'lazy', 'all', 'any-with-x', 'reject-publish', 'at-least-once', ''].map(
    (v) => ({ t: 'S', v }) as const,
  ),
  ...[0, 1, -1, 255, 256, 2 ** 31].map((v) => ({ t: 'l', v }) as const),
  { t: 'd', v: 1e300 },
];
const PROPERTIES = { isDurable: true, isExclusive: false, isAutoDelete: false };

function generate(random: Random): Buffer {
  const table: FieldTable = Array.from(
    { length: random.below(5) },
    () => [random.pick(NAMES), random.pick(VALUES)] as const,
  );
  return encodeTable(table);
}

function isRefusal(error: unknown): boolean {
  return error instanceof Refusal && error.message.length > 0;
}

function settingsOf(table: FieldTable): QueueDefinition | null {
  return refusedOr(() => {
    const type = queueTypeOf('q', '/', table, 'classic');
    checkQueueArguments('q', '/', type, PROPERTIES, table);
    return build.queue({ type, arguments: table });
  }, isRefusal);
}

function check(input: Buffer): number {
  const table = decodeTable(input, 0, input.length);
  const definition = settingsOf(table);
  const other = build.queue({ arguments: EVERY_FIELD });
  isTaken(() => checkQueueEquivalent(other, PROPERTIES, table), isRefusal);
  for (const type of ['classic', 'quorum'] as const) {
    refusedOr(() => readConsumerArguments({ name: 'q', vhost: '/', type }, table), isRefusal);
  }
  checkHeaders(table);
  if (definition === null) return REFUSED;
  checkQueueEquivalent(definition, PROPERTIES, table);
  const settings = effectiveSettings(definition, { 'max-length': 7, overflow: 'reject-publish', expires: 'x' });
  for (const limit of [settings.maxLength, settings.maxBytes, settings.messageTtlMs, settings.maxPriority]) {
    assert.ok(
      limit === null || (Number.isFinite(limit) && limit >= 0),
      'an accepted limit must be a number of at least 0',
    );
  }
  assert.ok(settings.maxPriority <= 255, 'the maximum priority must fit into one byte');
  return table.length;
}

function checkHeaders(table: FieldTable): void {
  if (!isTaken(() => checkHeadersBinding(table), isRefusal)) return;
  const pattern = headersPattern(table);
  const isAllThere = isMatch(pattern, new Map(table));
  if (pattern.isAll && new Set(table.map(([name]) => name)).size === table.length) {
    assert.ok(isAllThere, 'a message that has all headers of the binding must match');
  }
}

export const argumentTables: Target = {
  name: 'arguments',
  claim: 'every argument table of a declare, consume or bind is accepted, or refused with an error text',
  casesInTests: 40_000,
  corpus: [],
  dictionary: [],
  bytesMax: 4000,
  generate,
  growth: { factor: 1, constant: 0 },
  check,
};
