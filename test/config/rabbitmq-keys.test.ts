/** Warren has a decision for every key of RabbitMQ 3.13, and the documentation shows it. */

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { knownKeysOf, reasonForIgnoring } from '../../node/config/known-keys.ts';
import { ignoredKeysByReason, isDeclared } from '../../node/config/reference/ignored-keys.ts';
import { rabbitmqKeys } from '../../node/config/reference/rabbitmq-keys.ts';
import { pluginSettings as plugins } from '../../node/wiring/built-in-plugins.ts';

test('every key of RabbitMQ is a setting or has a reason for being ignored', () => {
  assert.deepEqual(
    rabbitmqKeys(plugins).filter(
      (key) => !isDeclared(plugins, key) && reasonForIgnoring(knownKeysOf(plugins), key) === null,
    ),
    [],
  );
});

test('the table of ignored keys covers exactly the keys that no setting reads', () => {
  const listed = [...ignoredKeysByReason(plugins).values()].flatMap((keys) => [...keys]);
  for (const key of rabbitmqKeys(plugins)) {
    const isListed = listed.some((item) =>
      item.endsWith('**') ? `${key}.`.startsWith(item.slice(0, -2)) : item === key,
    );
    assert.equal(isListed, !isDeclared(plugins, key), key);
  }
});
