/**
 * Topics and properties between MQTT and AMQP. The routing keys and the AMQP properties were compared with
 * RabbitMQ 3.13.7; `reply_to` and the headers `x-mqtt-*` are additions.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { generate } from 'mqtt-packet';
import { MessageValidator } from '../../../node/broker/publishing/message-validator.ts';
import { expiryProperty, plainQosOf, publicationOf } from '../../../node/plugins/mqtt/mapping/from-message.ts';
import { messageOf, messageOfPublish } from '../../../node/plugins/mqtt/mapping/to-message.ts';
import { TopicMapping } from '../../../node/plugins/mqtt/mapping/topic-mapping.ts';
import type { FieldTable } from '../../../proto/amqp091/field-table.ts';
import { decodeProperties, encodeProperties, NO_PROPERTIES } from '../../../proto/amqp091/properties.ts';
import { Address } from '../../../proto/entry/address.ts';
import { Message, NO_PARTS, TAIL_PART_BYTES } from '../../../proto/entry/message.ts';
import { PacketParser } from '../../../proto/mqtt/packet-parser.ts';
import { PACKET_BYTES_MAX, type PublishView } from '../../../proto/mqtt/packets.ts';
import { decodeWillProperties, type MqttProperties } from '../../../proto/mqtt/properties.ts';
import { Random } from '../../fuzz/core/random.ts';

const ADDRESS = new Address('amq.topic', 'a.b');
const mapping = new TopicMapping(true);
const text = (v: string) => ({ t: 'S', v }) as const;

function fromMqtt(properties: MqttProperties): Message {
  return messageOf(ADDRESS, { qos: 1, isRetain: false, properties, payload: Buffer.from('body') }, null, null, 0);
}

function fromAmqp(bytes: Buffer): Message {
  const end = bytes.length;
  const message = new MessageValidator('guest', []).admit(ADDRESS, bytes, 0, end, end, end, NO_PARTS, 0, false);
  assert.ok(message instanceof Message);
  return message;
}

function delivered(message: Message): MqttProperties {
  const { properties, expiresAtMs } = publicationOf(message, mapping);
  const expiry = expiresAtMs === null ? [] : [expiryProperty(message, expiresAtMs)];
  return decodeWillProperties(Buffer.concat([...expiry, properties]));
}

const keys = {
  'a/b': 'a.b',
  '/a//': '.a..',
  'a.b/c': 'a.b.c',
  'a/*': 'a.*',
  '$x/y': '$x.y',
  'spBv1.0/g/N': 'spBv1___0.g.N',
  'spAv12.34/a.b': 'spAv12___34.a.b',
  'spBv1.0': 'spBv1.0',
  'spCv1.0/a': 'spCv1.0.a',
  'x/spBv1.0/a': 'x.spBv1.0.a',
};
for (const [topic, key] of Object.entries(keys)) {
  test(`the topic ${topic} has the key ${key}, and is delivered unchanged`, () => {
    assert.equal(mapping.routingKeyOf(topic), key);
    const source = { qos: 2, isRetain: true, properties: {}, payload: Buffer.alloc(0) } as const;
    const message = messageOf(new Address('x', key), source, mapping.exactTopicOf(topic), 'me', 0);
    const { exactTopic, qos, isRetain, origin } = publicationOf(message, mapping);
    assert.deepEqual([exactTopic ?? mapping.topicOf(key), qos, isRetain, origin], [topic, 2, true, 'me']);
  });
}

test('a key has at most 255 bytes, and Sparkplug is optional', () => {
  const filters = ['+/a/#', 'x'.repeat(255), 'x'.repeat(256), 'é'.repeat(128), 'spBv1.0/'.padEnd(254, 'x')];
  assert.deepEqual(
    filters.map((filter) => mapping.routingKeyOf(filter)),
    ['*.a.#', filters[1], null, null, null],
  );
  assert.equal(new TopicMapping(false).routingKeyOf('spBv1.0/a'), 'spBv1.0.a');
});

test('every routing key gives a valid topic', () => {
  assert.deepEqual(
    ['', 'a/b.c', '*.#.+.\0', 'spBv1___0.a'].map((key) => mapping.topicOf(key)),
    ['/', 'a/b/c', '*/_/_/_', 'spBv1.0/a'],
  );
});

test('plain messages keep QoS and payload, stay in their chunk if they can, and do not overwrite each other', () => {
  const random = new Random(1);
  const sent = [0, 5, 2 * TAIL_PART_BYTES + 1].flatMap((size) =>
    ([0, 1, 2] as const).map((qos) => ({ qos, payload: random.bytes(size) })),
  );
  const chunk = Buffer.concat(
    sent.map((fields) => generate({ cmd: 'publish', topic: 't', dup: false, retain: false, messageId: 1, ...fields })),
  );
  const messages: Message[] = [];
  const onPublish = (view: PublishView) => messages.push(messageOfPublish(ADDRESS, view, null, null, 0));
  const parser = new PacketParser({ onPublish, onAck() {}, onPacket() {} }, PACKET_BYTES_MAX);
  parser.push(generate({ cmd: 'connect', clientId: 'c' }));
  parser.push(chunk);
  assert.deepEqual(
    messages.map((message) => ({ qos: plainQosOf(fromAmqp(message.properties())), payload: message.body() })),
    sent,
  );
  assert.deepEqual(
    messages.slice(3, 6).map(({ bytes }) => bytes === chunk),
    [true, true, false],
  );
  assert.deepEqual(
    messages[6]?.bodyTail.map(({ length }) => length),
    [TAIL_PART_BYTES, TAIL_PART_BYTES, 1],
  );
});

test('AMQP consumers see the properties of MQTT 5', () => {
  const bytes = fromMqtt({
    contentType: 'text/plain',
    correlationData: Buffer.from('id'),
    responseTopic: 'r/t',
    messageExpirySeconds: 60,
    userProperties: [['z', '1']],
  }).properties();
  assert.deepEqual(decodeProperties(bytes, 0, bytes.length), {
    ...NO_PROPERTIES,
    contentType: 'text/plain',
    correlationId: 'id',
    replyTo: 'r.t',
    expiration: '60000',
    timestamp: 0,
    deliveryMode: 2,
    headers: [
      ['z', text('1')],
      ['x-reply-to-topic', text('r.t')],
      ['x-mqtt-expires-at', { t: 'l', v: 60_000 }],
    ],
  });
});

test('properties pass from MQTT to MQTT unchanged, in a form that AMQP accepts', () => {
  const long = 'x'.repeat(256);
  const names = ['z', 'b', '', long, 'CC', 'BCC', 'x-death', 'x-mqtt-retain', 'x-correlation-id', '__proto__'];
  const binaries = [Buffer.alloc(0), Buffer.from('\ufeffé'), Buffer.from('é\0'), Buffer.alloc(65_535, 0xff)];
  const cases: readonly MqttProperties[] = [
    ...[0, 1].map((payloadFormat) => ({ payloadFormat })),
    ...[0, 1, 0xffff_ffff].map((messageExpirySeconds) => ({ messageExpirySeconds })),
    ...['', 'é', long].map((contentType) => ({ contentType })),
    ...['/', 'a.b/*', 'spBv1.0/a', 'spBv1___0/a', 'amq/rabbitmq/reply-to', long].map((responseTopic) => ({
      responseTopic,
    })),
    ...binaries.map((correlationData) => ({ correlationData })),
    ...names.map((name) => ({
      userProperties: [
        ['z', '1'],
        ['a', ''],
        [name, 'é'],
      ] as const,
    })),
  ];
  for (const properties of cases) assert.deepEqual(delivered(fromAmqp(fromMqtt(properties).properties())), properties);
});

test('properties that would not fit into an AMQP frame are refused', () => {
  const value = 'x'.repeat(65_535);
  assert.throws(
    () =>
      fromMqtt({
        userProperties: [
          ['a', value],
          ['b', value],
        ],
      }),
    { reasonCode: 0x95, message: /the limit is 131052/ },
  );
});

test('the expiry interval counts down', () => {
  const message = fromMqtt({ messageExpirySeconds: 10 });
  assert.deepEqual(
    [15_000, 9999, 6000, -10_000].map(
      (leftMs) => decodeWillProperties(expiryProperty(message, leftMs)).messageExpirySeconds,
    ),
    [10, 10, 6, 0],
  );
  assert.equal(publicationOf(message, mapping).expiresAtMs, 10_000);
});

test('MQTT subscribers see AMQP properties, and simple headers as user properties', () => {
  const headers: FieldTable = [
    ['s', text('x')],
    ['n', { t: 'I', v: 5 }],
    ['b', { t: 't', v: true }],
    ['v', { t: 'V' }],
    ['d', { t: 'D', scale: 2, v: 150 }],
  ];
  const bytes = encodeProperties({ contentType: 't', replyTo: 'q.r', correlationId: '?', headers });
  bytes[bytes.lastIndexOf('?')] = 0xff;
  const { userProperties, ...others } = delivered(fromAmqp(bytes));
  assert.deepEqual(others, { contentType: 't', responseTopic: 'q/r', correlationData: Buffer.from([0xff]) });
  assert.equal(userProperties?.join(' '), 's,x n,5 b,true v, d,1.5');
});

test('values that MQTT cannot carry, and a topic that contradicts the routing key, are left out', () => {
  const long = text('x'.repeat(65_536));
  const headers: FieldTable = [
    ['array', { t: 'A', v: [] }],
    ['binary', { t: 'S', v: '\xff', isBinary: true }],
    ['\0', text('a')],
    ['null', text('\0')],
    ['long', long],
    ['x-correlation-id', long],
    ['x-reply-to-topic', long],
    ['x-mqtt-properties', text('\x23\0\x01')],
    ['x-mqtt-topic', text('other')],
  ];
  const { exactTopic, properties } = publicationOf(fromAmqp(encodeProperties({ contentType: '\0', headers })), mapping);
  assert.deepEqual([exactTopic, properties.length], [null, 0]);
});
