/** The parser that cuts a definitions file into chunks. JSON.parse is the reference. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { parseDocument, UnreadableDocument, VALUES_MAX } from '../../node/admin/definitions/document.ts';
import { MISTAKES_MAX, readDefinitions } from '../../node/admin/definitions/reader.ts';
import { runAtOnce } from '../../node/admin/definitions/steps.ts';

const parse = (text: string) => runAtOnce(parseDocument(text));
/** An item that fills a chunk. */
const LONG = 'x'.repeat(17_000);

test('with any character removed or added, the result is that of JSON.parse', () => {
  const template = String.raw`{"a":["L",{"b":[1,"],\\\""]},"L",2],"c":{"a":[3]},"d":[]}`;
  for (let at = 0; at <= template.length; at++) {
    const [head, tail] = [template.slice(0, at), template.slice(at)];
    for (const changed of [head + tail.slice(1), ...[...',[]{}"\\ '].map((char) => head + char + tail)]) {
      const text = changed.replaceAll('L', LONG);
      let expected: Record<string, unknown>;
      try {
        expected = JSON.parse(text);
      } catch {
        assert.throws(() => parse(text), UnreadableDocument, changed);
        continue;
      }
      const { root, items } = parse(text);
      const members = Object.entries(root).map(([name, value]) => [
        name,
        Array.isArray(value) ? [...items(name)] : value,
      ]);
      assert.deepEqual(Object.fromEntries(members), expected, changed);
    }
  }
});

test('a syntax error names its position in the file and does not quote passwords', () => {
  for (const text of [`{"a":["${LONG}",1 !]}`, `{/* a comment */"a":[1,2,3],"b":[] !}`]) {
    assert.throws(() => parse(text), new RegExp(`at position ${text.indexOf('!')}$`));
  }
  assert.throws(() => parse('{"users":[{"password":secret}]}'), {
    message: "not JSON: Unexpected token 's' after position 9",
  });
});

test('the values of one item and the number of mistakes are limited', () => {
  const values = (count: number) => Array(count).fill(0);
  parse(JSON.stringify({ queues: [values(VALUES_MAX)] }));
  assert.throws(() => parse(JSON.stringify({ queues: [values(VALUES_MAX + 1)] })), /at most 200000 values/);
  const node = { nodeId: 'n', incarnation: 1, hashPassword: () => assert.fail('the file has no users') };
  const { mistakes } = runAtOnce(readDefinitions(JSON.stringify({ queues: values(VALUES_MAX + 1) }), node));
  assert.equal(mistakes.length, MISTAKES_MAX);
});
