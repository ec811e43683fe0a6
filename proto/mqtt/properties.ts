/**
 * The properties of MQTT 5. One table has their identifiers and types, and the places in which a client may
 * send them. Reading checks all of these; writing trusts the caller.
 *
 * Source: MQTT 5.0 §2.2.2, and the section on each property in §3.
 */
import { ByteWriter } from '../base/bytes/byte-writer.ts';
import { hexByte, MqttError, malformed, protocolError, ReasonCode } from './errors.ts';
import { FieldReader, varintBytes, writeVarint } from './fields.ts';
import { topicProblem } from './topics.ts';

export type UserProperty = readonly [name: string, value: string];
export type PropertyPlace =
  'connect' | 'will' | 'publish' | 'ack' | 'subscribe' | 'unsubscribe' | 'disconnect' | 'auth';

interface ValueTypes {
  /** 0 or 1. */
  flag: number;
  u16: number;
  u32: number;
  varint: number;
  text: string;
  binary: Buffer;
}
type Value = ValueTypes[keyof ValueTypes];
type Definition = readonly [id: number, type: keyof ValueTypes, label: string, ...places: PropertyPlace[]];

export const TOPIC_ALIAS_ID = 0x23;
const USER_PROPERTY_ID = 0x26;
/** Maximum number of user properties in one packet. Without a limit, a packet could decode into millions of strings. */
export const USER_PROPERTIES_MAX = 1024;

const DEFINITIONS = {
  payloadFormat: [0x01, 'flag', 'payload format indicator', 'publish', 'will'],
  messageExpirySeconds: [0x02, 'u32', 'message expiry interval', 'publish', 'will'],
  contentType: [0x03, 'text', 'content type', 'publish', 'will'],
  responseTopic: [0x08, 'text', 'response topic', 'publish', 'will'],
  correlationData: [0x09, 'binary', 'correlation data', 'publish', 'will'],
  subscriptionId: [0x0b, 'varint', 'subscription identifier', 'subscribe'],
  sessionExpirySeconds: [0x11, 'u32', 'session expiry interval', 'connect', 'disconnect'],
  assignedClientId: [0x12, 'text', 'assigned client identifier'],
  serverKeepAliveSeconds: [0x13, 'u16', 'server keep alive'],
  authenticationMethod: [0x15, 'text', 'authentication method', 'connect', 'auth'],
  authenticationData: [0x16, 'binary', 'authentication data', 'connect', 'auth'],
  requestProblemInformation: [0x17, 'flag', 'request for problem information', 'connect'],
  willDelaySeconds: [0x18, 'u32', 'will delay interval', 'will'],
  requestResponseInformation: [0x19, 'flag', 'request for response information', 'connect'],
  responseInformation: [0x1a, 'text', 'response information'],
  serverReference: [0x1c, 'text', 'server reference', 'disconnect'],
  reasonString: [0x1f, 'text', 'reason string', 'ack', 'disconnect', 'auth'],
  receiveMaximum: [0x21, 'u16', 'receive maximum', 'connect'],
  topicAliasMaximum: [0x22, 'u16', 'topic alias maximum', 'connect'],
  topicAlias: [TOPIC_ALIAS_ID, 'u16', 'topic alias', 'publish'],
  maximumQos: [0x24, 'flag', 'maximum QoS'],
  retainAvailable: [0x25, 'flag', 'retain available'],
  maximumPacketSize: [0x27, 'u32', 'maximum packet size', 'connect'],
  wildcardSubscriptionAvailable: [0x28, 'flag', 'wildcard subscription available'],
  subscriptionIdAvailable: [0x29, 'flag', 'subscription identifier available'],
  sharedSubscriptionAvailable: [0x2a, 'flag', 'shared subscription available'],
} as const satisfies Record<string, Definition>;
type Name = keyof typeof DEFINITIONS;

/** A property that is missing or undefined is not in the packet. */
export type MqttProperties = { readonly [Key in Name]?: ValueTypes[(typeof DEFINITIONS)[Key][1]] | undefined } & {
  /** In their original order. Names may be repeated. */
  readonly userProperties?: readonly UserProperty[] | undefined;
};

export const NO_MQTT_PROPERTIES: MqttProperties = Object.freeze({});

// Object.keys loses the type of the keys.
const NAMES = new Map<number, Name>((Object.keys(DEFINITIONS) as Name[]).map((name) => [DEFINITIONS[name][0], name]));
const NEVER_ZERO: readonly Name[] = ['subscriptionId', 'receiveMaximum', 'topicAlias', 'maximumPacketSize'];

/** Reads the property length and the properties. @throws MqttError */
export function readProperties(reader: FieldReader, place: PropertyPlace): MqttProperties {
  const start = reader.take(reader.varint('property length'), 'properties');
  return start === reader.at ? NO_MQTT_PROPERTIES : readList(new FieldReader(reader.bytes, start, reader.at), place);
}

/** Decodes the result of `encodeMqttProperties` for a will or another application message. @throws MqttError */
export function decodeWillProperties(bytes: Buffer): MqttProperties {
  return bytes.length === 0 ? NO_MQTT_PROPERTIES : readList(new FieldReader(bytes), 'will');
}

function readList(reader: FieldReader, place: PropertyPlace): MqttProperties {
  const found: { [Key in Name]?: Value } & { userProperties?: UserProperty[] } = {};
  while (reader.hasMore) {
    const id = reader.u8('property identifier');
    if (id === USER_PROPERTY_ID) {
      found.userProperties ??= [];
      if (found.userProperties.length === USER_PROPERTIES_MAX) {
        throw new MqttError(ReasonCode.quotaExceeded, `more than ${USER_PROPERTIES_MAX} user properties`);
      }
      found.userProperties.push([reader.text('user property name'), reader.text('user property value')]);
      continue;
    }
    const name = NAMES.get(id);
    if (name === undefined) throw malformed(`unknown property ${hexByte(id)}`);
    if (name in found) throw protocolError(`the ${DEFINITIONS[name][2]} must not be repeated`);
    found[name] = readValue(reader, name, place);
  }
  // Each value was read with the type that the table gives for its name.
  return found as MqttProperties;
}

function readValue(reader: FieldReader, name: Name, place: PropertyPlace): Value {
  const [, type, label, ...places]: Definition = DEFINITIONS[name];
  if (!places.includes(place)) {
    const isForServers = name === 'subscriptionId' && place === 'publish';
    throw (isForServers ? protocolError : malformed)(`a client must not send the property "${label}" here`);
  }
  const value = reader[type === 'flag' ? 'u8' : type](label);
  if (type === 'flag' && value !== 0 && value !== 1) throw protocolError(`the ${label} is ${value}, expected 0 or 1`);
  if (value === 0 && NEVER_ZERO.includes(name)) {
    const code = name === 'topicAlias' ? ReasonCode.topicAliasInvalid : ReasonCode.protocolError;
    throw new MqttError(code, `the ${label} must not be 0`);
  }
  const problem = name === 'responseTopic' ? topicProblem(String(value)) : null;
  if (problem !== null) throw protocolError(`invalid response topic: ${problem}`);
  return value;
}

/**
 * Encodes properties without the property length, so that results can be concatenated.
 * @throws RangeError if a value does not fit its type.
 */
export function encodeMqttProperties(properties: MqttProperties): Buffer {
  const writer = new ByteWriter(64);
  for (const [id, name] of NAMES) {
    const value = properties[name];
    if (value === undefined) continue;
    writer.u8(id);
    if (typeof value === 'number') writeNumber(writer, DEFINITIONS[name][1], value);
    else writeWithLength(writer, value);
  }
  for (const [name, value] of properties.userProperties ?? []) {
    writer.u8(USER_PROPERTY_ID);
    writeWithLength(writer, name);
    writeWithLength(writer, value);
  }
  return writer.finish();
}

function writeNumber(writer: ByteWriter, type: keyof ValueTypes, value: number): void {
  if (type === 'flag') writer.u8(value);
  else if (type === 'u16' || type === 'u32') writer[type](value);
  else {
    const at = writer.reserve(varintBytes(value));
    writeVarint(writer.bytes, at, value);
  }
}

function writeWithLength(writer: ByteWriter, value: string | Buffer): void {
  writer.u16(Buffer.byteLength(value));
  if (typeof value === 'string') writer.text(value);
  else writer.raw(value);
}
