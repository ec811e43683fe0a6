// Offenders (misbehaving clients) that use MQTT. They use version 5, in which the broker can say what is wrong.
import { randomInt } from 'node:crypto';
import { flood } from '../../support/client.mjs';
import { repeat } from '../../support/frames.mjs';
import { openWithoutEnd } from '../connecting.mjs';
import { counted, heldText } from '../words.mjs';
import { connectPacket, encode, MqttClient, subscribePacket } from './client.mjs';

const { dial, open } = MqttClient;
const longestLength = [0xff, 0xff, 0xff, 0x7f];
const longestTopic = `${'a/'.repeat(32_767)}a`;
const publish = (fields) => encode('publish', { topic: 'busy/topic', payload: Buffer.alloc(1024), ...fields });

const all = {
  truncated: {
    what: '1,000 sockets send most of a CONNECT of 60 KB and wait',
    async run(world) {
      const start = connectPacket({ password: 'x'.repeat(60_000) }).subarray(0, -1);
      const clients = [];
      await world.begin();
      const startedAtMs = performance.now();
      while (clients.length < 1000) clients.push(await dial(world.address));
      await Promise.all(clients.map((client) => client.ask(start)));
      return { did: `waited ${counted((performance.now() - startedAtMs) / 1000)} s`, told: clients[0].toldText() };
    },
  },
  'oversized-connect': refused('announces a CONNECT of 256 MiB', dial, () => Buffer.of(0x10, ...longestLength)),
  'oversized-publish': refused('announces a PUBLISH of 256 MiB', open, () => Buffer.of(0x30, ...longestLength)),
  'second-connect': refused('sends CONNECT again after the login', open, connectPacket),
  'server-packet': refused('sends a PINGRESP', open, () => encode('pingresp')),
  'flood-without-login': refused('sends 1 MB of messages without CONNECT', dial, () => repeat(publish(), 1000)),
  'flood-during-login': refused('sends a wrong password, followed by 1 MB of messages', dial, () =>
    Buffer.concat([connectPacket({ password: 'wrong' }), repeat(publish(), 1000)]),
  ),
  'long-topic': refused('publishes to a topic of 64 KiB', open, () => publish({ topic: longestTopic })),
  'long-filter': refused('subscribes to a filter of 64 KiB', open, () => subscribePacket([longestTopic], 0), 'suback'),
  mutated: { what: 'sends packets with a random byte changed', run: sendMutated },
  subscriptions: {
    what: 'subscribes to 10,000 filters, then drops the connection',
    async run(world) {
      const client = await open(world.address);
      await world.begin();
      const startedAtMs = performance.now();
      for (let batch = 0; batch < 10; batch++) {
        const filters = Array.from({ length: 1000 }, (_, index) => `many/${batch}/+/${index}/#`);
        await client.ask(subscribePacket(filters, 1), 'suback');
      }
      const did = `${client.count('suback')} x 1,000 answered in ${counted(performance.now() - startedAtMs)} ms`;
      return { did, told: client.toldText() };
    },
  },
  'never-acknowledges': {
    what: 'subscribes to # with QoS 1 on a busy broker and never acknowledges',
    run: (world) => subscribeToAll(world, { qos: 1, isReading: true }),
  },
  'never-reads': {
    what: 'subscribes to # with QoS 0 on a busy broker and never reads',
    run: (world) => subscribeToAll(world, { qos: 0, isReading: false }),
  },
  'never-releases': refused('publishes with QoS 2 and never sends PUBREL', open, () =>
    Buffer.concat(Array.from({ length: 65_535 }, (_, i) => publish({ qos: 2, messageId: i + 1, payload: '' }))),
  ),
  'never-reads-answers': {
    what: 'sends PINGREQ without end and never reads',
    async run(world) {
      const { link } = await open(world.address);
      const pings = repeat(encode('pingreq'), 10_000);
      await world.begin();
      link.pause();
      const taken = await flood(link, world.untilMs, () => pings);
      return { did: `${counted(taken * 10_000)} sent`, told: heldText(link, world) };
    },
  },
};

export const mqtt = Object.fromEntries(
  Object.entries(all).map(([name, offender]) => [`mqtt-${name}`, { ...offender, isMqtt: true }]),
);

/** Returns an offender that repeatedly connects, sends the same bytes and waits for the refusal. */
function refused(what, connect, makeBytes, answer = 'close') {
  const run = (world) => {
    const bytes = makeBytes(world.address);
    return openWithoutEnd(world, async (tell) => {
      const client = await connect(world.address);
      await client.ask(bytes, answer);
      tell(client.toldText());
      if (!client.link.isClosed) client.link.cut();
    });
  };
  return { what, run };
}

async function sendMutated(world) {
  const properties = { responseTopic: 'a/b', topicAlias: 1, userProperties: { name: 'value' } };
  const samples = [
    ...[0, 1, 2].map((qos) => publish({ qos, messageId: 1, payload: 'body', properties })),
    subscribePacket(['a/+/#', '$share/group/a'], 1),
    encode('unsubscribe', { messageId: 1, unsubscriptions: ['a/+/#'] }),
    encode('pubrel', { messageId: 1 }),
  ];
  const codes = new Set();
  const { did } = await openWithoutEnd(world, async () => {
    const client = await open(world.address);
    await flood(client.link, world.untilMs, () => {
      const bytes = Buffer.from(samples[randomInt(samples.length)]);
      bytes[randomInt(bytes.length)] = randomInt(256);
      return bytes;
    });
    for (const code of client.errors.keys()) codes.add(code);
  });
  return { did, told: [...codes].sort().join(', ') };
}

async function subscribeToAll(world, { qos, isReading }) {
  const [subscriber, publisher] = await Promise.all([open(world.address), open(world.address)]);
  await subscriber.ask(subscribePacket(['#'], qos), 'suback');
  const messages = Array.from({ length: 100 }, (_, index) => publish({ qos, messageId: index + 1 }));
  const batch = Buffer.concat(messages);
  await world.begin();
  if (!isReading) subscriber.link.pause();
  let sent = 0;
  while (performance.now() < world.untilMs && !publisher.link.isClosed) {
    // The identifiers of a batch can be used again when all of them are acknowledged.
    if (qos > 0 && publisher.count('puback') < sent) await publisher.ask('', 'puback');
    else if (await publisher.link.send(batch, world.untilMs)) sent += messages.length;
  }
  return {
    did: `${counted(sent)} x 1 KiB published for it, ${counted(subscriber.count('publish'))} received`,
    told: `${subscriber.toldText() || 'nothing'}; the publisher: ${publisher.toldText() || 'nothing'}`,
  };
}
