// Creates AMQP 0-9-1 frames for Client. They are written by hand, so that creating them is cheap.
// In: names and numbers. Out: buffers. Knows no sockets.
// Source: AMQP 0-9-1 specification, chapter 4.
export const frameEnd = 0xce;
export const frameOverheadBytes = 8;
export const [methodFrame, headerFrame, bodyFrame] = [1, 2, 3];

/** Class id in the upper 16 bits, method id in the lower ones. */
export const id = {
  start: 0x000a000a,
  tune: 0x000a001e,
  connectionOpenOk: 0x000a0029,
  connectionClose: 0x000a0032,
  blocked: 0x000a003c,
  unblocked: 0x000a003d,
  channelOpenOk: 0x0014000b,
  channelClose: 0x00140028,
  declareOk: 0x0032000b,
  bindOk: 0x00320015,
  deleteOk: 0x00320029,
  qosOk: 0x003c000b,
  consumeOk: 0x003c0015,
  cancel: 0x003c001e,
  cancelOk: 0x003c001f,
  returned: 0x003c0032,
  deliver: 0x003c003c,
  ack: 0x003c0050,
  selectOk: 0x0055000b,
  txSelectOk: 0x005a000b,
  txCommitOk: 0x005a0015,
};

export function uint8(value) {
  return Buffer.from([value]);
}

export function uint16(value) {
  const bytes = Buffer.alloc(2);
  bytes.writeUInt16BE(value);
  return bytes;
}

export function uint32(value) {
  const bytes = Buffer.alloc(4);
  bytes.writeUInt32BE(value);
  return bytes;
}

export function uint64(value) {
  const bytes = Buffer.alloc(8);
  bytes.writeBigUInt64BE(BigInt(value));
  return bytes;
}

export function shortString(text) {
  const bytes = Buffer.from(text);
  return Buffer.concat([uint8(bytes.length), bytes]);
}

export function longString(text) {
  const bytes = Buffer.from(text);
  return Buffer.concat([uint32(bytes.length), bytes]);
}

/** @param fields pairs of a name and a value that was created by one of the `...Value` functions below */
export function table(fields) {
  return longString(Buffer.concat(fields.flatMap(([name, value]) => [shortString(name), value])));
}

export const textValue = (text) => Buffer.concat([Buffer.from('S'), longString(text)]);
export const truthValue = (isTrue) => Buffer.concat([Buffer.from('t'), uint8(isTrue ? 1 : 0)]);
export const tableValue = (fields) => Buffer.concat([Buffer.from('F'), table(fields)]);

export function frame(type, channel, payload) {
  const bytes = Buffer.alloc(payload.length + frameOverheadBytes);
  bytes[0] = type;
  bytes.writeUInt16BE(channel, 1);
  bytes.writeUInt32BE(payload.length, 3);
  bytes.set(payload, 7);
  bytes[bytes.length - 1] = frameEnd;
  return bytes;
}

export function method(channel, classId, methodId, ...parts) {
  return frame(methodFrame, channel, Buffer.concat([uint16(classId), uint16(methodId), ...parts]));
}

/** Packs flags into one octet, beginning with the lowest bit. */
function bits(...flags) {
  return uint8(flags.reduce((octet, flag, place) => octet | (flag ? 1 << place : 0), 0));
}

const noTable = Buffer.alloc(4);
const ticket = Buffer.alloc(2);

export const openChannel = (channel) => method(channel, 20, 10, shortString(''));
export const closeChannelOk = (channel) => method(channel, 20, 41);

export function declareQueue(channel, queue, options = {}) {
  const { passive, durable, exclusive, autoDelete, noWait, args = noTable } = options;
  const flags = bits(passive, durable, exclusive, autoDelete, noWait);
  return method(channel, 50, 10, ticket, shortString(queue), flags, args);
}

export function deleteQueue(channel, queue, { noWait = false } = {}) {
  return method(channel, 50, 40, ticket, shortString(queue), bits(false, false, noWait));
}

export function bind(channel, queue, exchange) {
  return method(channel, 50, 20, ticket, shortString(queue), shortString(exchange), shortString(''), bits(), noTable);
}

export const prefetch = (channel, count) => method(channel, 60, 10, uint32(0), uint16(count), bits(false));

export function consume(channel, queue, { noAck = false, noWait = false, tag = '', args = noTable } = {}) {
  return method(channel, 60, 20, ticket, shortString(queue), shortString(tag), bits(false, noAck, false, noWait), args);
}

export const cancel = (channel, tag) => method(channel, 60, 30, shortString(tag), bits(false));
export const ack = (channel, tag, isMultiple = true) => method(channel, 60, 80, uint64(tag), bits(isMultiple));
export const reject = (channel, tag, requeue) => method(channel, 60, 90, uint64(tag), bits(requeue));
/** Includes all earlier deliveries. */
export const nack = (channel, tag, requeue) => method(channel, 60, 120, uint64(tag), bits(true, requeue));
export const selectConfirms = (channel) => method(channel, 85, 10, bits(false));

const headersFlag = 1 << 13;
const deliveryModeFlag = 1 << 12;
const priorityFlag = 1 << 11;
const expirationFlag = 1 << 8;

/** Returns the method, header and body frame of one message. `bodyBytes` may announce more than `body` contains. */
export function publish(channel, { exchange = '', routingKey = '', mandatory = false, ...content }) {
  const { body = Buffer.alloc(0), bodyBytes = body.length, isPersistent = false, headers = null } = content;
  const present = [
    [headersFlag, headers],
    [deliveryModeFlag, uint8(isPersistent ? 2 : 1)],
    [priorityFlag, content.priority === undefined ? null : uint8(content.priority)],
    [expirationFlag, content.expiration === undefined ? null : shortString(`${content.expiration}`)],
  ].filter(([, value]) => value !== null);
  const flags = present.reduce((all, [flag]) => all | flag, 0);
  const properties = present.map(([, value]) => value);
  const parts = [
    method(channel, 60, 40, ticket, shortString(exchange), shortString(routingKey), bits(mandatory)),
    frame(
      headerFrame,
      channel,
      Buffer.concat([uint16(60), uint16(0), uint64(bodyBytes), uint16(flags), ...properties]),
    ),
  ];
  if (body.length > 0) parts.push(frame(bodyFrame, channel, body));
  return Buffer.concat(parts);
}

export function repeat(bytes, count) {
  return Buffer.concat(Array.from({ length: count }, () => bytes));
}
