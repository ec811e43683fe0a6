/** Queues share the equal parts of their definitions, and the table that finds these parts is limited. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { QueueDefinition } from '../../../cluster/metadata/definitions.ts';
import { keyOfRow } from '../../../cluster/metadata/keys.ts';
import { SHARED_PARTS_MAX, SHARED_TEXT_MAX } from '../../../cluster/metadata/shared-parts.ts';
import { MetadataState } from '../../../cluster/metadata/state.ts';
import { queue } from '../builders.ts';

const withArgument = (name: string, text: string): QueueDefinition =>
  queue({ name, arguments: [['x-dead-letter-exchange', { t: 'S', v: text }]] });

function put(state: MetadataState, name: string, text: string): QueueDefinition {
  const definition = withArgument(name, text);
  state.put('queues', definition);
  assert.deepEqual(definition, withArgument(name, text));
  return definition;
}

test('declared and restored queues share equal arguments, and keep different ones', () => {
  const state = new MetadataState();
  const [first, other, second] = [put(state, 'a', 'x'), put(state, 'b', 'y'), put(state, 'c', 'x')];
  const restored = withArgument('d', 'x');
  state.restore('queues', keyOfRow('queues', restored), restored);
  const isShared = (definition: QueueDefinition): boolean => definition.arguments === first.arguments;
  assert.deepEqual([other, second, restored].map(isShared), [false, true, true]);
});

test('long arguments are not kept for sharing, and neither are those that many others have followed', () => {
  const state = new MetadataState();
  const long = 'x'.repeat(SHARED_TEXT_MAX);
  assert.notEqual(put(state, 'a', long).arguments, put(state, 'b', long).arguments);
  const old = put(state, 'old', 'x');
  for (let i = 0; i < SHARED_PARTS_MAX; i++) put(state, `q${i}`, `${i}`);
  assert.notEqual(put(state, 'new', 'x').arguments, old.arguments);
});
