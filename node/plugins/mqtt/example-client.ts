/** A minimal MQTT 3.1.1 client with QoS 0. A WebSocket message can contain several packets, or a part of one. */
import type { Protocol } from '../../network/websocket/example-types.ts';

/** The first byte of a packet. */
const Type = { connect: 0x10, connack: 0x20, publish: 0x30, subscribe: 0x82, suback: 0x90 } as const;
/** Protocol level 4; user name, password and clean session; no keep-alive. */
const CONNECT_OPTIONS = [4, 0xc2, 0, 0];
const PACKET_ID = [0, 1];
const SUBSCRIPTION_REFUSED = 0x80;
const REFUSALS: Readonly<Record<number, string>> = {
  3: 'the server is unavailable',
  4: 'wrong user name or password',
  5: 'the user is not authorised',
};

export const client: Protocol = {
  name: 'MQTT',
  prefix: 'web_mqtt',
  subProtocol: 'mqtt',
  topicLabel: 'Topic',
  topic: 'examples/chat',
  start(socket, { user, password }, topic, events) {
    const send = (type: number, ...fields: readonly (readonly number[])[]): void => {
      const body = fields.flat();
      socket.send(Uint8Array.from([type, ...lengthBytes(body.length), ...body]));
    };
    const onPacket = (type: number, body: Uint8Array): void => {
      if (type === Type.connack) {
        const code = body[1]!;
        if (code === 0) send(Type.subscribe, PACKET_ID, sized(topic), [0]);
        else events.onRefused(`Login refused: ${REFUSALS[code] ?? `return code ${code}`}`);
      } else if (type === Type.suback) {
        if (body[2] === SUBSCRIPTION_REFUSED) events.onRefused('Subscription refused: see the log of the broker');
        else events.onSubscribed();
      } else if ((type & 0xf0) === Type.publish) {
        const topicEnd = 2 + body[0]! * 256 + body[1]!;
        events.onMessage(decodeUtf8(body.subarray(2, topicEnd)), decodeUtf8(body.subarray(topicEnd)));
      }
    };
    let rest: Uint8Array = new Uint8Array();
    socket.onmessage = ({ data }) => {
      const input = new Uint8Array(rest.length + data.byteLength);
      input.set(rest);
      input.set(new Uint8Array(data), rest.length);
      rest = readPackets(input, onPacket);
    };
    // The client id is empty, so the broker assigns one.
    send(Type.connect, sized('MQTT'), CONNECT_OPTIONS, sized(''), sized(user), sized(password));
    return (text) => send(Type.publish, sized(topic), bytesOf(text));
  },
};

/** Passes on all complete packets, and returns the remaining bytes. */
function readPackets(input: Uint8Array, onPacket: (type: number, body: Uint8Array) => void): Uint8Array {
  for (let rest = input; ;) {
    const start = rest.findIndex((byte, i) => i > 0 && byte < 128) + 1;
    if (start === 0) return rest;
    const end = start + rest.subarray(1, start).reduceRight((length, byte) => length * 128 + (byte % 128), 0);
    if (end > rest.length) return rest;
    onPacket(rest[0]!, rest.subarray(start, end));
    rest = rest.subarray(end);
  }
}

function lengthBytes(length: number): number[] {
  return length < 128 ? [length] : [128 + (length % 128), ...lengthBytes(length >> 7)];
}

function sized(text: string): number[] {
  const bytes = bytesOf(text);
  return [bytes.length >> 8, bytes.length % 256, ...bytes];
}

const bytesOf = (text: string): number[] => [...new TextEncoder().encode(text)];
const decodeUtf8 = (bytes: Uint8Array): string => new TextDecoder().decode(bytes);
