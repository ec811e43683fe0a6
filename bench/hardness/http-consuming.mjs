// Offenders (misbehaving clients) that consume over HTTP.
import { once } from 'node:events';
import { connect } from 'node:net';
import { setTimeout as delay } from 'node:timers/promises';
import { fill } from './consuming.mjs';
import { counted } from './words.mjs';

const path = '/api/consume/%2F/http';
const authorization = `Basic ${btoa('guest:guest')}`;
const events = 'text/event-stream';

const all = {
  'unread-streams': {
    what: '600 event streams with prefetch 1,000 on 100,000 messages of 1 KB; none is read',
    async run(world) {
      await prepare(world, 100_000, 1000);
      const statuses = new Statuses();
      for (let i = 0; i < 600; i++) statuses.add((await begin(world, 'prefetch=1000', events)).status);
      await delay(world.untilMs - performance.now());
      return { did: 'opened 600', told: statuses.text() };
    },
  },
  'aborted-streams': {
    what: '8 clients open an event stream with prefetch 1,000 and cut it off, in a loop',
    run: (world) =>
      inLoops(world, async () => {
        const { socket, status } = await begin(world, 'prefetch=1000', events);
        socket.destroy();
        return status;
      }),
  },
  'never-acks': {
    what: '8 clients poll single messages with a time-out of 0.5 s and acknowledge none',
    run: (world) => inLoops(world, () => send(world, '?ack_timeout=0.5')),
  },
  'guessed-tokens': {
    what: '8 clients acknowledge 1,000 invented tokens per request',
    run(world) {
      const tokens = Array.from({ length: 1000 }, (_, i) => `${i}.${'A'.repeat(22)}.${i}.1`);
      const body = JSON.stringify({ tokens });
      return inLoops(world, () => send(world, '/ack', { method: 'POST', body }));
    },
  },
};

const settings = { 'management.tcp.port': '0', 'management.tcp.ip': '127.0.0.1' };

export const httpConsuming = Object.fromEntries(
  Object.entries(all).map(([name, offender]) => [`http-${name}`, { ...offender, settings, needsOwnBroker: true }]),
);

class Statuses {
  counts = new Map();

  add(status) {
    this.counts.set(status, (this.counts.get(status) ?? 0) + 1);
  }

  text() {
    return [...this.counts].map(([status, count]) => `${counted(count)} x ${status}`).join(', ');
  }
}

/** Prepares the queue, and sends a first request. That request loads the code of the API and is not measured. */
async function prepare(world, count, bodyBytes) {
  await fill(world, 'http', count, bodyBytes);
  await send(world, '?ack_timeout=0.1');
  await world.begin();
}

/** @param request resolves with the status of its response */
async function inLoops(world, request) {
  await prepare(world, 10_000, 100);
  const statuses = new Statuses();
  let count = 0;
  const loop = async () => {
    for (; performance.now() < world.untilMs; count++) statuses.add(await request());
  };
  await Promise.all(Array.from({ length: 8 }, loop));
  return { did: `${counted(count)} requests`, told: statuses.text() };
}

async function send({ address }, rest, options = {}) {
  const url = `http://${address.host}:${address.managementPort}${path}${rest}`;
  const response = await fetch(url, { ...options, headers: { authorization } });
  await response.arrayBuffer();
  return response.status;
}

/** Sends a request and reads only the status of its response. */
async function begin({ address }, query, accept) {
  const socket = connect(address.managementPort, address.host).on('error', () => {});
  socket.write(
    `GET ${path}?${query} HTTP/1.1\r\nhost: x\r\nauthorization: ${authorization}\r\naccept: ${accept}\r\n\r\n`,
  );
  const [start] = await once(socket, 'data');
  socket.pause();
  return { socket, status: Number(start.toString('latin1', 9, 12)) };
}
