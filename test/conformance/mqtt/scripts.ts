/**
 * Behaviour that MQTT 3.1 and 3.1.1 require of every broker, as scripts for raw clients. The numbers are sections of
 * the specification of 3.1.1. To show that a message does not arrive, a script sends a later one and receives it first.
 */
import assert from 'node:assert/strict';
import type { IConnectPacket, IPublishPacket, QoS } from 'mqtt-packet';
import type { RawMqttClient } from '../../plugins/mqtt/support/client.ts';

export interface Stage {
  /** Unique to this run of a script. Used as topic, topic prefix and client id. */
  readonly name: string;
  readonly version: 3 | 4;
  /** Returns a client that has not sent CONNECT. */
  open(): Promise<RawMqttClient>;
  connect(fields?: Partial<IConnectPacket>): Promise<RawMqttClient>;
}

type Script = (stage: Stage) => Promise<void>;

const LEVELS: readonly QoS[] = [0, 1, 2];
const TOPICS = ['a', 'a/', 'a/b', 'a/b/c', 'a//c', 'A/b', 'b/b', 'ü/温 度'];
const MATCHES = {
  'a/b': ['a/b'],
  'a/#': ['a', 'a/', 'a/b', 'a/b/c', 'a//c'],
  'a/+/c': ['a/b/c', 'a//c'],
  '+/b': ['a/b', 'A/b', 'b/b'],
  'ü/+': ['ü/温 度'],
};
const VIOLATIONS = {
  '2.2.1: packet type 0': '0000',
  '3.8.3: SUBSCRIBE with QoS 3': '8206000100016103',
  '2.2.3: a length of five bytes': '30ffffffff01',
  '3.3.1: QoS 3': '36050001610001',
  '3.3.2: a wildcard in a topic name': '3003000123',
  '4.7.3: an empty topic name': '30020000',
};

const publishing: Record<string, Script> = {
  async '3.8.4: a delivery has the lower QoS of message and subscription'({ name, connect }) {
    const publisher = await connect();
    for (const granted of LEVELS) {
      const subscriber = await connect();
      assert.equal(await subscriber.subscribe(`${name}/${granted}`, granted), granted);
      for (const qos of LEVELS) {
        await publisher.publish(`${name}/${granted}`, 'm', { qos });
        assert.equal((await subscriber.receive()).qos, Math.min(qos, granted));
      }
    }
  },
  async '3.3.3: payloads of any size arrive unchanged'(stage) {
    const { publisher, subscriber } = await pair(stage, 1);
    for (const length of [0, 1, 128, 16_384, 2_097_152]) {
      const payload = Buffer.alloc(length, '00ff80', 'hex');
      await publisher.publish(stage.name, payload, { qos: 1 });
      assert.deepEqual((await subscriber.receive()).payload, payload);
    }
  },
  async '4.6: messages of one topic stay in order'(stage) {
    const { publisher, subscriber } = await pair(stage, 1);
    const bodies = Array.from({ length: 30 }, (_, index) => `m${index}`);
    for (const body of bodies) await publisher.publish(stage.name, body, { qos: 1 });
    for (const body of bodies) assert.equal(await nextBody(subscriber), body);
  },
  async '4.3.3: a QoS 2 message that is repeated before PUBREL is delivered once'(stage) {
    const { publisher, subscriber } = await pair(stage, 1);
    for (const payload of ['first', 'second']) {
      for (const dup of [false, true]) {
        publisher.send({ cmd: 'publish', topic: stage.name, payload, qos: 2, messageId: 7, dup, retain: false });
        await publisher.next('pubrec');
      }
      publisher.send({ cmd: 'pubrel', messageId: 7 });
      await publisher.next('pubcomp');
      assert.equal(await nextBody(subscriber), payload);
    }
  },
  async '4.7.2: a leading wildcard does not match a topic that begins with $'({ name, connect }) {
    const client = await connect();
    await client.subscribe(`+/${name}`, 0);
    for (const level of ['$hidden', 'plain']) await client.publish(`${level}/${name}`, level);
    assert.equal(await nextBody(client), 'plain');
  },
  async '3.10.4: UNSUBSCRIBE ends one subscription'(stage) {
    const { publisher, subscriber } = await pair(stage, 0);
    await subscriber.subscribe(`${stage.name}/kept`, 0);
    await subscriber.unsubscribe(stage.name);
    await publisher.publish(stage.name, 'ended');
    await publisher.publish(`${stage.name}/kept`, 'kept');
    assert.equal(await nextBody(subscriber), 'kept');
  },
  async '3.3.1.3: a new subscription gets the last retained message, until an empty one deletes it'(stage) {
    const { name, connect } = stage;
    const { publisher, subscriber } = await pair(stage, 1);
    for (const body of ['old', 'new', '']) {
      await publisher.publish(name, body, { qos: 1, retain: true });
      assert.deepEqual(summaryOf(await subscriber.receive()), { body, retain: false });
      const late = await connect();
      await late.subscribe(`${name}/#`, 1);
      if (body === '') await publisher.publish(name, 'live', { qos: 1 });
      assert.deepEqual(summaryOf(await late.receive()), { body: body || 'live', retain: body !== '' });
    }
  },
};

const sessions: Record<string, Script> = {
  async '3.1.2.4: a persistent session keeps subscriptions and messages, and a clean one discards them'(stage) {
    const { name, connect, version } = stage;
    const { publisher, subscriber } = await pair(stage, 1, { clientId: name, clean: false });
    await subscriber.disconnect();
    await publisher.publish(name, 'while away', { qos: 1 });
    const resumed = await connect({ clientId: name, clean: false });
    if (version === 4) assert.equal(resumed.connack.sessionPresent, true);
    assert.equal(await nextBody(resumed), 'while away');
    await resumed.disconnect();
    await (await connect({ clientId: name, clean: true })).disconnect();
    assert.equal((await connect({ clientId: name, clean: false })).connack.sessionPresent, false);
  },
  async '4.4: an unacknowledged message is sent again after a reconnect'(stage) {
    const session = { clientId: stage.name, clean: false };
    const { publisher, subscriber } = await pair(stage, 1, session);
    await publisher.publish(stage.name, 'again', { qos: 1 });
    await subscriber.next('publish');
    await subscriber.disconnect();
    assert.equal(await nextBody(await stage.connect(session)), 'again');
  },
  async '4.4: after PUBREC, a reconnect continues with PUBREL'(stage) {
    const session = { clientId: stage.name, clean: false };
    const { publisher, subscriber } = await pair(stage, 2, session);
    await publisher.publish(stage.name, 'once', { qos: 2 });
    const { messageId = 0 } = await subscriber.next('publish');
    subscriber.send({ cmd: 'pubrec', messageId });
    await subscriber.next('pubrel');
    await subscriber.disconnect();
    assert.equal((await (await stage.connect(session)).next('pubrel')).messageId, messageId);
  },
  async '3.1.4: a connection replaces the one with the same client id'({ name, connect }) {
    const first = await connect({ clientId: name });
    const second = await connect({ clientId: name });
    await first.closed();
    await second.ping();
  },
  async '3.1.2.5: a will is published when the connection breaks, but not after DISCONNECT'(stage) {
    const { subscriber } = await pair(stage, 1);
    await (await stage.connect(willOf(stage, 'left'))).disconnect();
    (await stage.connect(willOf(stage, 'broken'))).destroy();
    assert.equal(await nextBody(subscriber), 'broken');
  },
  async '3.1.2.10: a silent client is disconnected, and its will is published'(stage) {
    const { subscriber } = await pair(stage, 1);
    await (await stage.connect({ ...willOf(stage, 'silent'), keepalive: 1 })).closed();
    assert.equal(await nextBody(subscriber), 'silent');
  },
  async '3.1: the first packet must be CONNECT'({ open }) {
    const client = await open();
    client.send({ cmd: 'pingreq' });
    await client.closed();
  },
};

export const SCRIPTS: readonly (readonly [string, Script])[] = [
  ...Object.entries({ ...publishing, ...sessions }),
  ...Object.entries(MATCHES).map(
    ([filter, topics]) => [`4.7: ${filter} matches ${topics.join(', ')}`, matches(filter, topics)] as const,
  ),
  ...Object.entries(VIOLATIONS).map(([title, hex]) => [`${title} ends the connection`, violates(hex)] as const),
];

function matches(filter: string, expected: readonly string[]): Script {
  return async ({ name, connect }) => {
    const client = await connect();
    for (const each of [filter, 'end']) await client.subscribe(`${name}/${each}`, 0);
    for (const topic of [...TOPICS, 'end']) await client.publish(`${name}/${topic}`, '');
    for (const topic of [...expected, 'end']) assert.equal((await client.receive()).topic, `${name}/${topic}`);
  };
}

function violates(hex: string): Script {
  return async ({ connect }) => {
    const client = await connect();
    client.send(Buffer.from(hex, 'hex'));
    await client.closed();
  };
}

/** Returns a publisher, and a subscriber of the script's topic. */
async function pair({ name, connect }: Stage, qos: QoS, subscriberFields: Partial<IConnectPacket> = {}) {
  const subscriber = await connect(subscriberFields);
  await subscriber.subscribe(name, qos);
  return { publisher: await connect(), subscriber };
}

function willOf({ name }: Stage, body: string): Partial<IConnectPacket> {
  return { will: { topic: name, payload: Buffer.from(body), qos: 1, retain: false } };
}

function summaryOf({ payload, retain }: IPublishPacket) {
  return { body: String(payload), retain };
}

async function nextBody(client: RawMqttClient): Promise<string> {
  return String((await client.receive()).payload);
}
