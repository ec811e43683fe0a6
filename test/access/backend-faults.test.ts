/** A fault of a backend or of its connection affects only one request. */
import assert from 'node:assert/strict';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { test } from 'node:test';
import { noRights } from '../../node/access/access.ts';
import { LoginLimit } from '../../node/access/login-limit.ts';
import { defaultTlsClientOptions } from '../../node/config/settings/tls-client.ts';
import { HttpClient } from '../../node/network/http-client.ts';

test('a login whose check throws is refused, and later logins do not wait for it', async () => {
  const clock = { nowMs: 0, monotonicMs: () => clock.nowMs, wallMs: () => 0 };
  const limit = new LoginLimit(clock, 'salt', () => Promise.resolve());
  const broken = () => Promise.reject(new Error('broken'));
  const results = await Promise.all(Array.from({ length: 15 }, (_, i) => limit.attempt('anna', `${i}`, '::1', broken)));
  assert.deepEqual(results[0], {
    type: 'refused',
    reason: 'the login could not be checked: broken',
    isUnanswered: true,
  });
  clock.nowMs += 5000;
  const accepted = { type: 'accepted', user: 'anna', tags: [], rights: noRights } as const;
  assert.equal(await limit.attempt('anna', 'right', '::1', async () => accepted), accepted);
});

test('a request that is repeated because its connection was closed keeps its headers', async (t) => {
  const received: unknown[] = [];
  const server = createServer(({ headers }, response) => {
    received.push({ authorization: headers.authorization, 'content-type': headers['content-type'] });
    if (received.length === 2) response.destroy();
    else response.end();
  });
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  t.after(() => server.close().closeAllConnections());
  const limits = { connectionTimeoutMs: 60_000, requestTimeoutMs: 60_000, bytesMax: 100 };
  const client = new HttpClient(defaultTlsClientOptions, limits);
  const url = new URL(`http://127.0.0.1:${(server.address() as AddressInfo).port}`);
  const headers = { authorization: 'Bearer key', 'content-type': 'application/json' };
  await client.send({ method: 'POST', url, headers, body: '{}' });
  await client.send({ method: 'POST', url, headers, body: '{}' });
  assert.deepEqual(received, [headers, headers, headers]);
});
