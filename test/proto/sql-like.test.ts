/** LIKE gives the same results with and without an index of the text, and the index saves most of the steps. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import * as fc from 'fast-check';
import { LikeWork, like, patternOf } from '../../proto/base/sql/sql-like.ts';
import { bytesOf } from '../../proto/base/sql/sql-operators.ts';

const STEPS = 100_000_000;
const CHARACTER = /^(?:[\xf0-\xff][\x80-\xbf]{0,3}|[\xe0-\xef][\x80-\xbf]{0,2}|[\xc0-\xdf][\x80-\xbf]?|.)/s;

function run(text: string, pattern: string, work: LikeWork): { result: unknown; stepCount: number } {
  work.stepsLeft = STEPS;
  const result = like(
    () => text,
    patternOf(pattern, null, (problem) => new Error(problem)),
  )(work);
  return { result, stepCount: STEPS - work.stepsLeft };
}

/** Returns the state after so much work that every further text gets an index. */
function indexing(): LikeWork {
  const work = new LikeWork();
  run('a'.repeat(20_000), '%b%', work);
  return work;
}

/** Follows all offsets at which a prefix of the pattern can end. */
function isLike(text: string, pattern: string): boolean {
  const next = (at: number): number => at + CHARACTER.exec(text.slice(at, at + 4))![0].length;
  let ends = new Set([0]);
  for (const character of pattern) {
    const bytes = bytesOf(character);
    const open = [...ends].filter((at) => at < text.length);
    if (character === '_') ends = new Set(open.map(next));
    else if (character === '%') for (const at of ends) ends.add(at < text.length ? next(at) : at);
    else ends = new Set(open.filter((at) => text.startsWith(bytes, at)).map((at) => at + bytes.length));
  }
  return ends.has(text.length);
}

test('random patterns match the right texts, also with characters of several bytes and with invalid UTF-8', async () => {
  const letters = ['a', 'a', 'b', 'ü', 'ѼЬ', '€', '₂', '😀'];
  const texts = [letters.map(bytesOf), ['a', 'b'], [...letters.map(bytesOf), '\x82', '\xe2', '\xf0\x9f']].map((units) =>
    fc.string({ unit: fc.constantFrom(...units), maxLength: 300, size: 'max' }),
  );
  const patterns = [letters, ['a', 'b']].map((units) =>
    fc.string({ unit: fc.constantFrom(...units, '%', '_'), maxLength: 7 }),
  );
  const ends = fc.constantFrom('', '%', '%');
  const work = indexing();
  await fc.assert(
    fc.property(fc.oneof(...texts), ends, fc.oneof(...patterns), ends, (text, ...parts) => {
      const pattern = parts.join('');
      const results = [new LikeWork(), work].map((each) => run(text, pattern, each).result);
      assert.deepEqual(results, new Array(2).fill(isLike(text, pattern)));
    }),
    { numRuns: 1000 },
  );
});

test('a long piece that almost matches everywhere takes less than one step for each character', () => {
  const text = `b${'a'.repeat(30_000)}`;
  const { result, stepCount } = run(text, `%${'a_'.repeat(100)}b%`, new LikeWork());
  assert.deepEqual([result, stepCount < text.length], [false, true]);
});

test('a pattern takes far fewer steps than a long text has characters', () => {
  const count = 30_000;
  for (const [text, pattern, expected] of [
    ['a'.repeat(count), '%b%', false],
    [`${'a'.repeat(count)}b`, `%${'a'.repeat(500)}b%`, true],
    [`${'a'.repeat(count)}b`, `%${'a'.repeat(500)}`, false],
    [`\x80${'a'.repeat(count)}ab`, '%a_ab%', true],
    [bytesOf(`${'ü'.repeat(count)}€`), '%_ü_€%', true],
    [`${'the quick brown fox '.repeat(count / 20)}order-17`, '%order-1_', true],
    [`${'the quick brown fox '.repeat(count / 20)}order-17.`, '%brown%order-17%', true],
  ] as const) {
    const { result, stepCount } = run(text, pattern, new LikeWork());
    assert.equal(result, expected, pattern);
    assert.ok(stepCount < count / 10, `${pattern}: ${stepCount} steps`);
  }
});
