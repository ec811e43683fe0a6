/**
 * Random valid packets of a client. Each is encoded by mqtt-packet, and comes with the value that our parser must
 * find in it. `RecordingParser` collects those values.
 */
import { generate, type Packet } from 'mqtt-packet';
import { PacketParser } from '../../../proto/mqtt/packet-parser.ts';
import { PACKET_BYTES_MAX, PacketType, type ProtocolVersion } from '../../../proto/mqtt/packets.ts';
import { readTopic } from '../../../proto/mqtt/topics.ts';
import type { Random } from '../../fuzz/core/random.ts';

export const VERSIONS = [3, 4, 5] as const;
export const QOS_LEVELS = [0, 1, 2] as const;
const TOPICS = ['a', 'a/b', '/', 'é/😀', '$SYS/x', '\ufeffa.b/ *', 'long/'.repeat(30)];
const FILTERS = [...TOPICS, '#', '+', 'a/+', '+/+/#', '$share/group/a/#'];

type Sample = readonly [packet: Packet, parsed: object];

export class RecordingParser {
  readonly found: object[] = [];
  readonly parser: PacketParser;
  afterPacket = (): void => {};

  constructor(packetBytesMax = PACKET_BYTES_MAX, isStrict = true) {
    const record = (packet: object) => {
      this.found.push(packet);
      this.afterPacket();
    };
    this.parser = new PacketParser(
      {
        onPacket: record,
        onAck: (type, packetId, reasonCode) => record({ type, packetId, reasonCode }),
        onPublish: ({ bytes, topicStart, topicEnd, payloadStart, payloadEnd, ...fields }) => {
          const topic = topicStart === topicEnd ? '' : readTopic(bytes, topicStart, topicEnd, isStrict);
          record({ ...fields, topic, payload: bytes.subarray(payloadStart, payloadEnd) });
        },
      },
      packetBytesMax,
      isStrict,
    );
  }
}

/** Returns CONNECT, `count` other packets and DISCONNECT. */
export function randomSession(
  random: Random,
  version: ProtocolVersion,
  count: number,
  username = 'user',
): { packets: Buffer[]; parsed: object[] } {
  const kinds = [publish, publish, publish, ack, subscribe, subscribe, unsubscribe, ping];
  const samples = [
    connect(random, version, username),
    ...Array.from({ length: count }, () => random.pick(kinds)(random, version === 5)),
    disconnect(random, version === 5),
  ];
  return {
    packets: samples.map(([packet]) => generate(packet, { protocolVersion: version })),
    parsed: samples.map(([, parsed]) => parsed),
  };
}

/** Returns properties of a message in the form of mqtt-packet, and in ours. */
export function messageProperties(random: Random) {
  const same = {
    contentType: random.pick(TOPICS),
    responseTopic: random.pick(TOPICS),
    correlationData: random.bytes(9),
  };
  const seconds = random.next();
  const userProperties = [
    ['z', '1'],
    ['z', '2'],
    ['a', 'é'],
  ] as const;
  return {
    theirs: {
      payloadFormatIndicator: false,
      messageExpiryInterval: seconds,
      ...same,
      userProperties: { z: ['1', '2'], a: 'é' },
    },
    ours: { ...same, payloadFormat: 0, messageExpirySeconds: seconds, userProperties },
  };
}

function optionalProperties(random: Random, isV5: boolean) {
  return isV5 && random.oneIn(2) ? messageProperties(random) : { theirs: {}, ours: {} };
}

function packetIdOf(random: Random): number {
  return random.pick([1, 2, 3, 256, 65_535]);
}

function connect(random: Random, version: ProtocolVersion, username: string): Sample {
  const same = { clientId: `client-${random.below(8)}`, username, password: Buffer.from('guest') };
  const [clean, hasWill, retain] = [random.oneIn(2), random.oneIn(2), random.oneIn(2)];
  const will = { topic: random.pick(TOPICS), payload: random.bytes(5), qos: random.pick(QOS_LEVELS) };
  const { theirs, ours } = optionalProperties(random, version === 5);
  const limits = {
    receiveMaximum: packetIdOf(random),
    topicAliasMaximum: random.below(3),
    maximumPacketSize: random.pick([200, 70_000]),
  };
  const seconds = random.pick([0, 600, 0xffff_ffff]);
  return [
    {
      cmd: 'connect',
      protocolId: version === 3 ? 'MQIsdp' : 'MQTT',
      protocolVersion: version,
      ...same,
      clean,
      keepalive: 300,
      properties: { ...limits, sessionExpiryInterval: seconds },
      ...(hasWill ? { will: { ...will, retain, properties: theirs } } : {}),
    },
    {
      type: 'connect',
      version,
      isBridge: false,
      ...same,
      isCleanStart: clean,
      keepAliveSeconds: 300,
      properties: version === 5 ? { ...limits, sessionExpirySeconds: seconds } : {},
      will: hasWill ? { ...will, isRetain: retain, properties: ours } : null,
    },
  ];
}

function publish(random: Random, isV5: boolean): Sample {
  const qos = random.pick(QOS_LEVELS);
  const same = { qos, topic: random.pick(TOPICS), payload: random.bytes(random.pick([0, 1, 20, 130])) };
  const [retain, dup] = [random.oneIn(3), qos > 0 && random.oneIn(3)];
  const packetId = qos === 0 ? 0 : packetIdOf(random);
  const topicAlias = isV5 ? random.below(3) : 0;
  const alias = topicAlias === 0 ? {} : { topicAlias };
  const { theirs, ours } = optionalProperties(random, isV5);
  const properties = 'contentType' in ours ? { ...ours, ...alias } : {};
  return [
    { cmd: 'publish', ...same, retain, dup, messageId: packetId, properties: { ...alias, ...theirs } },
    { ...same, isRetain: retain, isDup: dup, packetId, topicAlias, properties },
  ];
}

function ack(random: Random, isV5: boolean): Sample {
  const cmd = random.pick(['puback', 'pubrec', 'pubrel', 'pubcomp'] as const);
  const packetId = packetIdOf(random);
  const reasonCode = isV5 ? random.pick([0, cmd === 'puback' || cmd === 'pubrec' ? 0x80 : 0x92]) : 0;
  const reason = random.oneIn(2) ? { properties: { reasonString: 'why' } } : {};
  return [
    { cmd, messageId: packetId, reasonCode, ...reason },
    { type: PacketType[cmd], packetId, reasonCode },
  ];
}

function subscribe(random: Random, isV5: boolean): Sample {
  const packetId = packetIdOf(random);
  const subscriptionId = isV5 ? random.pick([0, 127, 128, 268_435_455]) : 0;
  const theirs = Array.from({ length: 1 + random.below(3) }, () => {
    const topic = random.pick(FILTERS);
    const nl = isV5 && !topic.startsWith('$share') && random.oneIn(2);
    return { topic, qos: random.pick(QOS_LEVELS), nl, rap: isV5 && random.oneIn(2), rh: isV5 ? random.below(3) : 0 };
  });
  const ours = theirs.map(({ topic, qos, nl, rap, rh }) => ({
    filter: topic,
    qos,
    isNoLocal: nl,
    isRetainAsPublished: rap,
    retainHandling: rh,
  }));
  const properties = subscriptionId === 0 ? {} : { subscriptionIdentifier: subscriptionId };
  return [
    { cmd: 'subscribe', messageId: packetId, subscriptions: theirs, properties },
    { type: 'subscribe', packetId, subscriptionId, subscriptions: ours },
  ];
}

function unsubscribe(random: Random): Sample {
  const packetId = packetIdOf(random);
  const filters = [random.pick(FILTERS), random.pick(FILTERS)];
  return [
    { cmd: 'unsubscribe', messageId: packetId, unsubscriptions: filters },
    { type: 'unsubscribe', packetId, filters },
  ];
}

function ping(): Sample {
  return [{ cmd: 'pingreq' }, { type: 'pingreq' }];
}

function disconnect(random: Random, isV5: boolean): Sample {
  const reasonCode = isV5 ? random.pick([0, 4, 0x80]) : 0;
  const properties = isV5 && random.oneIn(2) ? { reasonString: 'bye' } : {};
  return [
    { cmd: 'disconnect', reasonCode, properties },
    { type: 'disconnect', reasonCode, properties },
  ];
}
