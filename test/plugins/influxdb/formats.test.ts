/** Lines and settings. The fuzz target `influx-lines` checks the escaping with random input. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { lineOf } from '../../../node/plugins/influxdb/line.ts';
import { targetOf } from '../../../node/plugins/influxdb/settings.ts';
import { parseClassicConfig } from '../../support/config.ts';

function line(routingKey: string, text: string, timestamp: number | null = null): string {
  const body = Buffer.from(text, 'latin1');
  return lineOf(
    { routingKey, body, bodyBytes: body.length, serial: 7_001_000_042, storedAtMs: 5, properties: { timestamp } },
    new Set(['tag']),
  );
}

test('a JSON object becomes one line', () => {
  assert.equal(line('m', '{"a":1,"b":true,"c":null,"tag":"","time":2}'), 'm a=1,b=true,time_=2 5000042');
  assert.equal(line('m', '{"a":{"b":[1]},"tag":7}', 9), String.raw`m,tag=7 a="{\"b\":[1]}" 9001000042`);
  assert.equal(line('m ,=', String.raw`{" ,=":"\n\\"}`), String.raw`m\ \,= \ \,\=="\\n\\" 5000042`);
});

test('a message that cannot be a point is refused with the reason', () => {
  for (const [key, body, reason] of [
    ['m', '{', /not valid JSON/],
    ['m', '{"a":"\xff"}', /not UTF-8/],
    ['m', '[1]', /JSON object/],
    ['m', '{"tag":1}', /neither null nor a tag/],
    ['m', '{"a":1e999}', /range/],
    ['m', '{"a\\n":1}', /a key/],
    ['m', '{"a":1,"tag":"\\\\"}', /value of a tag/],
    ['m', '{"time":1,"time_":2}', /reserved/],
    ['m', ' '.repeat(2 ** 20 + 1), /more than 1048576 bytes/],
    ['', '{"a":1}', /routing key is empty/],
    ['#m', '{"a":1}', /begin with #/],
  ] as const)
    assert.throws(() => line(key, body), reason);
  assert.throws(() => line('m', '{"a":1}', 1.7e12), /expected seconds/);
});

test("an operator's secrets are used only for the database that the operator chose", () => {
  const configured = {
    ...{ host: 'h', port: 1, scheme: 'https', version: 1, dbname: 'd', org: null, user: 'u', password: 'p' },
    ...{ token: 't', mime_match: true, cacertfile: null, timeout: 1, max_bytes: 1 },
  };
  for (const [fields, policy, expected] of [
    [{ 'x-mime-match': false, 'x-tags': 'a' }, { 'influxdb-dbname': 'b' }, ['p', 't', false]],
    [{ 'x-host': 'a' }, {}, ['', null, true]],
    [{ 'x-port': 2 }, { 'influxdb-token': 'policy' }, ['', null, true]],
    [{ 'x-dbname': 'a', 'x-password': 'own' }, {}, ['own', null, true]],
    [{ 'x-host': 'a' }, { 'influxdb-host': 'b', 'influxdb-token': 'policy' }, ['', 'policy', false]],
    [{}, { 'influxdb-host': 'b' }, ['', null, false]],
    [{}, { 'influxdb-port': 2 }, ['', null, false]],
    [{}, { 'influxdb-scheme': 'http' }, ['', null, false]],
    [{ 'x-version': 4 }, {}, 'x-version: expected a number from 1 to 3'],
    [{ 'x-scheme': 'ftp' }, {}, 'scheme: expected http or https'],
    [{ 'x-token': 'a\r\n' }, {}, 'x-token: expected a string without control characters'],
  ] as const) {
    const target = targetOf({ vhost: '/', name: 'e', arguments: fields, policy }, configured);
    assert.deepEqual(
      typeof target === 'string' ? target : [target.password, target.token, target.isFromClient],
      expected,
    );
  }
});

test('the classic keys of the original are read', () => {
  const text = '[{influxdb_storage_exchange, [{scheme, "https"}, {port, 1}, {mime_match, false}]}].';
  const { entries, warnings } = parseClassicConfig(text, 'advanced.config');
  assert.deepEqual([entries.map((entry) => entry.text), warnings], [['https', '1', 'false'], []]);
});
