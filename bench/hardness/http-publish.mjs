// Offenders (misbehaving clients) that use HTTP publishing.
import { randomInt } from 'node:crypto';
import { connect } from 'node:net';
import { setTimeout as delay } from 'node:timers/promises';
import { openWithoutEnd } from './connecting.mjs';
import { counted } from './words.mjs';

const MIB = 1024 * 1024;
const settings = { 'warren.http_publish.ip': '127.0.0.1', 'warren.http_publish.port': '0' };
const formType = 'content-type: application/x-www-form-urlencoded';

function head(headers, password = 'guest') {
  const authorization = `authorization: Basic ${btoa(`guest:${password}`)}`;
  return ['POST /%2f/amq.direct/nowhere HTTP/1.1', 'host: a', authorization, ...headers, '', ''].join('\r\n');
}

function whole(body, ...headers) {
  return head([`content-length: ${body.length}`, ...headers]) + body;
}

/** Sends bytes on a new connection. `answer` resolves with the first status and its reason, or when the socket closes. */
function send({ address }, bytes) {
  const socket = connect({ host: address.host, port: address.httpPublishPort });
  const answer = new Promise((resolve) => {
    socket.once('data', (chunk) => {
      const text = String(chunk);
      resolve(`${text.slice(9, 12)} ${/"reason":"(.*?)"/.exec(text)?.[1] ?? ''}`.trim());
    });
    socket.on('error', () => {}).once('close', () => resolve('closed')); // expected: a reset
  });
  socket.write(bytes);
  return { socket, answer };
}

/** Repeats one request on new connections, and drops each connection after its response or after `patienceMs`. */
function repeated(what, bytesOf, patienceMs = 5000) {
  const run = (world) =>
    openWithoutEnd(world, async (tell) => {
      const { socket, answer } = send(world, bytesOf());
      tell(await Promise.race([answer, delay(patienceMs, 'nothing', { ref: false })]));
      socket.destroy();
    });
  return { what, run };
}

/** Creates the bytes at their first use, so that listing the offenders is quick. */
function same(create) {
  let bytes = null;
  return () => (bytes ??= Buffer.from(create()));
}

/** Opens many connections that send the beginning of a request and wait. */
function waiting(what, count, bytesOf) {
  const run = async (world) => {
    await world.begin();
    const clients = Array.from({ length: count }, () => send(world, bytesOf()));
    const answers = [];
    for (const { answer } of clients) void answer.then((text) => answers.push(text));
    await delay(world.seconds * 1000);
    return { did: `${counted(answers.length)} were answered or closed`, told: answers[0] };
  };
  return { what, run };
}

function mutated() {
  const bytes = Buffer.from(whole('body=a%20b&priority=1&headers={"a":[1]}', formType, 'idempotency-key: k'));
  bytes[randomInt(bytes.length)] = randomInt(256);
  return bytes;
}

const chunked = head(['transfer-encoding: chunked']);
const all = {
  'slow-headers': waiting(
    '1,000 sockets send 15 KB of headers and wait',
    1000,
    same(() => head([`a: ${'x'.repeat(15_000)}`]).slice(0, -4)),
  ),
  'slow-bodies': {
    ...waiting(
      '100 sockets send most of a body of 8 MiB and wait',
      100,
      same(() => whole('x'.repeat(8 * MIB)).slice(0, -1)),
    ),
    settings: { 'warren.unfinished_content_bytes': '128MiB' },
  },
  aborted: repeated(
    'sends half of a body of 100 KB and disconnects',
    same(() => whole('x'.repeat(100_000)).slice(0, -50_000)),
    5,
  ),
  'huge-length': repeated(
    'announces a body of 100 GB',
    same(() => head(['content-length: 100000000000'])),
  ),
  'tiny-chunks': repeated(
    'sends a body in 20,000 chunks of one byte',
    same(() => `${chunked}${'1\r\nx\r\n'.repeat(20_000)}0\r\n\r\n`),
  ),
  'many-headers': repeated(
    'sends 2,000 headers',
    same(() => head(Array(2000).fill('a: b'))),
  ),
  'many-fields': repeated(
    'sends a form with 250,000 fields',
    same(() => whole('a=1&'.repeat(250_000), formType)),
  ),
  'nested-json': repeated(
    'sends JSON with 100,000 levels',
    same(() => whole(`{"headers":${'['.repeat(100_000)}${']'.repeat(100_000)}}`, 'content-type: application/json')),
  ),
  'wrong-password': repeated(
    'sends 1 MiB with a wrong password',
    same(() => head([`content-length: ${MIB}`], 'wrong') + 'x'.repeat(MIB)),
  ),
  pipelined: repeated(
    'sends 10,000 requests without waiting',
    same(() => whole('x').repeat(10_000)),
  ),
  mutated: repeated('sends requests with a random byte changed', mutated, 50),
};

export const httpPublish = Object.fromEntries(
  Object.entries(all).map(([name, offender]) => [
    `http-${name}`,
    { ...offender, settings: { ...settings, ...offender.settings }, needsOwnBroker: true },
  ]),
);
