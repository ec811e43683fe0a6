/** Each rule of the packet format, with its reason code and text. In the tables, LL is the remaining length. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { generate } from 'mqtt-packet';
import { FILTERS_MAX } from '../../../proto/mqtt/control-packets.ts';
import { USER_PROPERTIES_MAX } from '../../../proto/mqtt/properties.ts';
import { RecordingParser } from './samples.ts';

const V3 = '10 LL 00064d5149736470 03';
const V4 = '10 LL 00044d515454 04';
const V5 = '10 LL 00044d515454 05';
/** What precedes the packet under test, by protocol level. */
const BEFORE = { 0: '', 3: `${V3} 02 0000 000163`, 4: `${V4} 02 0000 000163`, 5: `${V5} 02 0000 00 000163` };
type Level = keyof typeof BEFORE;

function bytesOf(text: string): Buffer {
  const bytes = Buffer.from(text.replace('LL', '00').replaceAll(' ', ''), 'hex');
  if (text.includes('LL')) bytes[1] = bytes.length - 2;
  return bytes;
}

function parserAt(level: Level): RecordingParser {
  const recording = new RecordingParser();
  recording.parser.push(bytesOf(BEFORE[level]));
  recording.found.length = 0;
  return recording;
}

const invalid: readonly (readonly [Level, string, number, RegExp])[] = [
  [0, '30', 0x82, /expected CONNECT, but the first byte is 0x30/],
  [0, '16', 0x81, /flags of CONNECT are 6, expected 0/],
  [0, '10 ffffffff', 0x81, /remaining length has more than 4 bytes/],
  [0, '10 LL 000161 04', 0x82, /protocol name is "a"/],
  [0, '10 LL 00044d515454 06', 0x84, /is 6, expected 4 or 5/],
  [0, '10 LL 00064d5149736470 04', 0x84, /is 4, expected 3/],
  [0, `${V4} 03 0000 0000`, 0x81, /reserved connect flag/],
  [0, `${V4} 0a 0000 0000`, 0x81, /without a will/],
  [0, `${V4} 22 0000 0000`, 0x81, /without a will/],
  [0, `${V4} 1e 0000 0000 000161 0000`, 0x81, /will QoS is 3/],
  [0, `${V4} 06 0000 0000 000123 0000`, 0x90, /invalid will.*wildcards/],
  [0, `${V4} 06 0000 0000 0000 0000`, 0x90, /invalid will.*empty/],
  [0, `${V4} 42 0000 0000 0000`, 0x81, /password needs a user name/],
  [0, `${V4} 82 0000 0000`, 0x81, /CONNECT: truncated user name/],
  [0, `${V4} 02 0000 0000 0000`, 0x81, /2 bytes follow/],
  [0, `${V4} 00 0000 0000`, 0x85, /persistent session needs a client identifier/],
  [0, `${V3} 02 0000 0000`, 0x85, /3.1 needs a client identifier/],
  [0, `${V5} 02 0000 03 210000 0000`, 0x82, /receive maximum must not be 0/],
  [0, `${V5} 02 0000 05 2700000000 0000`, 0x82, /packet size must not be 0/],
  [0, `${V5} 02 0000 02 1702 0000`, 0x82, /is 2, expected 0 or 1/],
  [0, `${V5} 02 0000 03 160000 0000`, 0x82, /needs an authentication method/],
  [4, '10', 0x82, /only once/],
  [4, '00', 0x81, /type 0 is reserved/],
  [4, 'f0', 0x81, /type 15 is reserved/],
  [4, '20', 0x82, /must not send CONNACK/],
  [4, '90', 0x82, /must not send SUBACK/],
  [4, 'b0', 0x82, /must not send UNSUBACK/],
  [4, 'd0', 0x82, /must not send PINGRESP/],
  [4, '42', 0x81, /PUBACK are 2, expected 0/],
  [4, '60', 0x81, /PUBREL are 0, expected 2/],
  [4, '8a', 0x81, /SUBSCRIBE are 10, expected 2/],
  [4, '36 LL 000161 0001', 0x81, /QoS of PUBLISH is 3/],
  [4, '38 LL 000161', 0x81, /must not set DUP/],
  [4, '32 LL 000161 0000', 0x82, /packet identifier is 0/],
  [4, '30 LL 000261', 0x81, /truncated topic: 1 of 2 bytes/],
  [4, '30 LL 0000', 0x82, /neither a topic nor/],
  [4, '30 LL 00012b', 0x90, /wildcards/],
  [4, '30 LL 000100', 0x81, /null character/],
  [4, '30 LL 0003eda080', 0x81, /not valid UTF-8/],
  [4, '30 LL 0002c080', 0x81, /not valid UTF-8/],
  [4, '40 LL 0001 00', 0x81, /follow the last field/],
  [4, 'c0 LL 00', 0x81, /PINGREQ.*follow/],
  [4, 'e0 LL 00', 0x81, /DISCONNECT.*follow/],
  [4, '82 LL 0001', 0x82, /at least one topic filter/],
  [4, 'a2 LL 0001', 0x82, /at least one topic filter/],
  [4, '82 LL 0001 000161 04', 0x81, /reserved bits/],
  [4, '82 LL 0001 00026123 00', 0x81, /whole level/],
  [5, 'c0 8000', 0x81, /remaining length.*as few bytes/],
  [5, '30 LL 000161 8000', 0x81, /property length.*as few bytes/],
  [5, '30 LL 000161 ffffffff01', 0x81, /more than 4 bytes/],
  [5, '30 LL 000161 03 2301', 0x81, /truncated properties/],
  [5, '30 LL 000161 02 0200 000000', 0x81, /truncated message expiry/],
  [5, '30 LL 000161 01 7f', 0x81, /unknown property 0x7f/],
  [5, '30 LL 000161 03 210001', 0x81, /must not send.*receive maximum/],
  [5, '30 LL 000161 02 0b01', 0x82, /must not send.*subscription identifier/],
  [5, '30 LL 000161 04 0100 0100', 0x82, /must not be repeated/],
  [5, '30 LL 000161 03 230000', 0x94, /alias must not be 0/],
  [5, '30 LL 000161 04 08000123', 0x82, /invalid response topic/],
  [5, '40 LL 0001 92', 0x82, /reason code is 0x92/],
  [5, '62 LL 0001 80', 0x82, /expected one of 0x00, 0x92/],
  [5, 'e0 LL 8e', 0x82, /reason code is 0x8e/],
  [5, '82 LL 0001 02 0b00 000161 00', 0x82, /identifier must not be 0/],
  [5, '82 LL 0001 00 000161 03', 0x82, /QoS is 3/],
  [5, '82 LL 0001 00 000161 30', 0x82, /retain handling is 3/],
  [5, '82 LL 0001 00 000161 40', 0x81, /reserved bits/],
  [5, '82 LL 0001 00 000a2473686172652f672f61 04', 0x82, /no local/],
];

for (const [level, text, reasonCode, message] of invalid) {
  test(`${text} is refused, and ends all parsing: ${message.source}`, () => {
    const { parser, found } = parserAt(level);
    assert.throws(() => parser.push(bytesOf(text)), { name: 'MqttError', reasonCode, message });
    parser.push(bytesOf('c0 00'));
    assert.deepEqual([found, parser.bufferedBytes], [[], 0]);
  });
}

const unusual: readonly (readonly [string, Level, string, object])[] = [
  ['MQTT 3.1 may omit announced credentials', 0, `${V3} c2 0000 000163`, { username: null, password: null }],
  ['MQTT 3.1 may repeat PUBREL with DUP', 3, '6a LL 0007', { packetId: 7 }],
  ['a bridge may mark its protocol level', 0, '10 LL 00044d515454 84 02 0000 0000', { version: 4, isBridge: true }],
  ['MQTT 3.1.1 may pad the remaining length', 4, 'c0 8000', { type: 'pingreq' }],
  ['MQTT 5 may send only a password', 0, `${V5} 40 0000 00 0000 000161`, { password: Buffer.from('a') }],
  ['an alias may replace the topic', 5, '30 LL 0000 03 230102', { topic: '', topicAlias: 258 }],
  ['DISCONNECT may end after its reason', 5, 'e0 LL 04', { reasonCode: 4 }],
  ['AUTH is passed on', 5, 'f0 LL 19 04 15000161', { type: 'auth', properties: { authenticationMethod: 'a' } }],
];

for (const [claim, level, text, fields] of unusual) {
  test(claim, () => {
    const { parser, found } = parserAt(level);
    parser.push(bytesOf(text));
    assert.deepEqual(found, [{ ...found[0], ...fields }]);
  });
}

test('an invalid CONNECT still determines the version of the answer', () => {
  const { parser } = parserAt(0);
  assert.throws(() => parser.push(bytesOf(`${V5} 01`)), { reasonCode: 0x81 });
  assert.equal(parser.version, 5);
});

test('the number of filters and of user properties in a packet is limited', () => {
  const push = (filterCount: number, propertyCount: number) => {
    const unsubscriptions = Array<string>(filterCount).fill('a');
    const properties = { userProperties: { a: Array<string>(propertyCount).fill('b') } };
    parserAt(5).parser.push(
      generate({ cmd: 'unsubscribe', messageId: 1, unsubscriptions, properties }, { protocolVersion: 5 }),
    );
  };
  push(FILTERS_MAX, USER_PROPERTIES_MAX);
  assert.throws(() => push(FILTERS_MAX + 1, 1), { reasonCode: 0x97 });
  assert.throws(() => push(1, USER_PROPERTIES_MAX + 1), { reasonCode: 0x97 });
});
