/**
 * The interface of a client protocol, such as AMQP 0-9-1. The node reads the first bytes of a new connection, after the
 * PROXY header and the TLS handshake, and passes the socket to the protocol that matches them.
 */
import type { ClientSocket } from '../client-socket.ts';

/** Number of initial bytes from the client that identify its protocol. */
export const PROTOCOL_HEADER_BYTES = 8;

export interface Protocol {
  /** Returns whether a client that begins with `header` speaks this protocol. Must have no side effects. */
  matches(header: Buffer): boolean;
  /** Loads the code of the protocol, before `serve` is called. Returns null if it is loaded. */
  load?(): Promise<unknown> | null;
  /**
   * Takes ownership of the socket. The protocol must call `socket.listen` before it returns, authenticate the client
   * through `Access`, and release its session when the socket closes. Invalid input must close only this
   * connection.
   * @param header the first PROTOCOL_HEADER_BYTES bytes from the client
   * @param rest the bytes that were already read after `header`; may be empty
   * @param handshakeMs the remaining time for the handshake, which the protocol must enforce
   */
  serve(socket: ClientSocket, header: Buffer, rest: Buffer, handshakeMs: number): void;
}
