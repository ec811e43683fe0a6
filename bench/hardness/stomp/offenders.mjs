// Offenders (misbehaving clients) that use STOMP. A row fails if the broker's answer is not the expected one.
import { frame } from '../../stomp/client.mjs';
import { flood } from '../../support/client.mjs';
import { repeat } from '../../support/frames.mjs';
import { openWithoutEnd } from '../connecting.mjs';
import { counted, expected, heldText, megabytes } from '../words.mjs';
import { connectFrame, StompClient } from './client.mjs';

const { dial, open } = StompClient;
const destination = '/topic/busy';
const kibibyte = 'x'.repeat(1024);
const send = (headers = {}, body = kibibyte) => frame('SEND', { destination, ...headers }, body);
const many = (count, make) => Buffer.concat(Array.from({ length: count }, (_, index) => make(index)));
const begin = (transaction) => frame('BEGIN', { transaction });
const sendStart = `SEND\ndestination:${destination}\n`;

const all = {
  truncated: {
    what: '1,000 sockets send 60 KB of a CONNECT and wait',
    async run(world) {
      const start = connectFrame({ password: 'x'.repeat(60_000) }).subarray(0, -2);
      const clients = [];
      await world.begin();
      const startedAtMs = performance.now();
      while (clients.length < 1000) clients.push(await dial(world.address));
      await Promise.all(clients.map((client) => client.ask(start)));
      const did = `waited ${counted((performance.now() - startedAtMs) / 1000)} s`;
      return { did, told: expected(clients.at(-1).toldText(), /no login within/) };
    },
  },
  'endless-head': refused('sends a header without end', open, /headers of a frame are too long/, () =>
    Buffer.from(`${sendStart}name:${kibibyte.repeat(1000)}`),
  ),
  'endless-body': refused('sends a body of 5 MB without NUL', open, /Frame too big/, () =>
    Buffer.from(`${sendStart}\n${kibibyte.repeat(5000)}`),
  ),
  'huge-length': refused('announces a body of 100 TB', open, /Frame too big/, () => send({ 'content-length': 1e14 })),
  'wrong-length': refused('sends more than its content-length', open, /expected NUL/, () =>
    send({ 'content-length': 9 }),
  ),
  'many-headers': refused('sends 10,000 headers', open, /too many headers/, () =>
    Buffer.from(`${sendStart}${'a:b\n'.repeat(10_000)}\n\0`),
  ),
  'flood-without-login': refused('sends 1 MB of messages without CONNECT', dial, /CONNECT first/, () =>
    repeat(send(), 1000),
  ),
  'flood-during-login': refused('sends a wrong password, followed by 1 MB of messages', dial, /Access refused/, () =>
    Buffer.concat([connectFrame({ password: 'wrong' }), repeat(send(), 1000)]),
  ),
  'heart-beats': flooding('sends heart-beats without end', Buffer.alloc(65_536, '\n'), { told: /^$/ }),
  'invalid-frames': flooding('sends unknown commands without end', repeat(frame('NOTHING'), 1000), {
    told: /^Bad command.*DISCONNECT$/,
  }),
  'never-reads-errors': flooding('sends unknown commands and never reads', repeat(frame('NOTHING'), 1000), {
    isReading: false,
  }),
  'never-reads-receipts': flooding('asks for receipts and never reads', repeat(send({ receipt: kibibyte }, ''), 100), {
    isReading: false,
  }),
  'never-reads': {
    what: 'subscribes to a busy topic with ack:auto and never reads',
    run: (world) => subscribeToBusyTopic(world, { ack: 'auto', isReading: false }),
  },
  'never-acknowledges': {
    what: 'subscribes to a busy topic with ack:client and never acknowledges',
    run: (world) => subscribeToBusyTopic(world, { ack: 'client', isReading: true }),
  },
  subscriptions: subscribing('subscribes to 10,000 topics', (id) => ({ destination: `/topic/many.${id}.#` })),
  'padded-subscriptions': subscribing('subscribes 10,000 times with a header of 60 KB', () => ({
    destination: '/queue/one',
    padding: 'x'.repeat(60_000),
  })),
  'many-transactions': refused('begins 10,000 transactions', open, /too many open transactions/, () =>
    many(10_000, begin),
  ),
  'long-transaction': inTransaction('sends empty messages in one transaction without end', '', 1000),
  'huge-transaction': inTransaction('sends messages of 1 MiB in one transaction without end', kibibyte.repeat(1024), 1),
  bytewise: {
    what: 'sends frames of 60 KB one byte at a time',
    async run(world) {
      const client = await open(world.address);
      const bytes = send({ padding: 'x'.repeat(30_000), receipt: 'r' }, 'x'.repeat(30_000));
      let at = 0;
      await world.begin();
      const taken = await flood(client.link, world.untilMs, () => Buffer.of(bytes[at++ % bytes.length]));
      return {
        did: `${counted(taken)} bytes, ${client.count('RECEIPT')} receipts`,
        told: expected(client.toldText(), /^$/),
      };
    },
  },
};

export const stomp = Object.fromEntries(
  Object.entries(all).map(([name, offender]) => [
    `stomp-${name}`,
    { ...offender, settings: { 'stomp.listeners.tcp.default': '127.0.0.1:0' }, needsOwnBroker: true },
  ]),
);

/** Returns an offender that repeatedly connects, sends the same bytes and waits for the end of the connection. */
function refused(what, connect, error, makeBytes) {
  const run = async (world) => {
    const bytes = makeBytes();
    const { did, told } = await openWithoutEnd(world, async (tell) => {
      const client = await connect(world.address);
      await client.ask(bytes);
      tell(client.toldText());
    });
    return { did, told: expected(told, error) };
  };
  return { what, run };
}

/**
 * Returns an offender that sends the same bytes on one connection. If the offender does not read, the broker must apply
 * back-pressure.
 */
function flooding(what, bytes, { isReading = true, told = /^held back/ }) {
  const run = async (world) => {
    const client = await open(world.address);
    await world.begin();
    if (!isReading) client.link.pause();
    const taken = await flood(client.link, world.untilMs, () => bytes);
    const text = isReading ? client.toldText() : heldText(client.link, world);
    return { did: `${megabytes(taken * bytes.length)} sent`, told: expected(text, told) };
  };
  return { what, run };
}

function subscribing(what, headersOf) {
  const run = async (world) => {
    const client = await open(world.address);
    await world.begin();
    const startedAtMs = performance.now();
    for (let first = 0; first < 10_000; first += 100) {
      const subscribe = (index) => {
        const id = `subscription-${first + index}`;
        return frame('SUBSCRIBE', { id, ...headersOf(id), ...(index === 99 ? { receipt: 'r' } : {}) });
      };
      await client.ask(many(100, subscribe), 'RECEIPT');
    }
    const did = `${client.count('RECEIPT')} x 100 answered in ${counted(performance.now() - startedAtMs)} ms`;
    return { did, told: expected(client.toldText(), /^$/) };
  };
  return { what: `${what}, then drops the connection`, run };
}

function inTransaction(what, body, batchCount) {
  const run = async (world) => {
    const client = await open(world.address);
    const batch = repeat(send({ transaction: 't' }, body), batchCount);
    await world.begin();
    client.link.write(begin('t'));
    const taken = await flood(client.link, world.untilMs + 30_000, () => batch);
    return { did: `${counted(taken * batchCount)} sent`, told: expected(client.toldText(), /open transactions hold/) };
  };
  return { what, run };
}

async function subscribeToBusyTopic(world, { ack, isReading }) {
  const [subscriber, publisher] = await Promise.all([open(world.address), open(world.address)]);
  await subscriber.ask(frame('SUBSCRIBE', { id: 's', destination, ack, receipt: 'r' }), 'RECEIPT');
  const batch = repeat(send(), 100);
  await world.begin();
  if (!isReading) subscriber.link.pause();
  const taken = await flood(publisher.link, world.untilMs, () => batch);
  return {
    did: `${counted(taken * 100)} x 1 KiB published for it, ${counted(subscriber.count('MESSAGE'))} received`,
    told: `${subscriber.toldText() || 'nothing'}; the publisher: ${publisher.toldText() || 'nothing'}`,
  };
}
