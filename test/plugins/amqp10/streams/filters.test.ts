/** Which stored messages the property filters and SQL filters select, without a node. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { compilePropertyFilter } from '../../../../node/plugins/amqp10/filters/property-filter.ts';
import { compileSql, SQL_CHARACTERS_MAX, SQL_TOKENS_MAX } from '../../../../node/plugins/amqp10/filters/sql.ts';
import { type Condition, StoredFields } from '../../../../node/plugins/amqp10/filters/stored-fields.ts';
import { typed, type Value } from '../../../../proto/amqp10/values.ts';
import { Random } from '../../../fuzz/core/random.ts';
import { application, data, hex, join, properties, symbolMap, text } from '../messages/payloads.ts';

const UUID = typed('uuid', Buffer.alloc(16, 0xab));
const MESSAGE = join(
  hex('005370 c0 04 02 41 50 07'),
  properties({ messageId: UUID, userId: hex('00ff'), subject: 'order.new', creationTime: 5000n, groupSequence: 3 }),
  application({
    ...{
      n: typed('ubyte', 7),
      big: typed('ulong', 2n ** 64n - 1n),
      f: typed('double', 2.5),
      yes: typed('boolean', true),
    },
    ...{ s: text('grüße'), mark: text('&50%'), 'a [b]': text(`it's "so"`), empty: null, list: typed('list', []) },
  }),
  data('body'),
);
const fields = new StoredFields();
const matches = (condition: Condition, bytes: Buffer = MESSAGE) => fields.matches(condition, bytes, 0, bytes.length);
const compile = (sql: string) => compileSql(sql, () => 6000);

/** Returns the value of an expression, which is null if it is unknown. */
function truthOf(sql: string, bytes?: Buffer): boolean | null {
  return matches(compile(sql), bytes) || (matches(compile(`NOT (${sql})`), bytes) ? false : null);
}

const TRUE = [
  ...['TRUE', 'yes', 'yes = TRUE', 'n = 7.0', 'a.n != 8', 'application_properties.f > 2', "n <> '7'"],
  ...['1 + 2 * 3 = n', '10 - 2 - 1 = n', '(1 + 2) * 3 = 9', '5 / 2 = f', '-n % 4 = -3', '+f = 25.0E-1', 'n-1=6'],
  ...['big = 18446744073709551615', 'big - 1 < big', "s >= 'grü'", "'a' < 'b'"],
  ...['h.priority = 7', 'header.priority <= n', 'p.group_sequence = 3', "properties.subject = 'order.new'"],
  ...['p.user_id = 0x00FF', `p.message_id = 0x${'AB'.repeat(16)}`, 'p.creation_time = UTC() - 1000'],
  ...[`[a [[b]]] = 'it''s "so"'`, `[a [[b]]] = "it's ""so"""`],
  ...[
    'missing IS NULL',
    'empty IS NULL',
    'list IS NULL',
    'p.to IS NULL',
    'p.reply_to_group_id IS NULL',
    'n IS NOT NULL',
  ],
  ...["n IN (missing, 'a', 3 + 4)", 'n NOT IN (1, 2)', "s LIKE 'gr__e'", "s LIKE '%ß%'", "s NOT LIKE 'G%'"],
  ...["mark LIKE '%0!%' ESCAPE '!'", 'missing OR TRUE', 'TRUE OR TRUE AND FALSE', 'NOT n = 8 AND yes'],
];
const FALSE = ['FALSE', "n = '7'", "n < 'a'", 'yes > FALSE', 'missing AND FALSE', 'NOT TRUE AND FALSE', "s LIKE 'gr'"];
const UNKNOWN = [
  ...['missing', 'n', 'missing = missing', 'missing <> 1', 'missing OR FALSE', 'TRUE AND missing', 'NOT missing'],
  ...['n / 0 = 1', 'n % 0 = 1', 'f % 2 = 0.5', 's + 1 = 1', '-s = 1', '1.0E308 * 10 > 1'],
  ...['missing IN (1)', 'missing NOT IN (1)', "n LIKE '7'", "missing NOT LIKE '%'"],
];

test('SQL has three truth values, exact integers, and the fields of three sections', () => {
  for (const [expected, expressions] of [
    [true, TRUE],
    [false, FALSE],
    [null, UNKNOWN],
  ] as const) {
    for (const sql of expressions) assert.equal(truthOf(sql), expected, sql);
  }
  assert.equal(truthOf('h.priority = 4 AND n IS NULL AND p.subject IS NULL', data('')), true);
});

test('bytes that are not a message match no filter', () => {
  for (const bytes of [hex(''), hex('61'), MESSAGE.subarray(0, -1)])
    assert.equal(matches(compile('TRUE'), bytes), false);
});

test('an invalid expression is refused with its reason', () => {
  for (const [sql, message] of [
    ['', /the expression ends, expected a constant or the name of a field/],
    ['n = 1 and yes', /token 4 is 'and', expected an operator or the end. Keywords are in upper case/],
    ['yes = true', /Keywords are in upper case/],
    ['n = NULL', /token 3 is 'NULL'/],
    ['n = 1 = 1', /token 4 is '='/],
    ["s = 'open", /token 3 is '''/],
    ['(n = 1', /expected '\)'/],
    ['n NOT 1', /expected IN or LIKE/],
    ['n IN ()', /token 4/],
    ['n BETWEEN 1 AND 2', /token 2/],
    ['n = 1.0E999', /token 3/],
    ['n = 0xA', /token 3/],
    ['s LIKE s', /expected a text in quotes/],
    ["s LIKE 'a' ESCAPE '!!'", /one character after ESCAPE/],
    ["s LIKE 'a!' ESCAPE '!'", /ends with its escape character/],
    ['h.ttl = 1', /unknown field 'h.ttl'/],
    ['p.group-id = 1', /unknown field 'p.group'/],
  ] as const) {
    assert.throws(() => compile(sql), { condition: 'invalid-field', message }, sql);
  }
});

test('an expression has limits for its characters and its tokens', () => {
  const long = (characters: number) => `s <> '${'😀'.repeat(characters - 7)}'`;
  assert.ok(matches(compile(long(SQL_CHARACTERS_MAX))));
  assert.throws(() => compile(long(SQL_CHARACTERS_MAX + 1)), /at most 4096 characters/);
  assert.ok(matches(compile(`${'NOT '.repeat(SQL_TOKENS_MAX - 1)}FALSE`)));
  assert.throws(() => compile('('.repeat(SQL_TOKENS_MAX + 1)), /201 tokens, expected at most 200/);
});

test('LIKE agrees with a regular expression', () => {
  const random = new Random(1);
  const textOf = (letters: string) => Array.from({ length: random.below(7) }, () => random.pick([...letters])).join('');
  for (let i = 0; i < 1000; i++) {
    const [subject, pattern] = [textOf('aa😀\n'), textOf('a😀%%_')];
    const expected = new RegExp(`^${pattern.replaceAll('%', '.*').replaceAll('_', '.')}$`, 'su').test(subject);
    const message = join(application({ s: text(subject) }), data(''));
    assert.equal(truthOf(`s LIKE '${pattern}'`, message), expected, `${subject} LIKE ${pattern}`);
  }
});

test('LIKE is unknown if it needs more than 128 steps for each byte of the message', () => {
  const message = join(application({ s: text(`${'a'.repeat(20_000)}b`) }), data(''));
  assert.equal(truthOf(`s LIKE '%${'a'.repeat(120)}b'`, message), true);
  assert.equal(truthOf(`s LIKE '${'%a'.repeat(1000)}%c'`, message), false);
  assert.equal(truthOf(`s LIKE '%${'a'.repeat(140)}b'`, message), true);
  const short = join(application({ s: text('a'.repeat(31)) }), data(''));
  const any = (count: number) => new Array(count).fill(`s LIKE '%${'a'.repeat(15)}b%'`).join(' OR ');
  assert.deepEqual([truthOf(any(10), short), truthOf(any(40), short)], [false, null]);
});

test('a property filter needs all of its fields, and knows prefixes and suffixes', () => {
  for (const [section, reference, expected] of [
    [
      'properties',
      { 'message-id': UUID, subject: text('order.new'), 'creation-time': typed('timestamp', 5000n) },
      true,
    ],
    ['properties', { 'message-id': UUID, subject: text('order') }, false],
    ['properties', { subject: text('&p:order.'), 'user-id': typed('binary', hex('00ff')) }, true],
    ['properties', { subject: text('&p:new') }, false],
    ['properties', { to: text('&p:') }, false],
    ['application-properties', { s: text('&s:üße'), mark: text('&&50%'), n: typed('double', 7), yes: null }, true],
    ['application-properties', { s: text('&s:gr') }, false],
    ['application-properties', { n: text('7') }, false],
    ['application-properties', { missing: null }, false],
  ] as const) {
    assert.equal(
      matches(compilePropertyFilter(section, symbolMap(reference))),
      expected,
      Object.keys(reference).join(),
    );
  }
});

test('an invalid property filter is refused with its reason', () => {
  const sized = (count: number) => typed('map', Array(count).fill([text('subject'), null]));
  assert.ok(matches(compilePropertyFilter('properties', sized(16))));
  const cases: [Value, RegExp][] = [
    [sized(17), /a map with 1 to 16 fields/],
    [sized(0), /a map with 1 to 16 fields/],
    [text('subject'), /a map with 1 to 16 fields/],
    [typed('map', [[null, null]]), /a key has the type null/],
    [symbolMap({ colour: null }), /unknown field 'colour'/],
    [symbolMap({ subject: text('&x:a') }), /unknown modifier in '&x:a'/],
    [symbolMap({ subject: typed('list', []) }), /a value has the type list/],
  ];
  for (const [map, message] of cases) assert.throws(() => compilePropertyFilter('properties', map), message);
});
