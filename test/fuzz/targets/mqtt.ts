/** Fuzzes the MQTT parser, and the conversion of AMQP properties for MQTT subscribers. */
import assert from 'node:assert/strict';
import { Refusal } from '../../../node/broker/base/refusal.ts';
import { MessageValidator } from '../../../node/broker/publishing/message-validator.ts';
import { plainQosOf, publicationOf } from '../../../node/plugins/mqtt/mapping/from-message.ts';
import { messageOf } from '../../../node/plugins/mqtt/mapping/to-message.ts';
import { TopicMapping } from '../../../node/plugins/mqtt/mapping/topic-mapping.ts';
import { Address } from '../../../proto/entry/address.ts';
import { NO_PARTS } from '../../../proto/entry/message.ts';
import { MqttError } from '../../../proto/mqtt/errors.ts';
import { decodeWillProperties } from '../../../proto/mqtt/properties.ts';
import { messageProperties, QOS_LEVELS, RecordingParser, randomSession, VERSIONS } from '../../proto/mqtt/samples.ts';
import { Random } from '../core/random.ts';
import { REFUSED, refusedOr, seedOf, type Target, words } from '../core/target.ts';
import { isFrameError } from './methods.ts';
import { AMQP_WORDS, PROPERTIES } from './samples.ts';

export const MQTT_WORDS = words('/', '+', '#', '.', '*', '$', '$share/', 'MQTT', '\0', '\x26\0\0\0\0', '\x23\0\x01');
const ADDRESS = new Address('amq.topic', 'a.b');

function parse(input: Buffer, chunkBytes: () => number): { found: object[]; error: string | null } {
  const { parser, found } = new RecordingParser(1000);
  try {
    for (let at = 0; at < input.length;) {
      const end = at + chunkBytes();
      parser.push(input.subarray(at, end));
      assert.ok(parser.bufferedBytes < parser.packetBytesMax);
      at = end;
    }
    return { found, error: null };
  } catch (error) {
    if (!(error instanceof MqttError)) throw error;
    return { found, error: error.message };
  }
}

export const mqttPackets: Target = {
  name: 'mqtt-packets',
  claim: 'a stream gives the same packets and the same error however it is split',
  casesInTests: 10_000,
  corpus: Array.from({ length: 30 }, (_, seed) =>
    Buffer.concat(randomSession(new Random(seed), VERSIONS[seed % 3]!, 4).packets),
  ),
  dictionary: MQTT_WORDS,
  bytesMax: 3000,
  generate: null,
  growth: { factor: 0.5, constant: 0 },
  check: (input) => {
    const random = new Random(seedOf(input));
    const whole = parse(input, () => input.length);
    assert.deepEqual(
      parse(input, () => 1 + random.below(40)),
      whole,
    );
    return whole.error === null ? whole.found.length : REFUSED;
  },
};

const mappedProperties = QOS_LEVELS.map((qos) => {
  const source = { qos, isRetain: true, properties: messageProperties(new Random(qos)).ours, payload: Buffer.alloc(0) };
  return messageOf(ADDRESS, source, 'a.b', 'client', 0).properties();
});

export const mqttMapping: Target = {
  name: 'mqtt-mapping',
  claim: 'every message that AMQP accepts gives valid MQTT properties and a topic that matches its routing key',
  casesInTests: 20_000,
  corpus: [...PROPERTIES, ...mappedProperties],
  dictionary: [...AMQP_WORDS, ...MQTT_WORDS],
  bytesMax: 1500,
  generate: null,
  growth: { factor: 5, constant: 0 },
  check: (input) => {
    const end = input.length;
    const admit = () => new MessageValidator('guest', []).admit(ADDRESS, input, 0, end, end, end, NO_PARTS, 0, false);
    const message = refusedOr(admit, isFrameError);
    if (message === null || message instanceof Refusal) return REFUSED;
    const { qos, exactTopic, properties } = publicationOf(message, new TopicMapping(true));
    assert.equal(decodeWillProperties(properties).willDelaySeconds, undefined);
    assert.ok([null, 'a.b', 'a/b'].includes(exactTopic));
    if (plainQosOf(message) !== -1) assert.deepEqual([qos, properties.length], [plainQosOf(message), 0]);
    return properties.length;
  },
};
