/** Tests the text of a snapshot, and the order and size of the steps that install it. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { apply } from '../../../cluster/metadata/apply.ts';
import type { Command } from '../../../cluster/metadata/commands.ts';
import { rowsOf } from '../../../cluster/metadata/snapshot.ts';
import { installRows } from '../../../cluster/metadata/snapshot-install.ts';
import { encodeSnapshot } from '../../../cluster/metadata/snapshot-text.ts';
import { MetadataState } from '../../../cluster/metadata/state.ts';
import {
  declareBinding,
  declareExchange,
  declareQueue,
  deleteBinding,
  deleteExchange,
  deleteQueue,
  policy,
  putVhost,
} from '../builders.ts';
import { install, rowsIn, textOf } from './snapshot-support.ts';

const ENDS = { source: 'x', destination: 'q' };
const bind = (routingKey: string): Command => declareBinding({ ...ENDS, routingKey });
const COMMON = [putVhost(), declareExchange({ name: 'x' }), declareQueue({ name: 'q' }), bind('é€😀')];

function stateAfter(commands: readonly Command[]): MetadataState {
  const state = new MetadataState();
  for (const [i, command] of [...COMMON, ...commands].entries()) apply(state, command, i + 1);
  return state;
}

test('the text of a snapshot may be split at any byte', () => {
  const text = textOf(stateAfter([]));
  const single = [...Buffer.from(text)].map((byte) => Uint8Array.of(byte));
  assert.deepEqual(rowsIn(single), rowsIn(text));
});

test('a snapshot has the rows of the moment at which it began', () => {
  const state = stateAfter([]);
  const before = textOf(state);
  const encoder = encodeSnapshot(rowsOf(state));
  apply(state, deleteQueue('q'), 10);
  apply(state, declareQueue({ name: 'later' }), 11);
  assert.equal(Buffer.concat([...encoder]).toString(), before);
});

test('a large snapshot is encoded and installed in small steps', () => {
  const source = stateAfter(Array.from({ length: 3000 }, (_, i) => bind(String(i))));
  const pieces = [...encodeSnapshot(rowsOf(source))];
  assert.ok(pieces.length > 3 && pieces.every(({ length }) => length < 140_000));
  const state = new MetadataState();
  for (const _slice of installRows(state, rowsIn(pieces))) assert.ok(state.takeChanges().length <= 400);
  assert.ok(state.takeChanges().length <= 400);
  assert.equal(textOf(state), textOf(source));
});

const CASES: Record<string, readonly [missed: readonly Command[], changes: string]> = {
  'a queue that was declared again gets its bindings again': [
    [deleteQueue('q'), COMMON[2]!, COMMON[3]!],
    '-bindings -queues +queues +bindings',
  ],
  'an exchange that was declared again with another type gets its bindings again': [
    [deleteExchange('x'), declareExchange({ name: 'x', type: 'fanout' }), COMMON[3]!],
    '-exchanges -bindings +exchanges +bindings',
  ],
  'a new binding is added before an old one is removed': [
    [bind('new'), deleteBinding({ ...ENDS, routingKey: 'é€😀' })],
    '+bindings -bindings',
  ],
  'a policy is known before a new queue': [
    [declareQueue({ name: 'new' }), { type: 'put-policy', policy: policy(), isOperator: false }],
    '+policies +queues',
  ],
};

for (const [claim, [missed, expected]] of Object.entries(CASES)) {
  test(`in a snapshot, ${claim}`, () => {
    const changes = install(stateAfter([]), textOf(stateAfter(missed)));
    assert.equal(changes.map(({ table, after }) => (after === null ? '-' : '+') + table).join(' '), expected);
  });
}
