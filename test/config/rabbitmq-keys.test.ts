/** Warren has a decision for every key of RabbitMQ 3.13, and the documentation shows it. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { reasonForIgnoring } from '../../node/config/known-keys.ts';
import { ignoredKeysByReason, isDeclared } from '../../node/config/reference/ignored-keys.ts';
import { rabbitmqKeys } from '../../node/config/reference/rabbitmq-keys.ts';

test('every key of RabbitMQ is a setting or has a reason for being ignored', () => {
  assert.deepEqual(
    rabbitmqKeys().filter((key) => !isDeclared(key) && reasonForIgnoring(key) === null),
    [],
  );
});

test('the table of ignored keys covers exactly the keys that no setting reads', () => {
  const listed = [...ignoredKeysByReason().values()].flatMap((keys) => [...keys]);
  for (const key of rabbitmqKeys()) {
    const isListed = listed.some((item) =>
      item.endsWith('**') ? `${key}.`.startsWith(item.slice(0, -2)) : item === key,
    );
    assert.equal(isListed, !isDeclared(key), key);
  }
});
