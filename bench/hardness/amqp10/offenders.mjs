// Offenders (misbehaving clients) that use AMQP 1.0. A row fails if the broker's answer is not the expected one.
import { setTimeout as delay } from 'node:timers/promises';
import { SASL_HEADER } from '../../../dist/proto/amqp10/frame-parser.js';
import { encodeValues } from '../../../dist/proto/amqp10/value-writer.js';
import { Descriptor, described, pairsOf, typed } from '../../../dist/proto/amqp10/values.js';
import {
  attach,
  begin,
  disposition,
  flow,
  frame,
  handshake,
  list,
  message,
  onChannel,
  saslFrame,
  transfer,
} from '../../../dist/test/proto/amqp10/client-frames.js';
import { flood } from '../../support/client.mjs';
import { repeat } from '../../support/frames.mjs';
import { openWithoutEnd } from '../connecting.mjs';
import { counted, expected, heldText, megabytes } from '../words.mjs';
import { Amqp10Client } from './client.mjs';

const { dial, open } = Amqp10Client;
const queue = 'hardness.amqp10';
const hex = (text) => Buffer.from(text, 'hex');
const many = (count, make) => Buffer.concat(Array.from({ length: count }, (_, index) => make(index)));
const sender = (handle = 0) => attach('sender', handle, queue);
const settled = (payload) => transfer(0, 0, payload, { isSettled: true });
const part = (bytes, handle = 0) => transfer(handle, handle, Buffer.alloc(bytes), { hasMore: true });
const hugeFrame = hex('4000000002000000');
const hugeArray = hex('f000000005ffffffff40');
const attachStart = hex('005312');
/** Message annotations up to the value of their only key, which has 60,000 bytes. */
const annotationsStart = hex('005372d10000ea6900000002a303782d61');
/** Ten bytes on the wire, and just below the limit on the number of values. */
const denseMap = typed('map', pairsOf('symbol', { 'x-dense': typed('array', Array(16_000).fill(null)) }));
/** Low limits, which an offender also reaches in a short run. */
const settings = { max_message_size: 16 * 2 ** 20, 'warren.unfinished_content_bytes': 32 * 2 ** 20 };
const noError = /^$/;

const all = {
  truncated: {
    what: '1,000 sockets send most of a login frame of 8 KB and wait',
    async run(world) {
      const start = Buffer.concat([SASL_HEADER, saslFrame(Buffer.alloc(8000)).subarray(0, -1)]);
      const clients = [];
      await world.begin();
      const startedAtMs = performance.now();
      while (clients.length < 1000) clients.push(await dial(world.address));
      await Promise.all(clients.map((client) => client.ask(start)));
      const did = `waited ${counted((performance.now() - startedAtMs) / 1000)} s`;
      return { did, told: expected(clients.at(-1).toldText(), /^sasl-outcome 1, closed/) };
    },
  },
  'huge-login-frame': refusedLogin('announces a frame of 1 GiB', () => hugeFrame),
  'huge-login-array': refusedLogin('sends an array of 2^32-1 nulls', () => saslFrame(hugeArray)),
  'flood-during-login': refusedLogin('sends a wrong password and 1 MB of frames', () =>
    Buffer.concat([handshake({ password: 'wrong' })[1], repeat(part(1000), 1000)]),
  ),
  'heartbeats-without-login': flooding('sends empty frames without end, and no login', () => repeat(frame(), 8192), {
    connect: dial,
    prepare: (client) => client.ask(SASL_HEADER, 'sasl-mechanisms'),
    told: /^$|^sasl-outcome 1/,
  }),
  'huge-frame': refused('announces a frame of 1 GiB', /^close amqp:connection:framing-error/, () => [hugeFrame]),
  'huge-array': refused('sends an array of 2^32-1 nulls', /^close amqp:decode-error: too many/, () => [
    frame(attachStart, hugeArray),
  ]),
  deep: refused('sends 100,000 nested descriptors', /^close amqp:decode-error: .*too deeply/, () => [
    frame(attachStart, Buffer.alloc(100_000)),
  ]),
  'deep-message': refused(
    'sends a message of 60,000 nested descriptors',
    /^detach amqp:decode-error: .*too deeply/,
    () => [sender(), settled(Buffer.concat([annotationsStart, Buffer.alloc(60_000), message(Buffer.alloc(0))]))],
  ),
  sessions: refused('begins 1,000 sessions', /^close amqp:connection:framing-error/, () => [
    many(1000, (index) => onChannel(index + 1, begin())),
  ]),
  links: refused('attaches 1,000 links', /^end amqp:connection:framing-error/, () => [many(1000, sender)]),
  'dense-frames': flooding(
    'sends small dispositions of 16,000 values each',
    () => repeat(disposition(0, 0, list('modified', true, false, denseMap)), 1000),
    { told: /^end amqp:decode-error/ },
  ),
  'dense-message': refused('sends a small message of 16,000 values', /^detach amqp:decode-error/, () => [
    sender(),
    settled(message(Buffer.alloc(0), described(Descriptor['message-annotations'], denseMap))),
  ]),
  'many-values': flooding(
    'sends messages of 100,000 values each',
    () => settled(encodeValues(described(Descriptor['amqp-value'], typed('list', Array(100_000).fill(null))))),
    { prepare: (client) => client.ask(attach('sender', 0, '/exchanges/amq.fanout'), 'flow') },
  ),
  'endless-message': flooding('sends a message without end', () => part(100_000), {
    told: /^detach amqp:link:message-size-exceeded/,
  }),
  'tiny-transfers': flooding('sends a message in transfers of one byte', () => repeat(part(1), 2000)),
  'unfinished-messages': flooding(
    'sends messages without end on 250 links',
    () => many(250, (handle) => part(20_000, handle)),
    { prepare: (client) => client.ask(many(250, sender), 'flow'), told: /^close amqp:resource-limit-exceeded/ },
  ),
  'aborted-messages': flooding('aborts each message after 1 MB', () =>
    Buffer.concat([repeat(part(100_000), 10), transfer(0, 0, Buffer.alloc(0), { isAborted: true })]),
  ),
  'huge-ranges': flooding(
    'holds 50,000 deliveries and settles ranges of 2^30 other ids',
    () => repeat(disposition(50_000, 50_000 + 2 ** 30), 1000),
    { prepare: (client) => holdDeliveries(client, 50_000) },
  ),
  'small-ranges': flooding('settles ranges of 900 unknown ids', () => repeat(disposition(0, 899), 1000)),
  drains: flooding('drains an empty queue without end', () => repeat(flow(0, 10, { isDrain: true }), 1000), {
    prepare: (client) => client.ask(attach('receiver', 0, queue), 'attach'),
  }),
  'never-reads': flooding('asks for echoes and never reads', () => repeat(flow(0, 0, { isEcho: true }), 1000), {
    isReading: false,
    told: /^held back/,
  }),
};

export const amqp10 = Object.fromEntries(
  Object.entries(all).map(([name, offender]) => [`amqp10-${name}`, { ...offender, settings, needsOwnBroker: true }]),
);

/** Returns an offender that repeatedly connects, sends the same frames and closes the connection. */
function refused(what, error, makeFrames, connect = open) {
  const run = async (world) => {
    const bytes = Buffer.concat([...makeFrames(), frame(list('close'))]);
    const { did, told } = await openWithoutEnd(world, async (tell) => {
      const client = await connect(world.address);
      await client.ask(bytes);
      tell(client.toldText());
    });
    return { did, told: expected(told, error) };
  };
  return { what, run };
}

function refusedLogin(what, makeBytes) {
  return refused(`${what} before the login`, /^sasl-outcome 1, closed/, () => [SASL_HEADER, makeBytes()], dial);
}

/** Returns an offender that sends the same bytes on one connection. By default, it has a sender with handle 0. */
function flooding(what, makeBytes, options = {}) {
  const {
    connect = open,
    prepare = (client) => client.ask(sender(), 'flow'),
    isReading = true,
    told = noError,
  } = options;
  const run = async (world) => {
    const bytes = makeBytes();
    const client = await connect(world.address);
    await prepare(client);
    await world.begin();
    if (!isReading) client.link.pause();
    const taken = await flood(client.link, world.untilMs, () => bytes);
    const text = isReading ? client.toldText() : heldText(client.link, world);
    return { did: `${megabytes(taken * bytes.length)} sent`, told: expected(text, told) };
  };
  return { what, run };
}

async function holdDeliveries(client, count) {
  const batchCount = 250;
  const batch = repeat(settled(message(Buffer.alloc(0))), batchCount);
  await client.ask(
    Buffer.concat([sender(), attach('receiver', 1, queue, { sndSettleMode: 0 }), flow(1, count)]),
    'flow',
  );
  for (let sent = 0; client.count('transfer') < count && client.toldText() === ''; await delay(1)) {
    if (client.count('transfer') < sent) continue; // stay within the sender's credit
    client.link.write(batch);
    sent += batchCount;
  }
}
