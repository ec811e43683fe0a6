/** The packets of the server, compared with the bytes of mqtt-packet and of the specification. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { generate } from 'mqtt-packet';
import {
  ACK_BYTES_MAX,
  connackPacket,
  disconnectPacket,
  publishFlags,
  publishHeadBytes,
  subackPacket,
  subscriptionIdProperties,
  unsubackPacket,
  writeAck,
  writePublishHead,
} from '../../../proto/mqtt/packet-writer.ts';
import { type AckType, PacketType } from '../../../proto/mqtt/packets.ts';
import { encodeMqttProperties } from '../../../proto/mqtt/properties.ts';
import { Random } from '../../fuzz/core/random.ts';
import { messageProperties, QOS_LEVELS, VERSIONS } from './samples.ts';

test('PUBLISH has the bytes that mqtt-packet writes, at every boundary of the remaining length', () => {
  const random = new Random(1);
  const topic = Buffer.from('é/b');
  const ids = [1, 128, 268_435_455];
  for (const length of [127, 128, 16_383, 16_384, 2_097_151, 2_097_152]) {
    for (const [protocolVersion, qos] of VERSIONS.flatMap((version) =>
      QOS_LEVELS.map((qos) => [version, qos] as const),
    )) {
      const { ours, theirs } = messageProperties(random);
      const encoded =
        protocolVersion === 5 ? Buffer.concat([encodeMqttProperties(ours), subscriptionIdProperties(ids)]) : null;
      const payload = Buffer.alloc(Math.max(0, length + 2 - publishHeadBytes(qos, topic, encoded, 0)));
      const [retain, dup] = [random.oneIn(2), qos > 0 && random.oneIn(2)];
      const head = Buffer.alloc(publishHeadBytes(qos, topic, encoded, payload.length));
      const end = writePublishHead(head, 0, publishFlags(qos, retain, dup), topic, 258, encoded, payload.length);
      const properties = { ...theirs, subscriptionIdentifier: ids };
      const expected = generate(
        { cmd: 'publish', topic: 'é/b', payload, qos, retain, dup, messageId: 258, properties },
        { protocolVersion },
      );
      assert.deepEqual([head, end + payload.length], [expected.subarray(0, end), expected.length]);
    }
  }
});

function ack(type: AckType, reasonCode: number): Buffer {
  const bytes = Buffer.alloc(1 + ACK_BYTES_MAX);
  return bytes.subarray(1, writeAck(bytes, 1, type, 258, reasonCode));
}

const packets: readonly (readonly [string, Buffer, string])[] = [
  ['a successful PUBACK has no reason code', ack(PacketType.puback, 0), '4002 0102'],
  ['PUBREL has its flag and a reason code', ack(PacketType.pubrel, 0x92), '6203 0102 92'],
  ['CONNACK of 3.1 has no session flag', connackPacket(3, 0, true), '2002 00 00'],
  ['CONNACK of 3.1.1 has no properties', connackPacket(4, 0, true, { receiveMaximum: 9 }), '2002 01 00'],
  ['CONNACK of 5 has properties', connackPacket(5, 0, true, { receiveMaximum: 9 }), '2006 01 00 03 210009'],
  ['a refusal has no session, and a return code in 3.1.1', connackPacket(4, 0x86, true), '2002 00 04'],
  ['a reason that 3.1.1 lacks is "server unavailable"', connackPacket(4, 0x80, false), '2002 00 03'],
  ['SUBACK of 3.1.1 has only one error code', subackPacket(4, 258, [2, 0x87]), '9004 0102 0280'],
  ['SUBACK of 5 has reason codes', subackPacket(5, 258, [2, 0x87]), '9005 0102 00 0287'],
  ['UNSUBACK of 3.1.1 has no codes', unsubackPacket(4, 258, [0x11]), 'b002 0102'],
  ['UNSUBACK of 5 has reason codes', unsubackPacket(5, 258, [0x11]), 'b004 0102 00 11'],
  [
    'a reason string has no control characters',
    disconnectPacket(0x82, { reasonString: 'a\0' }, 9),
    'e007 82 05 1f00026120',
  ],
  [
    "a reason string above the client's limit is left out",
    disconnectPacket(0x82, { reasonString: 'ab' }, 8),
    'e002 82 00',
  ],
];
for (const [claim, packet, hex] of packets) {
  test(claim, () => assert.equal(packet.toString('hex'), hex.replaceAll(' ', '')));
}

test('a very long reason string is cut', () => {
  assert.equal(disconnectPacket(0x82, { reasonString: 'x'.repeat(70_000) }).length, 1033);
});
