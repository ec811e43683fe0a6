/** One message can be traced for hundreds of consumers in a turn. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { TracedProperties } from '../../../node/broker/base/traced-properties.ts';
import { keyed } from '../support/keyed.ts';

test('equal properties in a row are converted once, even if the memory of a message is reused', () => {
  let count = 0;
  const traced = new TracedProperties(() => ++count);
  const first = keyed('q', 'a');
  assert.equal(traced.of(first), 1);
  keyed('q', 'b').properties().copy(first.properties());
  assert.deepEqual(
    [first, keyed('other', 'b'), keyed('q', 'a')].map((message) => traced.of(message)),
    [2, 2, 3],
  );
});
