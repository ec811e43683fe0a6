/**
 * `warrenctl explain` passes its arguments to the node and prints findings for people and for programs.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { createFakeOperations } from './support/fake-operations.ts';
import { run } from './support/run-line.ts';

const text = `Queue 'q' in vhost '/':

PROBLEM  It is full.
         - 10 of 10
         What to do: Empty it.

NOTE     It is old.
`;

test('explain asks the node about each kind of object', async () => {
  const cases = [
    [['queue', 'q', '-p', 'v', '--user', 'al'], 'explainQueue v q al'],
    [['connection', '<a.1.2>'], 'explainConnection <a.1.2>'],
    [['node', 'a@b'], 'explainNode a@b'],
    [['exchange', 'x'], 'explainExchange / x'],
    [['policy', 'p'], 'explainPolicy / p'],
    [
      ['route', 'x', 'k', '--header', 'a=1', '--header', 'b="1"', '--header', 'c=d=e', '--queue', 'q'],
      'explainRoute / x k {"a":1,"b":"1","c":"d=e"} q null',
    ],
  ] as const;
  for (const [words, call] of cases) {
    const operations = createFakeOperations();
    const { out, code } = await run(['explain', ...words], { operations });
    assert.deepEqual([out, code, operations.calls], [text, 0, [call]]);
  }
});

test('explain prints JSON for programs', async () => {
  const { out } = await run(['explain', 'queue', 'q', '--formatter', 'json']);
  assert.equal(JSON.parse(out).findings[0].code, 'x');
});

test('explain refuses other kinds, missing arguments and options of another kind', async () => {
  const cases = [
    [['table', 'q'], /expected cluster, node, exchange, queue, connection, client, policy or route/],
    [['cluster', 'x'], /expected no further argument/],
    [['route', 'x'], /expected <exchange> <routing key>/],
    [['policy', 'p', '--queue', 'q'], /has no option --queue/],
    [['route', 'x', 'k', '--header', 'a'], /expected NAME=VALUE/],
  ] as const;
  for (const [words, expected] of cases) {
    const { err, code } = await run(['explain', ...words]);
    assert.match(err, expected);
    assert.equal(code, 64);
  }
});
