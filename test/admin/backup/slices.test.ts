/** The header of a backup has all definitions, so it is written and parsed in small pieces. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { parsePayload } from '../../../node/admin/backup/json-payload.ts';
import { BadBackup } from '../../../proto/backup/frames.ts';
import { numbers } from './support.ts';

const rows = numbers(20_000).map((name) => ({ name, text: 'ü"],[{\\', list: [[], [name, {}]] }));

test('a large payload is parsed in pieces, with the result of JSON.parse', async (context) => {
  const value = { id: 1, definitions: { none: [], rows, one: [0] }, text: '[', rows };
  const parse = context.mock.method(JSON, 'parse');
  assert.deepEqual(await parsePayload(Buffer.from(JSON.stringify(value))), value);
  assert.ok(parse.mock.calls.every(({ arguments: [text] }) => text.length < 70_000));
});

test('a payload that is not JSON, or has too many lists, is refused', async () => {
  const lists = JSON.stringify(Object.fromEntries(numbers(1001).map((name) => [name, []])));
  for (const text of ['{"a":[1}', '{"a":[1}}', '{"a":[{]]}', '{"a":[1,]}', '{"a":[1]]}', '{"a":["]}', lists]) {
    await assert.rejects(parsePayload(Buffer.from(text)), BadBackup, text);
  }
});
