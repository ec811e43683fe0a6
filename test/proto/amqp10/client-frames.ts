/** Builds the frames of an AMQP 1.0 client, for tests, fuzzing and benchmarks. */
import { type Composite, composite } from '../../../proto/amqp10/composites.ts';
import { AMQP_HEADER, FrameType, HEADER_BYTES, SASL_HEADER } from '../../../proto/amqp10/frame-parser.ts';
import { encodeValues } from '../../../proto/amqp10/value-writer.ts';
import { Descriptor, described, typed, type Value } from '../../../proto/amqp10/values.ts';

export const WIDE_WINDOW = 2 ** 30;

/** Returns a described list. A number stands for a uint. */
export function list(name: keyof typeof Descriptor, ...fields: readonly (Value | number | boolean)[]): Value {
  const values = fields.map((field) => {
    if (typeof field === 'number') return typed('uint', field);
    return typeof field === 'boolean' ? typed('boolean', field) : field;
  });
  return described(Descriptor[name], typed('list', values));
}

/** Returns a frame on channel 0. Buffers are included as they are. */
export function frame(...body: readonly (Value | Buffer)[]): Buffer {
  const parts = body.map((part) => (Buffer.isBuffer(part) ? part : encodeValues(part)));
  const bytes = Buffer.concat([Buffer.alloc(HEADER_BYTES), ...parts]);
  bytes.writeUInt32BE(bytes.length);
  bytes[4] = HEADER_BYTES / 4;
  return bytes;
}

export function saslFrame(body: Value | Buffer): Buffer {
  return frame(body).fill(FrameType.sasl, 5, 6);
}

export function onChannel(channel: number, original: Buffer): Buffer {
  const bytes = Buffer.from(original);
  bytes.writeUInt16BE(channel, 6);
  return bytes;
}

/** Returns the SASL header, sasl-init, the AMQP header and open. */
export function handshake({ user = 'guest', password = 'guest', vhost = '/', maxFrameSize = 131_072 } = {}): Buffer[] {
  return [
    SASL_HEADER,
    saslFrame(composite('sasl-init', { mechanism: 'PLAIN', initialResponse: Buffer.from(`\0${user}\0${password}`) })),
    AMQP_HEADER,
    frame(composite('open', { containerId: 'client', hostname: `vhost:${vhost}`, maxFrameSize })),
  ];
}

export function begin(incomingWindow = WIDE_WINDOW): Buffer {
  return frame(composite('begin', { nextOutgoingId: 0, incomingWindow, outgoingWindow: WIDE_WINDOW }));
}

export function attach(
  role: 'sender' | 'receiver',
  handle: number,
  address: string | null,
  more: Partial<Composite<'attach'>> = {},
): Buffer {
  const isReceiver = role === 'receiver';
  const source = composite('source', isReceiver ? { address } : {});
  const target = composite('target', isReceiver ? {} : { address });
  const name = `link-${handle}`;
  return frame(composite('attach', { name, handle, isReceiver, source, target, initialDeliveryCount: 0, ...more }));
}

/** Gives credit to a link, counted from its first delivery. */
export function flow(handle: number, credit: number, { isDrain = false, isEcho = false } = {}): Buffer {
  return frame(list('flow', 0, WIDE_WINDOW, 0, WIDE_WINDOW, handle, 0, credit, null, isDrain, isEcho));
}

export function transfer(
  handle: number,
  deliveryId: number,
  payload: Buffer,
  { isSettled = false, hasMore = false, isAborted = false } = {},
): Buffer {
  const tag = typed('binary', Buffer.from(String(deliveryId)));
  return frame(list('transfer', handle, deliveryId, tag, 0, isSettled, hasMore, null, null, false, isAborted), payload);
}

export function disposition(first: number, last: number, state = list('accepted'), settled = true): Buffer {
  return frame(composite('disposition', { isReceiver: true, first, last, settled, state }));
}

/** Encodes a message with a data section, which follows `sections`. */
export function message(body: Buffer, ...sections: readonly Value[]): Buffer {
  return encodeValues(...sections, described(Descriptor.data, typed('binary', body)));
}
