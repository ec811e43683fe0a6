/** The origin check of WebSocket requests, which runs before the login. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { refusalOf, type WebSocketEndpoint } from '../../node/network/websocket/endpoint.ts';

const ENDPOINT = { prefix: 'web_mqtt', path: '/ws', subProtocols: ['mqtt'], origins: [] };

// Found by the fuzzer. The repetitions let V8 optimise the caller, which then takes another path through the URL parser.
test('an origin with bytes above 127 that is not a URL is refused, however often it is sent', () => {
  const request = { url: '/ws', headers: { origin: Buffer.from('http://\u01d8').toString('latin1'), host: 'a' } };
  for (let count = 0; count < 50_000; count++) {
    assert.equal(refusalOf(request, ENDPOINT as unknown as WebSocketEndpoint)?.status, 403);
  }
});
