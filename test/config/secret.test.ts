/** How secrets look in everything that prints values, and what remains of a URI with credentials. */

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { format, inspect } from 'node:util';
import { hideCredentials, Secret } from '../../node/config/secret.ts';
import { Layer } from '../../node/config/setting.ts';
import { redact } from '../../node/logging/log.ts';
import { resolveConfig } from '../support/config.ts';

test('a secret prints as *** wherever a value can be printed', () => {
  const secret = new Secret('hunter2');
  const nested = { settings: [secret] };
  const printed = [
    `${secret}`,
    format('%s %o %j', secret, nested, nested),
    inspect(nested, { showHidden: true, depth: 9 }),
    JSON.stringify(nested),
    JSON.stringify(redact(nested)),
    JSON.stringify(Object.entries(secret)),
  ];
  assert.equal(printed[0], '***');
  assert.equal(printed[3], '{"settings":["***"]}');
  assert.equal(printed[4], '{"settings":["***"]}');
  for (const text of printed) assert.ok(!text.includes('hunter2'), text);
  assert.equal(secret.expose(), 'hunter2');
});

test('the whole configuration can be printed without its secrets', () => {
  const entries = [
    { key: 'default_pass', text: 'hunter2' },
    { key: 'warren.cookie', text: 'hunter3' },
  ].map((entry) => ({ ...entry, layer: Layer.set, origin: '--set' }));
  const { values, all } = resolveConfig(entries);
  assert.equal(values.defaultPass.expose(), 'hunter2');
  assert.doesNotMatch(inspect([values, all], { depth: 9 }) + JSON.stringify([values, ...all]), /hunter/);
});

test('credentials in URIs are hidden, everything else of a text stays', () => {
  const cases = [
    ['amqp://alice:secret@host:5672/%2F?heartbeat=5', 'amqp://***@host:5672/%2F?heartbeat=5'],
    [
      'connect to amqps://a:b@h1 or http://c:d@h2/path failed',
      'connect to amqps://***@h1 or http://***@h2/path failed',
    ],
    ['amqp://alice:p@ss@host', 'amqp://***@host'],
    ['http://host/path@2', 'http://host/path@2'],
    ['1://a@b c://d@e', '1://a@b c://***@e'],
    [`${'a'.repeat(40)}://b@c`, `${'a'.repeat(40)}://***@c`],
    ['alice@example.com', 'alice@example.com'],
  ] as const;
  for (const [text, hidden] of cases) assert.equal(hideCredentials(text), hidden);
});
