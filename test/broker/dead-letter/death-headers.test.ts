/**
 * The x-death header as RabbitMQ 3.10 writes it, the detection of cycles, and the size limits.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import {
  DEATHS_MAX,
  type Death,
  isAutomaticCycle,
  withDeath as withDeathOrNull,
} from '../../../node/broker/dead-letter/death-headers.ts';
import type { FieldTable, FieldValue } from '../../../proto/amqp091/field-table.ts';
import { encodeTable } from '../../../proto/amqp091/field-table-codec.ts';

const text = (v: string): FieldValue => ({ t: 'S', v });
const table = (v: FieldTable): FieldValue => ({ t: 'F', v });
const array = (...v: readonly FieldValue[]): FieldValue => ({ t: 'A', v });

const death = (options: Partial<Death> = {}): Death => ({
  queue: 'q',
  reason: 'expired',
  exchange: 'x',
  routingKey: 'k',
  timeSeconds: 1_700_000_000,
  expiration: null,
  ...options,
});

test('behaviour 131: the first death adds x-death and the headers of the first and last death, and keeps the other headers', () => {
  assert.deepEqual(withDeath([['a', text('1')]], death({ expiration: '20' }), true), [
    ['a', text('1')],
    [
      'x-death',
      array(
        table([
          ['count', { t: 'l', v: 1 }],
          ['reason', text('expired')],
          ['queue', text('q')],
          ['time', { t: 'T', v: 1_700_000_000 }],
          ['exchange', text('x')],
          ['routing-keys', array(text('k'))],
          ['original-expiration', text('20')],
        ]),
      ),
    ],
    ['x-first-death-exchange', text('x')],
    ['x-first-death-queue', text('q')],
    ['x-first-death-reason', text('expired')],
    ['x-last-death-exchange', text('x')],
    ['x-last-death-queue', text('q')],
    ['x-last-death-reason', text('expired')],
  ]);
});

function withDeath(headers: FieldTable, next: Death, keepsCopies: boolean): FieldTable {
  const written = withDeathOrNull(headers, next, keepsCopies);
  assert.ok(written !== null);
  return written;
}

/** count, reason and queue of each death, newest first. */
function deathsOf(headers: FieldTable): readonly string[] {
  const deaths = new Map(headers).get('x-death');
  if (deaths?.t !== 'A') return [];
  return deaths.v.map((entry) => {
    const fields = new Map(entry.t === 'F' ? entry.v : []);
    return ['count', 'reason', 'queue'].map((name) => String((fields.get(name) as { v: unknown }).v)).join(' ');
  });
}

test('behaviour 132: a death with the same queue and reason raises the count and moves the entry to the front', () => {
  let headers: FieldTable = [];
  const steps: readonly (readonly [Partial<Death>, readonly string[]])[] = [
    [{ queue: 'a', reason: 'rejected' }, ['1 rejected a']],
    [{ queue: 'b', reason: 'expired' }, ['1 expired b', '1 rejected a']],
    [{ queue: 'a', reason: 'rejected' }, ['2 rejected a', '1 expired b']],
    [{ queue: 'a', reason: 'maxlen' }, ['1 maxlen a', '2 rejected a', '1 expired b']],
    [{ queue: 'b', reason: 'delivery_limit' }, ['1 delivery_limit b', '1 maxlen a', '2 rejected a', '1 expired b']],
    [{ queue: 'b', reason: 'expired' }, ['2 expired b', '1 delivery_limit b', '1 maxlen a', '2 rejected a']],
  ];
  for (const [options, expected] of steps) {
    headers = withDeath(headers, death(options), true);
    assert.deepEqual(deathsOf(headers), expected);
    assert.deepEqual(
      headers.filter(([name]) => name.startsWith('x-last-death-')).map(([, value]) => value),
      ['x', options.queue!, options.reason!].map(text),
    );
  }
  assert.deepEqual(new Map(headers).get('x-first-death-queue'), text('a'));
  assert.deepEqual(new Map(headers).get('x-first-death-reason'), text('rejected'));
});

test('behaviour 133: routing-keys includes CC; a dead-letter routing key removes CC', () => {
  const cc = array(text('b'), { t: 'I', v: 3 });
  const kept = new Map(withDeath([['CC', cc]], death(), true));
  assert.deepEqual(kept.get('CC'), cc);
  const entry = kept.get('x-death');
  assert.ok(entry?.t === 'A' && entry.v[0]?.t === 'F');
  assert.deepEqual(new Map(entry.v[0].v).get('routing-keys'), array(text('k'), text('b')));
  assert.equal(new Map(withDeath([['CC', cc]], death(), false)).get('CC'), undefined);
});

test('x-death entries from a publisher with the same queue and reason are merged, and their counts are added', () => {
  const entry = (queue: string, reason: string, count: FieldValue | null) =>
    table([['queue', text(queue)], ['reason', text(reason)], ...(count === null ? [] : [['count', count] as const])]);
  const sent = array(
    entry('a', 'expired', { t: 'l', v: 2 }),
    entry('q', 'expired', { t: 'b', v: 3 }),
    entry('a', 'rejected', { t: 'l', v: 1 }),
    entry('a', 'expired', { t: 'I', v: 5 }),
    entry('q', 'expired', null),
    text('no death'),
    text('no death'),
  );
  const headers = withDeath([['x-death', sent]], death(), true);
  const deaths = new Map(headers).get('x-death');
  assert.ok(deaths?.t === 'A');
  assert.deepEqual(deathsOf([['x-death', { t: 'A', v: deaths.v.slice(0, 3) }]]), [
    '5 expired q',
    '7 expired a',
    '1 rejected a',
  ]);
  assert.deepEqual(deaths.v.slice(3), [text('no death'), text('no death')]);
});

test('a malformed x-death from a client is replaced', () => {
  assert.deepEqual(deathsOf(withDeath([['x-death', text('nonsense')]], death(), true)), ['1 expired q']);
});

test('behaviour 135: a dead-letter cycle is stopped unless it includes a rejection', () => {
  const cases: readonly (readonly [why: string, deaths: readonly Partial<Death>[], target: string, isCut: boolean])[] =
    [
      ['never died there', [{ queue: 'a' }], 'b', false],
      ['died there of age', [{ queue: 'a' }], 'a', true],
      ['died there, then elsewhere', [{ queue: 'a' }, { queue: 'b', reason: 'maxlen' }], 'a', true],
      ['rejected there', [{ queue: 'a', reason: 'rejected' }], 'a', false],
      ['rejected since', [{ queue: 'a' }, { queue: 'b', reason: 'rejected' }], 'a', false],
      ['rejected before', [{ queue: 'b', reason: 'rejected' }, { queue: 'a' }], 'a', true],
      ['of its delivery limit', [{ queue: 'a', reason: 'delivery_limit' }], 'a', true],
    ];
  for (const [why, deaths, target, isCut] of cases) {
    let headers: FieldTable = [];
    for (const options of deaths) headers = withDeath(headers, death(options), true);
    assert.equal(isAutomaticCycle(target, headers), isCut, why);
  }
});

test('in a full x-death, a rejection evicts the oldest entries, and an expiry keeps a few of them', () => {
  let headers: FieldTable = [];
  for (let i = 0; i < DEATHS_MAX; i++) headers = withDeath(headers, death({ queue: `q${i}` }), true);
  assert.equal(deathsOf(headers).length, DEATHS_MAX);
  assert.equal(deathsOf(withDeath(headers, death({ queue: 'q7' }), true)).length, DEATHS_MAX);
  const newest = deathsOf(headers).slice(0, 127);
  const rejected = deathsOf(withDeath(headers, death({ queue: 'new', reason: 'rejected' }), true));
  assert.deepEqual(rejected, ['1 rejected new', ...newest]);
  const expired = deathsOf(withDeath(headers, death({ queue: 'new' }), true));
  assert.deepEqual(expired.slice(0, 128), ['1 expired new', ...newest]);
  assert.ok(expired.length < 140, `${expired.length} entries`);
});

test('in a full x-death, entries that the publisher sent are evicted', () => {
  let headers: FieldTable = [];
  for (let i = 0; i < DEATHS_MAX; i++) headers = withDeath(headers, death({ queue: `q${i}` }), true);
  const next = withDeathOrNull(headers, death({ queue: 'new' }), true, 3);
  assert.ok(next !== null);
  assert.deepEqual(deathsOf(next).slice(0, 2), ['1 expired new', `1 expired q${DEATHS_MAX - 1}`]);
});

test('x-death is bounded in bytes too', () => {
  let headers: FieldTable = [['CC', array(...Array.from({ length: 64 }, () => text('k'.repeat(255))))]];
  for (let i = 0; i < 500; i++) {
    headers = withDeath(headers, death({ queue: `${i}`.padEnd(250, '-'), exchange: 'x'.repeat(250) }), true);
    assert.ok(encodeTable(headers.filter(([name]) => name === 'x-death')).length <= 64 * 1024);
  }
});
