/** Fuzz targets for streams: the bytes that a client of the stream protocol can store, and SQL filters. */
import assert from 'node:assert/strict';
import { compileSql } from '../../../../node/plugins/amqp10/filters/sql.ts';
import { StoredFields } from '../../../../node/plugins/amqp10/filters/stored-fields.ts';
import { Amqp10Error } from '../../../../proto/amqp10/errors.ts';
import { typed } from '../../../../proto/amqp10/values.ts';
import { encodeTable } from '../../../../proto/amqp091/field-table-codec.ts';
import { decodeProperties } from '../../../../proto/amqp091/properties.ts';
import { PROBLEM_HEADER, StreamCodec } from '../../../../proto/stream/conversion.ts';
import { REFUSED, refusedOr, type Target, words } from '../../../fuzz/core/target.ts';
import {
  annotations,
  application,
  bareOf,
  codec,
  data,
  delivered,
  hex,
  join,
  properties,
  published091,
  readBack,
  SMALL_MESSAGES,
  stored,
  text,
} from '../messages/payloads.ts';
import { ANNOTATIONS, IDS, SIMPLE } from './messages.ts';

const OFFSET = 2 ** 40 + 1;
const OF_STREAMS = annotations({
  'x-routing-key': text('k'),
  'x-stream-offset': typed('long', 1n),
  'x-stream-filter-value': text('v'),
  'x-basic-headers': typed('binary', encodeTable([['t', { t: 'A', v: [{ t: 'I', v: 1 }] }]])),
  other: text('o'),
});
const FIELDS = application({
  n: typed('int', 3),
  f: typed('double', 0.5),
  s: text('grüße'),
  b: typed('boolean', true),
});
const SAMPLES = [data(''), join(properties({ subject: 'a%b', creationTime: 5n }), FIELDS, data(''))];
const fields = new StoredFields();
const readsAll = compileSql("h.priority = 9 OR p.reply_to_group_id = 'a' OR p.message_id = 1 OR n = 3", () => 0);

export const storedMessages: Target = {
  name: 'stream-messages',
  claim: 'any stored bytes give a valid message with one offset, and the same one on the fast path',
  casesInTests: 10_000,
  corpus: [
    stored(published091(SIMPLE, hex('61'))),
    ...[...SMALL_MESSAGES, join(IDS, FIELDS, hex('005375 b0 00000001 61'))].flatMap((bare) =>
      [ANNOTATIONS, OF_STREAMS].map((head) => join(head, bare)),
    ),
  ],
  dictionary: ['00', '40', '45', 'c10100', 'a300', '5301', '005372', '005375b0', '00537840'].map(hex),
  bytesMax: 1500,
  generate: null,
  growth: { factor: 10, constant: 3000 },
  check: (input) => {
    codec.storedFilterValue(input, 0, input.length);
    fields.matches(readsAll, input, 0, input.length);
    const message = readBack(input, OFFSET, new StreamCodec());
    for (const offset of [3, OFFSET])
      assert.equal(readBack(input, offset).bytes.equals(message.bytes), offset === OFFSET);
    assert.deepEqual(readBack(input, OFFSET), message);
    const headers = decodeProperties(message.bytes, 0, message.propertiesEnd).headers ?? [];
    const offsets = headers.filter(([name]) => name === 'x-stream-offset');
    assert.deepEqual(offsets, [['x-stream-offset', { t: 'l', v: OFFSET }]]);
    const payload = delivered(message);
    if (headers[0]?.[0] !== PROBLEM_HEADER) {
      assert.deepEqual([bareOf(payload), bareOf(stored(message.with({})))], [bareOf(input), bareOf(input)]);
      return message.headBytes;
    }
    assert.deepEqual(message.body(), input);
    return REFUSED;
  },
};

export const sqlFilters: Target = {
  name: 'amqp10-sql',
  claim: 'an expression is refused, or no message matches both the expression and its negation',
  casesInTests: 40_000,
  corpus: words(
    "n + 1 > 2 * f AND NOT (s LIKE 'gr_%e' OR b)",
    "p.subject NOT LIKE 'a!%%' ESCAPE '!' OR h.priority IN (1, -n, 4 / 0)",
    'p.creation_time % 2 <= UTC() - 1.5E3 AND [a]]b] IS NOT NULL',
    'a.s <> "x""y" OR s >= 0x00FF OR b = TRUE',
  ),
  dictionary: words(...' AND | OR |NOT | IN (| LIKE | IS NULL|(|)|,|%|_|\'|"|[|]|-|*|/|=|<|0|9e999|.|p.|ü'.split('|')),
  bytesMax: 1000,
  generate: null,
  growth: { factor: 0, constant: SAMPLES.length },
  check: (input) => {
    const compile = (sql: string) =>
      refusedOr(
        () => compileSql(sql, () => 10_000),
        (error) => error instanceof Amqp10Error,
      );
    const [condition, negation] = [compile(`${input}`), compile(`NOT (${input})`)];
    if (condition === null) return REFUSED;
    const matching = SAMPLES.filter((bytes) => fields.matches(condition, bytes, 0, bytes.length));
    for (const bytes of matching) assert.ok(negation === null || !fields.matches(negation, bytes, 0, bytes.length));
    return matching.length;
  },
};
