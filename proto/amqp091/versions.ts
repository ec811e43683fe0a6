/**
 * The difference between AMQP 0-8 and 0-9-1 that clients depend on: the ids of connection.close and close-ok. In 0-9-1,
 * the ids of 0-8 belong to connection.blocked and unblocked.
 *
 * Source: AMQP 0-8, class connection; behaviour 6.
 */
import { methodFrame } from './frame-writer.ts';
import { type Method, MethodId } from './methods.generated.ts';

/** The version in the client's protocol header. */
export type ProtocolVersion = '0-9-1' | '0-8';

const CLOSE_0_8 = 10 * 65_536 + 60;
const CLOSE_OK_0_8 = 10 * 65_536 + 61;
/** The place of the ids of class and method in a frame. */
const ID_AT = 7;

/** Returns the id that a received method has in 0-9-1. */
export function receivedMethodId(version: ProtocolVersion, id: number): number {
  if (version !== '0-8') return id;
  if (id === CLOSE_0_8) return MethodId.connectionClose;
  return id === CLOSE_OK_0_8 ? MethodId.connectionCloseOk : id;
}

/** Encodes a method of channel 0. Returns null if the version has no such method. */
export function connectionFrame(version: ProtocolVersion, method: Method): Buffer | null {
  const frame = methodFrame(0, method);
  if (version !== '0-8') return frame;
  if (method.name === 'connection.blocked' || method.name === 'connection.unblocked') return null;
  if (method.name === 'connection.close') frame.writeUInt32BE(CLOSE_0_8, ID_AT);
  if (method.name === 'connection.close-ok') frame.writeUInt32BE(CLOSE_OK_0_8, ID_AT);
  return frame;
}
