/**
 * Decodes and checks the packets of the control plane: CONNECT, SUBSCRIBE, UNSUBSCRIBE, DISCONNECT and AUTH. Each
 * function takes a reader that is positioned after the fixed header, and throws MqttError. Rules that depend on the
 * session or on settings belong to the front end.
 *
 * Source: MQTT 5.0 §3.1, §3.8, §3.10, §3.14, §3.15; the same sections of MQTT 3.1.1; MQTT 3.1 §3.1.
 */
import { hexByte, MqttError, malformed, protocolError, ReasonCode } from './errors.ts';
import type { FieldReader } from './fields.ts';
import type {
  Auth,
  Connect,
  Disconnect,
  ProtocolVersion,
  Qos,
  Subscribe,
  SubscriptionRequest,
  Unsubscribe,
  Will,
} from './packets.ts';
import { type MqttProperties, NO_MQTT_PROPERTIES, type PropertyPlace, readProperties } from './properties.ts';
import { filterProblem, quoted, splitSharedFilter, topicProblem } from './topics.ts';

/** Maximum number of filters in one packet. This bounds the objects and the time that decoding needs. */
export const FILTERS_MAX = 16_384;

const ConnectFlag = {
  reserved: 1,
  cleanStart: 2,
  will: 4,
  willQos: 0x18,
  willRetain: 0x20,
  password: 0x40,
  username: 0x80,
} as const;
/** Bridges of mosquitto set this bit in the protocol level. */
const BRIDGE_BIT = 0x80;

/** The reason codes that a client may send (§3.14.2.1, §3.15.2.1). */
const DISCONNECT_REASONS = [0x00, 0x04, 0x80, 0x81, 0x82, 0x83, 0x90, 0x93, 0x94, 0x95, 0x96, 0x97, 0x98, 0x99];
const AUTH_REASONS = [0x00, 0x18, 0x19];

type Protocol = Pick<Connect, 'version' | 'isBridge'>;

/** Reads the beginning of CONNECT, which determines the format of the answer even if the rest is invalid. */
export function readProtocol(reader: FieldReader): Protocol {
  const name = reader.text('protocol name');
  if (name !== 'MQTT' && name !== 'MQIsdp') {
    throw protocolError(`the protocol name is ${quoted(name)}, expected "MQTT" or "MQIsdp"`);
  }
  const level = reader.u8('protocol level');
  const supported: readonly ProtocolVersion[] = name === 'MQTT' ? [4, 5] : [3];
  const version = supported.find((candidate) => candidate === (level & ~BRIDGE_BIT));
  if (version === undefined) {
    const message = `the level of protocol ${name} is ${level}, expected ${supported.join(' or ')}`;
    throw new MqttError(ReasonCode.unsupportedProtocolVersion, message);
  }
  return { version, isBridge: level !== version };
}

type ConnectHeader = Pick<Connect, 'keepAliveSeconds' | 'properties'> & { readonly flags: number };

/** Reads CONNECT up to its payload. The properties limit the size of the answer even if the rest is invalid. */
export function readConnectHeader(reader: FieldReader, version: ProtocolVersion): ConnectHeader {
  const flags = reader.u8('connect flags');
  if (version > 3 && reader.isStrict) checkUnusedFlags(flags);
  return { flags, keepAliveSeconds: reader.u16('keep alive'), properties: propertiesOf(reader, version, 'connect') };
}

/** Reads the rest of CONNECT. */
export function readConnect(reader: FieldReader, { version, isBridge }: Protocol, header: ConnectHeader): Connect {
  const { flags, keepAliveSeconds, properties } = header;
  if (version === 4 && (flags & ConnectFlag.password) !== 0 && (flags & ConnectFlag.username) === 0) {
    throw malformed('a password needs a user name');
  }
  const isCleanStart = (flags & ConnectFlag.cleanStart) !== 0;
  if (properties.authenticationData !== undefined && properties.authenticationMethod === undefined) {
    throw protocolError('authentication data needs an authentication method');
  }
  const clientId = reader.label('client identifier');
  const will = (flags & ConnectFlag.will) === 0 ? null : readWill(reader, version, flags);
  // In MQTT 3.1, the packet may end before the credentials that its flags announce.
  const isPresent = (flag: number) => (flags & flag) !== 0 && (version > 3 || reader.hasMore);
  const username = isPresent(ConnectFlag.username) ? reader.text('user name') : null;
  const password = isPresent(ConnectFlag.password) ? reader.binary('password') : null;
  if (clientId === '' && ((version === 3 && reader.isStrict) || (version < 5 && !isCleanStart))) {
    const subject = isCleanStart ? 'MQTT 3.1' : 'a persistent session';
    throw new MqttError(ReasonCode.clientIdNotValid, `${subject} needs a client identifier`);
  }
  return {
    type: 'connect',
    version,
    isBridge,
    isCleanStart,
    keepAliveSeconds,
    clientId,
    will,
    username,
    password,
    properties,
  };
}

function checkUnusedFlags(flags: number): void {
  if ((flags & ConnectFlag.reserved) !== 0) throw malformed('the reserved connect flag must be 0');
  if ((flags & ConnectFlag.will) === 0 && (flags & (ConnectFlag.willQos | ConnectFlag.willRetain)) !== 0) {
    throw malformed('will QoS and will retain must be 0 without a will');
  }
}

/** Returns null for an empty topic, which devices send if no will is configured. */
function readWill(reader: FieldReader, version: ProtocolVersion, flags: number): Will | null {
  const qos = twoBits(flags >> 3, 'will QoS', malformed);
  const properties = propertiesOf(reader, version, 'will');
  const topic = reader.label('will topic');
  const problem = reader.isStrict ? topicProblem(topic) : null;
  if (problem !== null) throw new MqttError(ReasonCode.topicNameInvalid, `invalid will: ${problem}`);
  const payload = reader.binary('will payload');
  if (topic === '') return null;
  return { topic, payload, qos, isRetain: (flags & ConnectFlag.willRetain) !== 0, properties };
}

export function readSubscribe(reader: FieldReader, version: ProtocolVersion): Subscribe {
  const packetId = reader.packetId();
  const { subscriptionId = 0 } = propertiesOf(reader, version, 'subscribe');
  const subscriptions = readFilters(reader, 1, (filter) => readOptions(reader, version, filter));
  if (subscriptions.length === 0) throw noFilter();
  return { type: 'subscribe', packetId, subscriptionId, subscriptions };
}

function readOptions(reader: FieldReader, version: ProtocolVersion, filter: string): SubscriptionRequest {
  // MQTT 3.1 leaves the upper bits unused, while later versions require them to be 0.
  const byte = reader.u8('subscription options');
  const options = byte & (version === 5 ? 0x3f : 0x03);
  if (options !== byte && version > 3 && reader.isStrict) {
    throw malformed(`the reserved bits of the subscription options ${hexByte(byte)} must be 0`);
  }
  const isNoLocal = (options & 0x04) !== 0;
  if (isNoLocal && splitSharedFilter(filter).shareName !== null) {
    throw protocolError('a shared subscription must not have the option "no local"');
  }
  return {
    filter,
    qos: twoBits(options, 'QoS', protocolError),
    isNoLocal,
    isRetainAsPublished: (options & 0x08) !== 0,
    retainHandling: twoBits(options >> 4, 'retain handling', protocolError),
  };
}

export function readUnsubscribe(reader: FieldReader, version: ProtocolVersion): Unsubscribe {
  const packetId = reader.packetId();
  propertiesOf(reader, version, 'unsubscribe');
  const filters = readFilters(reader, 0, (filter) => filter);
  if (filters.length === 0 && (reader.isStrict || version === 5)) throw noFilter();
  return { type: 'unsubscribe', packetId, filters };
}

function noFilter(): MqttError {
  return protocolError('expected at least one topic filter');
}

/** @param optionBytes the number of bytes after each filter, which `complete` reads */
function readFilters<Item>(reader: FieldReader, optionBytes: number, complete: (filter: string) => Item): Item[] {
  const items: Item[] = [];
  while (reader.hasMore) {
    if (!reader.isStrict && skipsIncomplete(reader, optionBytes)) break;
    if (items.length === FILTERS_MAX) throw new MqttError(ReasonCode.quotaExceeded, `more than ${FILTERS_MAX} filters`);
    const filter = reader.label('topic filter');
    const problem = reader.isStrict ? filterProblem(filter) : null;
    if (problem !== null) throw malformed(problem);
    items.push(complete(filter));
  }
  return items;
}

/** Skips the rest of the packet if it is too short for a filter, and returns whether it did. */
function skipsIncomplete(reader: FieldReader, optionBytes: number): boolean {
  const restBytes = reader.end - reader.at;
  if (restBytes >= 2 && restBytes >= 2 + reader.bytes.readUInt16BE(reader.at) + optionBytes) return false;
  reader.at = reader.end;
  return true;
}

/** Reads DISCONNECT or AUTH, which may end before the reason code or before the properties. */
export function readReasonPacket(
  reader: FieldReader,
  version: ProtocolVersion,
  type: 'disconnect' | 'auth',
): Disconnect | Auth {
  const reasonCode = readReason(reader, version, type === 'auth' ? AUTH_REASONS : DISCONNECT_REASONS);
  return { type, reasonCode, properties: reader.hasMore ? propertiesOf(reader, version, type) : NO_MQTT_PROPERTIES };
}

/** Reads an optional reason code. */
export function readReason(reader: FieldReader, version: ProtocolVersion, allowed: readonly number[]): number {
  if (version < 5 || !reader.hasMore) return ReasonCode.success;
  const code = reader.u8('reason code');
  if (allowed.includes(code)) return code;
  throw protocolError(`the reason code is ${hexByte(code)}, expected one of ${allowed.map(hexByte).join(', ')}`);
}

function propertiesOf(reader: FieldReader, version: ProtocolVersion, place: PropertyPlace): MqttProperties {
  return version === 5 ? readProperties(reader, place) : NO_MQTT_PROPERTIES;
}

/** Returns the two lowest bits, which must not both be set. */
export function twoBits(bits: number, name: string, errorOf: (message: string) => MqttError): Qos {
  const value = bits & 3;
  if (value === 0 || value === 1 || value === 2) return value;
  throw errorOf(`the ${name} is 3, expected 0, 1 or 2`);
}
