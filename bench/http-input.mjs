// Measures what invalid requests to the management API cost: the time until the last response, and the growth of the
// node's memory. Each case has a new node.
import { connect } from 'node:net';
import { WarrenNode } from './support/broker-node.mjs';
import { describeMachine, markdownTable, number } from './support/figures.mjs';
import { withPeakMemory } from './support/memory.mjs';
import { readArguments } from './support/options.mjs';
import { findFreePort, waitUntilListening } from './support/serving.mjs';
import { Workshop } from './support/workshop.mjs';

const [word = ''] = readArguments(`node bench/http-input.mjs [WORD]
Measures what invalid HTTP requests cost. With WORD, runs only the cases that have it in their title.`);

const LOGIN = `authorization: Basic ${btoa('guest:guest')}\r\n`;
const BYTES = 9_900_000;

const head = (line, headers) => `${line} HTTP/1.1\r\nhost: x\r\n${headers}\r\n`;
const withBody = (line, body, login = LOGIN) => head(line, `${login}content-length: ${body.length}\r\n`) + body;
const queue = (body, login) => withBody('PUT /api/queues/%2F/q', body, login);
const definitions = (body) => withBody('POST /api/definitions', body);
const unfinished = () => `{"a":"${'x'.repeat(BYTES)}`;
const emptyObjects = () => `{"queues":[${'{},'.repeat(BYTES / 3)}{}]}`;

/** Title, number of concurrent clients, request. */
const cases = [
  ['100,000 headers', 1, () => head('GET /api/overview', 'a: b\r\n'.repeat(100_000))],
  ['body of 200 MB', 1, () => queue('x'.repeat(200_000_000))],
  ['10 MB of malformed JSON', 1, () => queue(unfinished())],
  ['10 MB of nesting', 1, () => queue('['.repeat(BYTES))],
  ['10 MB of empty objects', 1, () => queue(emptyObjects())],
  ['10 MB of empty objects as definitions', 1, () => definitions(emptyObjects())],
  [
    '500,000 chunks of one byte',
    1,
    () =>
      `${head('PUT /api/queues/%2F/q', `${LOGIN}transfer-encoding: chunked\r\n`)}${'1\r\nx\r\n'.repeat(500_000)}0\r\n\r\n`,
  ],
  ['100 bodies of 10 MB without a login', 100, () => queue(unfinished(), '')],
  ['100 bodies of 10 MB with a login', 100, () => queue(unfinished())],
];

const workshop = new Workshop();
try {
  const rows = [];
  for (const [title, clients, request] of cases.filter(([title]) => title.includes(word))) {
    rows.push([title, ...(await measure(clients, Buffer.from(request())))]);
  }
  console.log(`${describeMachine()}\n`);
  console.log(markdownTable(['request', 'status', 'ms', 'MiB'], rows));
} finally {
  workshop.close();
}

async function measure(clients, request) {
  const node = new WarrenNode(workshop);
  const port = await findFreePort();
  node.settings = [`management.tcp.port = ${port}`, 'management.tcp.ip = 127.0.0.1', 'prometheus.tcp.listener = none'];
  await node.start();
  await waitUntilListening(port);
  await send(port, head('GET /api/whoami', LOGIN)); // loads the server
  const before = node.memory();
  const sendAll = () => Promise.all(Array.from({ length: clients }, () => send(port, request)));
  const { result, peak } = await withPeakMemory(node.pid, sendAll);
  await node.discard();
  const ms = Math.max(...result.map((response) => response.ms));
  const mib = (peak.rssKib - before.rssKib) / 1024;
  const statuses = [...new Set(result.map(({ status }) => status))].sort().join(', ');
  return [statuses, number(ms), number(mib)];
}

/** Sends the whole request, even after an early response. */
async function send(port, request) {
  const startedAtMs = performance.now();
  const socket = connect(port, '127.0.0.1').on('error', () => {}); // expected: a reset, followed by the event 'close'
  const response = new Promise((resolve) => {
    const answer = (status) => resolve({ status, ms: performance.now() - startedAtMs });
    socket.once('data', (bytes) => answer(bytes.toString('latin1', 9, 12))).once('close', () => answer('closed'));
  });
  await new Promise((resolve) => socket.write(request, resolve));
  return response.finally(() => socket.destroy());
}
