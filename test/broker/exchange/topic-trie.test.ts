/**
 * Topic patterns: a table of rules, a comparison with a backtracking matcher, and worst-case patterns.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import * as fc from 'fast-check';
import type { Binding } from '../../../node/broker/exchange/binding.ts';
import { TOPIC_STEPS_MAX } from '../../../node/broker/exchange/matches.ts';
import { TopicTrie } from '../../../node/broker/exchange/topic-trie.ts';
import { message } from '../support/messages.ts';
import { RoutingTable } from '../support/routing.ts';

test('behaviour 94: * matches one word, # matches any number of words, and the empty key has no words', () => {
  const cases: readonly (readonly [pattern: string, key: string, isMatch: boolean])[] = [
    ['a.b', 'a.b', true],
    ['a.b', 'a.c', false],
    ['a.b', 'a', false],
    ['a.b', 'a.b.c', false],
    ['a.*.c', 'a.b.c', true],
    ['a.*.c', 'a..c', true],
    ['a.*.c', 'a.c', false],
    ['*', '', false],
    ['*', 'a', true],
    ['*', 'a.b', false],
    ['#', '', true],
    ['#', 'a.b.c', true],
    ['a.#', 'a', true],
    ['a.#', 'a.b.c', true],
    ['a.#', 'b.a', false],
    ['#.a', 'a', true],
    ['#.a', 'x.y.a', true],
    ['#.a.#', 'x.a.y', true],
    ['#.a.#', 'x.y', false],
    ['#.#', '', true],
    ['#.*', '', false],
    ['*.#', 'a', true],
    ['', '', true],
    ['', 'a', false],
    ['a.', 'a.', true],
    ['a.*', 'a.', true],
    ['*.*', '.', true],
    ['a*', 'ab', false],
    ['a*', 'a*', true],
    ['toString', '__proto__', false],
  ];
  for (const [pattern, key, isMatch] of cases) {
    const table = new RoutingTable();
    table.exchange('t', 'topic');
    table.queue('q');
    table.bind('t', 'q', pattern);
    assert.deepEqual(table.route('t', key), isMatch ? ['q'] : [], `${pattern} against '${key}'`);
  }
});

/** The reference implementation, which backtracks. */
function isMatchNaively(pattern: readonly string[], key: readonly string[]): boolean {
  const [first, ...rest] = pattern;
  if (first === undefined) return key.length === 0;
  if (first === '#') return isMatchNaively(rest, key) || (key.length > 0 && isMatchNaively(pattern, key.slice(1)));
  return key.length > 0 && (first === '*' || first === key[0]) && isMatchNaively(rest, key.slice(1));
}

const words = (text: string): readonly string[] => (text === '' ? [] : text.split('.'));
const patternOf = fc.array(fc.constantFrom('a', 'b', 'cc', '', '*', '#'), { maxLength: 6 }).map((w) => w.join('.'));
const keyOf = fc.array(fc.constantFrom('a', 'b', 'cc', '', 'd'), { maxLength: 7 }).map((w) => w.join('.'));

test('the trie agrees with a backtracking matcher, also after bindings were removed', async () => {
  const property = fc.property(
    fc.array(fc.tuple(patternOf, fc.boolean()), { maxLength: 20 }),
    fc.array(keyOf, { minLength: 1, maxLength: 8 }),
    (patterns, keys) => {
      const table = new RoutingTable();
      table.exchange('t', 'topic');
      const bindings: [Binding, boolean][] = patterns.map(([pattern, isKept], i) => {
        table.queue(`q${i}`);
        return [table.bind('t', `q${i}`, pattern), isKept];
      });
      for (const [binding, isKept] of bindings) if (!isKept) table.unbind(binding);
      for (const key of keys) {
        const expected = patterns
          .map(([pattern, isKept], i) => (isKept && isMatchNaively(words(pattern), words(key)) ? `q${i}` : null))
          .filter((name) => name !== null)
          .sort();
        assert.deepEqual(table.route('t', key), expected, key);
      }
    },
  );
  await fc.assert(property, { numRuns: 500 });
});

/** A reference for long keys, on which backtracking would not end. `isReached[n]`: the pattern so far matches n words. */
function isMatchByTable(pattern: readonly string[], key: readonly string[]): boolean {
  let isReached = [true, ...key.map(() => false)];
  for (const word of pattern) {
    const first = isReached.indexOf(true);
    if (first < 0) return false;
    isReached = isReached.map((_, n, before) =>
      word === '#' ? n >= first : n > 0 && before[n - 1]! && (word === '*' || word === key[n - 1]),
    );
  }
  return isReached[key.length]!;
}

test('the trie agrees with a plain matcher on long patterns, and on several keys of any length', async () => {
  const length = fc.oneof(fc.nat(130), fc.constantFrom(31, 32, 33, 63, 64, 65, 255, 256, 257, 700));
  const longKey = length.chain((n) => fc.array(fc.constantFrom(...'aaabcdefx'), { minLength: n, maxLength: n }));
  // A pattern is a key in which some words are replaced, so that many patterns match or almost match.
  const edit = fc.tuple(fc.nat(), fc.nat(40), fc.constantFrom(['#'], ['#'], ['*'], ['*', '#'], ['a'], []));
  const patternFrom = fc.tuple(fc.nat(), fc.array(edit, { maxLength: 12 }));
  let matchCount = 0;
  const property = fc.property(
    fc.array(longKey, { minLength: 1, maxLength: 7 }),
    fc.array(patternFrom, { minLength: 10, maxLength: 20 }),
    (keys, plans) => {
      const table = new RoutingTable();
      table.exchange('t', 'topic');
      const patterns = plans.map(([origin, edits], i) => {
        const pattern = keys[origin % keys.length]!.map((word) => (word === 'x' ? '*' : word));
        for (const [at, count, put] of edits)
          pattern.splice(at % (pattern.length + 1), put[0] === '#' ? count : 1, ...put);
        if (pattern.length > 128) pattern.splice(60, pattern.length - 127, '#');
        table.queue(`q${i}`);
        table.bind('t', `q${i}`, pattern.join('.'));
        return pattern;
      });
      const expected = keys.map((key) => patterns.flatMap((it, i) => (isMatchByTable(it, key) ? [`q${i}`] : [])));
      const texts = keys.map((key) => key.join('.'));
      for (const [i, text] of texts.entries()) assert.deepEqual(table.route('t', text), expected[i]!.sort());
      assert.deepEqual(table.route('t', texts[0]!, null, texts.slice(1)), [...new Set(expected.flat())].sort());
      // After a costly key that matches nothing, the keys are matched together.
      for (let i = 0; i < 12; i++) table.bind('t', 'q0', `y.${'#.y.'.repeat(i)}*.${'#.y.'.repeat(50)}z`);
      const costly = Array(127).fill('y');
      const others = patterns.flatMap((it, i) => (isMatchByTable(it, costly) ? [`q${i}`] : []));
      const all = [...new Set([...others, ...expected.flat()])].sort();
      assert.deepEqual(table.route('t', costly.join('.'), null, texts), all);
      matchCount += expected.flat().length;
    },
  );
  await fc.assert(property, { numRuns: 100, seed: 103 });
  assert.ok(matchCount > 300, `${matchCount} matches`);
});

test('eleven keys take four steps for each node, and a message that needs too many is refused instead of partly routed', () => {
  const table = new RoutingTable();
  table.exchange('t', 'topic');
  for (let i = 0; i < 1000; i++) {
    table.queue(`q${i}`);
    table.bind('t', `q${i}`, [...i.toString(2).padStart(10, '0').padEnd(63, '0')].map((bit) => `#.${bit}`).join('.'));
  }
  const key = `${'1.0.'.repeat(10)}${'0.'.repeat(106)}0`;
  const { matches } = table.router;
  const published = message('t', key);
  assert.equal(table.route('t', key, published, Array(10).fill(key)).length, 1000);
  assert.equal(matches.fault, null);
  assert.ok(TOPIC_STEPS_MAX - matches.topicStepsLeft <= 4 * 1000 * 126, `${matches.topicStepsLeft} steps left`);

  table.route('t', key, published, Array(500).fill(key));
  assert.match(matches.fault!, /takes more than 600000 steps/);
  assert.ok(matches.isRefused && matches.topicStepsLeft > -1000, `${matches.topicStepsLeft} steps left`);
  assert.equal(table.route('t', key).length, 1000);
});

test('thousands of keys in CC do not take the same bindings again and again', () => {
  const keys = Array.from({ length: 16_000 }, (_, i) => `k.${i}`);
  for (const type of ['topic', 'fanout']) {
    const table = new RoutingTable();
    table.exchange('x', type);
    for (let i = 0; i < 100; i++) {
      table.queue(`q${i}`);
      table.bind('x', `q${i}`, '#.*');
    }
    assert.equal(table.route('x', 'k', null, keys).length, 100);
    assert.deepEqual([table.router.matches.found, table.router.matches.fault], [200, null], type);
  }
});

// A backtracking matcher needs about 10^18 steps for this pattern.
test('patterns with many hashes do not take exponential time', () => {
  const table = new RoutingTable();
  table.exchange('t', 'topic');
  table.queue('q');
  table.bind('t', 'q', `${'#.a.'.repeat(40)}#.z`);
  table.bind('t', 'q', Array.from({ length: 120 }, () => '#').join('.'));
  assert.deepEqual(table.route('t', Array.from({ length: 127 }, () => 'a').join('.')), ['q']);
});

test('wildcard-only patterns need at most two nodes per word, which are freed with their bindings', () => {
  const table = new RoutingTable();
  table.exchange('t', 'topic');
  const wordsMax = 60;
  const patterns = Array.from({ length: 2000 }, (_, i) =>
    Array.from({ length: 1 + (i % wordsMax) }, (_unused, place) => ((i >> (place % 11)) & 1 ? '#' : '*')).join('.'),
  );
  const bindings = patterns.map((pattern, i) => {
    table.queue(`q${i}`);
    return table.bind('t', `q${i}`, pattern);
  });
  const key = Array.from({ length: 30 }, () => '*').join('.');
  const isMatch = (pattern: string) => {
    const stars = words(pattern).filter((word) => word === '*').length;
    return pattern.includes('#') ? stars <= 30 : stars === 30;
  };
  const expected = patterns.flatMap((pattern, i) => (isMatch(pattern) ? [`q${i}`] : []));
  assert.deepEqual(table.route('t', key), expected.sort());

  for (const binding of bindings) table.unbind(binding);
  const trie = new TopicTrie(1);
  for (const binding of bindings) trie.add(binding);
  assert.ok(trie.nodeCount <= 2 * wordsMax + 2, `${trie.nodeCount} nodes`);
  for (const binding of bindings) trie.remove(binding);
  assert.equal(trie.nodeCount, 1);
});

test('a trie without bindings holds no words and accepts new bindings', () => {
  const table = new RoutingTable();
  table.exchange('t', 'topic');
  table.queue('q');
  const patterns = Array.from({ length: 500 }, (_, i) => `w${i}.x${i % 7}.#`);
  const bindings = patterns.map((pattern) => table.bind('t', 'q', pattern));
  const trie = new TopicTrie(1);
  for (const binding of bindings) table.unbind(binding);
  for (let round = 0; round < 3; round++) {
    for (const binding of bindings) trie.add(binding);
    assert.equal(trie.wordCount, 507);
    for (const binding of bindings) trie.remove(binding);
    assert.equal(trie.wordCount, 0);
  }
});
