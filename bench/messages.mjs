// Measures peeks and transfers in a long queue on disk: their time, and the peak memory of the node.
// The messages are persistent and have 1 KiB.
import { setTimeout as sleep } from 'node:timers/promises';
import { connect } from 'amqplib';
import { WarrenNode } from './support/broker-node.mjs';
import { describeMachine, markdownTable, number } from './support/figures.mjs';
import { withPeakMemory } from './support/memory.mjs';
import { readArguments } from './support/options.mjs';
import { findFreePort, waitUntilListening } from './support/serving.mjs';
import { Workshop } from './support/workshop.mjs';

const MESSAGES = '/api/queues/%2F/from/messages';
const [count = 300_000] = readArguments(`node bench/messages.mjs [COUNT]
Measures peeks and transfers in a queue of COUNT messages, by default 300000.`).map(Number);
const port = await findFreePort();
const target = { queue: 'to' };

const cases = [
  ['first page', async () => (await ask(`${MESSAGES}?count=100`)).items.length],
  ['search all bodies', () => transfer('delete', { filter: { body: 'absent' }, dry_run: true })],
  ['move every tenth', () => transfer('move', { target, filter: { headers: { digit: 1 } } })],
  ['delete every tenth', () => transfer('delete', { filter: { headers: { digit: 5 } } })],
  ['move the rest', () => transfer('move', { target })],
];

const workshop = new Workshop();
try {
  const node = new WarrenNode(workshop);
  node.settings = [`management.tcp.port = ${port}`, 'management.tcp.ip = 127.0.0.1', 'prometheus.tcp.listener = none'];
  await node.start();
  await waitUntilListening(port);
  await fill(node);
  await ask(MESSAGES); // loads the code
  const rows = [];
  for (const [title, run] of cases) {
    const { result, peak } = await withPeakMemory(node.pid, async () => {
      const startMs = performance.now();
      return [number(await run()), number(performance.now() - startMs)];
    });
    rows.push([title, ...result, number(peak.rssKib / 1024)]);
  }
  await node.discard();
  console.log(`${describeMachine()}; ${number(count)} messages.\n`);
  console.log(markdownTable(['operation', 'selected', 'ms', 'peak RSS, MiB'], rows));
} finally {
  workshop.close();
}

async function fill(node) {
  const connection = await connect(`amqp://127.0.0.1:${node.port}`);
  const channel = await connection.createConfirmChannel();
  for (const name of ['from', 'to']) await channel.assertQueue(name);
  const body = Buffer.alloc(1024, 'some text ');
  for (let i = 1; i <= count; i++) {
    channel.sendToQueue('from', body, { persistent: true, headers: { digit: i % 10 } });
    if (i % 2000 === 0 || i === count) await channel.waitForConfirms();
  }
  await connection.close();
}

async function transfer(action, request) {
  let status = await ask(`${MESSAGES}/${action}`, { method: 'POST', body: JSON.stringify(request) });
  while (status.state === 'running' || status.state === 'blocked') {
    await sleep(50);
    status = await ask(`/api/transfers/%2F/${status.id}`);
  }
  if (status.state !== 'finished') throw new Error(`${action}: ${status.reason}`);
  return status.matched;
}

async function ask(path, options = {}) {
  const headers = { authorization: `Basic ${btoa('guest:guest')}` };
  return (await fetch(`http://127.0.0.1:${port}${path}`, { ...options, headers })).json();
}
