/** STOMP over WebSocket, and the requests for the example page. */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { get } from 'node:http';
import { after, test } from 'node:test';
import { frameBytes, RawStompClient } from '../../support/stomp/client.ts';
import { type StompNode, startStompNode } from '../../support/stomp/node.ts';
import { openWebSocket } from '../../support/stomp/websocket.ts';
import { basic } from '../http-publish/support/client.ts';

const node = await startStompNode({ after }, { config: { 'web_stomp.allow_origins.1': 'https://app.example' } });
const configured = await startStompNode(
  { after },
  { mqtt: true, config: { 'web_stomp.ws_frame': 'binary', 'web_stomp.use_http_auth': true, 'web_mqtt.ws_path': '/m' } },
);

/** Sends the bodies to the client itself in one WebSocket message. Returns the WebSocket messages of the deliveries. */
async function echo({ webSocketUrl }: StompNode, destination: string, bodies: readonly Buffer[]) {
  const { stream, messages } = await openWebSocket(webSocketUrl);
  const client = await RawStompClient.connect(stream);
  await client.request('SUBSCRIBE', { id: 1, destination });
  const skipped = messages.length;
  stream.write(
    Buffer.concat(bodies.map((body) => frameBytes('SEND', { destination, 'content-length': body.length }, body))),
  );
  for (const body of bodies) assert.ok(body.equals((await client.next('MESSAGE')).body));
  return messages.slice(skipped);
}

test('the sub-protocol is optional, the newest one is chosen, and a foreign origin must be allowed', async () => {
  for (const [offered, origin, expected] of [
    [['v10.stomp', 'v11.stomp', 'v12.stomp'], null, /^v12.stomp$/],
    [['v10.stomp', 'v11.stomp'], null, /^v11.stomp$/],
    [['other', 'v10.stomp'], null, /^v10.stomp$/],
    [['stomp'], null, /^stomp$/],
    [[], null, /^$/],
    [['mqtt'], null, /400/],
    [[], 'http://localhost:3000', /^$/],
    [[], 'https://app.example', /^$/],
    [[], 'https://other.example', /403/],
  ] as const) {
    const result = await openWebSocket(node.webSocketUrl, origin === null ? {} : { origin }, offered).then(
      async ({ webSocket, stream }) => {
        await RawStompClient.connect(stream);
        return webSocket.protocol;
      },
      String,
    );
    assert.match(result, expected, `${offered} from ${origin}`);
  }
});

test('a frame of a client can be divided among text and binary messages', async () => {
  const { webSocket, stream } = await openWebSocket(node.webSocketUrl);
  const client = await RawStompClient.connect(stream);
  await client.request('SUBSCRIBE', { id: 1, destination: '/topic/parts' });
  for (const part of ['SE', Buffer.from('ND\ndestination:/topic/parts\n'), '\nGrüße', Buffer.of(0)])
    webSocket.send(part);
  assert.deepEqual(await client.bodies(1), ['Grüße']);
});

test('each frame is one text message, or a binary one if its body is not UTF-8', async () => {
  const large = 'ü'.repeat(200_000);
  const bodies = ['a', [0xff, 0], '', large, [...Buffer.from(large), 0xc3], 'b'].map((body) => Buffer.from(body));
  const messages = await echo(node, '/topic/types', bodies);
  assert.deepEqual(
    messages.map(({ isBinary }) => isBinary),
    [false, true, false, false, true, false],
  );
  for (const [i, { data }] of messages.entries()) {
    assert.equal(data.toString('utf8', 0, 8), 'MESSAGE\n');
    assert.ok(data.subarray(data.indexOf('\n\n') + 2, data.lastIndexOf(0)).equals(bodies[i]!));
  }
});

test('with web_stomp.ws_frame = binary, text is also sent in binary messages', async () => {
  const messages = await echo(configured, '/topic/types', [Buffer.from('a'), Buffer.from('b')]);
  assert.deepEqual(
    messages.map(({ isBinary }) => isBinary),
    [true, true],
  );
});

test('an ERROR arrives before the WebSocket is closed normally', async () => {
  const { webSocket, stream } = await openWebSocket(node.webSocketUrl);
  const closing = once(webSocket, 'close');
  const client = await RawStompClient.open(stream);
  client.send('CONNECT', { login: 'guest', passcode: 'wrong' });
  assert.match(await client.error(), /^Bad CONNECT: Access refused for user .guest.$/);
  assert.equal((await closing)[0], 1000);
});

test('with web_stomp.use_http_auth, the credentials of the request replace those of CONNECT', async () => {
  for (const [{ webSocketUrl }, httpPassword, passcode, expected] of [
    [configured, 'guest', 'wrong', 'CONNECTED'],
    [configured, 'wrong', 'guest', 'ERROR'],
    [configured, null, 'guest', 'CONNECTED'],
    [configured, null, 'wrong', 'ERROR'],
    [node, 'guest', 'wrong', 'ERROR'],
    [node, 'wrong', 'guest', 'CONNECTED'],
  ] as const) {
    const headers = httpPassword === null ? {} : { authorization: basic('guest', httpPassword) };
    const client = await RawStompClient.open((await openWebSocket(webSocketUrl, { headers })).stream);
    client.send('CONNECT', { login: 'guest', passcode });
    await client.next(expected);
  }
});

test('both WebSocket ports serve the files of the example page, and no others', async () => {
  const { webMqtt, webStomp } = configured.node.ports;
  for (const [own, port] of Object.entries({ web_mqtt: webMqtt, web_stomp: webStomp })) {
    const request = (path: string, method = 'GET') =>
      fetch(`http://127.0.0.1:${port}${path}`, { method, redirect: 'manual' });
    for (const [path, method, status] of [
      ['/examples/?a', 'GET', 200],
      ['/examples/assets/index.js', 'HEAD', 200],
      ['/examples', 'GET', 301],
      ['/examples/', 'POST', 405],
      ['/examples/..%2Fmain.js', 'GET', 404],
      ['/examples2', 'GET', 426],
    ] as const) {
      assert.equal((await request(path, method)).status, status, `${method} ${path}`);
    }
    const ports = [
      { prefix: 'web_mqtt', port: webMqtt, path: '/m', isTls: false },
      { prefix: 'web_stomp', port: webStomp, path: '/ws', isTls: false },
    ];
    assert.deepEqual(await (await request('/examples/ports.json')).json(), { own, ports });
  }
});

test('the policy of the example page allows WebSockets to its own host, and a Host header cannot extend it', async () => {
  for (const [host, sources] of [
    ['mq.example:80', "'self' ws://mq.example:* wss://mq.example:*"],
    ['[::1]:80', "'self' ws: wss:"],
    ['a; script-src *', "'self' ws: wss:"],
  ] as const) {
    const [response] = await once(
      get(`http://127.0.0.1:${node.node.ports.webStomp}/examples/`, { headers: { host } }),
      'response',
    );
    const policy: string = response.resume().headers['content-security-policy'];
    assert.deepEqual(
      policy.split('; ').filter((rule) => !/^\S+ '(none|self)'$/.test(rule)),
      [`connect-src ${sources}`],
    );
  }
});
