// Offenders that use the management API.
import { once } from 'node:events';
import { connect } from 'node:net';
import { setTimeout as delay } from 'node:timers/promises';
import { openWithoutEnd } from './connecting.mjs';
import { counted, expected } from './words.mjs';

const settings = { 'management.tcp.port': '0', 'management.tcp.ip': '127.0.0.1' };
const queueCount = 2000;
const queuePath = '/api/queues/%2F/api';

const all = {
  lists: repeated(`20 clients list ${counted(queueCount)} queues without pages`, /^200/, { path: '/api/queues' }),
  histories: repeated('20 clients ask for 500 queues with 60 samples of each counter', /^200/, {
    path: '/api/queues?page=1&page_size=500&lengths_age=300&lengths_incr=5&msg_rates_age=300&msg_rates_incr=5',
  }),
  'slow-filter': repeated('20 clients filter the queues with a pattern that backtracks', /^(200|400)/, {
    path: `/api/queues?page=1&use_regex=true&name=${encodeURIComponent('^(a+)+\\1b')}`,
  }),
  exports: repeated('20 clients export the definitions', /^(200|503)/, { path: '/api/definitions' }),
  'wrong-password': repeated('20 clients log in with a wrong password', /^(401|429)/, {
    path: '/api/overview',
    password: 'wrong',
  }),
  'nested-json': repeated('20 clients send JSON with 100,000 levels', /^400/, {
    method: 'PUT',
    path: queuePath,
    body: () => `{"arguments":${'['.repeat(100_000)}${']'.repeat(100_000)}}`,
  }),
  'wide-json': repeated('20 clients send JSON of 3 MB with a million values', /^(400|503)/, {
    method: 'PUT',
    path: queuePath,
    body: () => `{"arguments":[${'{},'.repeat(1_000_000)}0]}`,
  }),
  'unread-lists': waiting('200 sockets ask for all queues 10 times and never read', 200, () =>
    head({ path: '/api/queues' }).repeat(10),
  ),
  'slow-headers': waiting('1,500 sockets send 15 KB of headers and wait', 1500, () =>
    head({ path: '/api/overview' }, `a: ${'x'.repeat(15_000)}`).slice(0, -4),
  ),
  'slow-bodies': waiting(
    '100 sockets send most of a body of 8 MB and wait',
    100,
    () => head({ method: 'PUT', path: queuePath }, 'content-length: 8000001') + ' '.repeat(8_000_000),
  ),
};

export const management = Object.fromEntries(
  Object.entries(all).map(([name, offender]) => [`api-${name}`, { ...offender, settings, needsOwnBroker: true }]),
);

/** Returns an offender that repeats one request. The row fails if the last status does not match `status`. */
function repeated(what, status, { body = () => undefined, ...request }) {
  const run = async (world) => {
    await declareQueues(world);
    const text = body();
    const { did, told } = await openWithoutEnd(world, async (tell) => tell(await send(world, request, text)));
    return { did, told: expected(told, status) };
  };
  return { what, run };
}

/** Returns an offender whose sockets send the same bytes, and read nothing. */
function waiting(what, count, makeText) {
  const run = async (world) => {
    await declareQueues(world);
    const bytes = Buffer.from(makeText());
    let closed = 0;
    await world.begin();
    for (let i = 0; i < count; i++) {
      const socket = connect(world.address.managementPort, world.address.host);
      socket.on('error', () => {}).on('close', () => closed++); // expected: a reset
      await once(socket, 'connect');
      socket.write(bytes);
    }
    await delay(Math.max(0, world.untilMs - performance.now()));
    return { did: `opened ${counted(count)}`, told: `${counted(closed)} closed` };
  };
  return { what, run };
}

/** This request also loads the code of the API, which is not measured. */
async function declareQueues(world) {
  const queue = { vhost: '/', durable: true, auto_delete: false, arguments: {} };
  const queues = Array.from({ length: queueCount }, (_, i) => ({ ...queue, name: `${'a'.repeat(40)}.${i}` }));
  expected(await send(world, { method: 'POST', path: '/api/definitions' }, JSON.stringify({ queues })), /^20/);
}

/** Returns the status, and the reason of an error. */
async function send({ address }, { method, path, password }, body) {
  const headers = { authorization: basic(password), 'content-type': 'application/json' };
  const response = await fetch(`http://${address.host}:${address.managementPort}${path}`, { method, headers, body });
  const text = await response.text();
  return response.ok ? String(response.status) : `${response.status} ${JSON.parse(text).reason}`;
}

function head({ method = 'GET', path }, ...headers) {
  return [`${method} ${path} HTTP/1.1`, 'host: a', `authorization: ${basic()}`, ...headers, '', ''].join('\r\n');
}

function basic(password = 'guest') {
  return `Basic ${btoa(`guest:${password}`)}`;
}
