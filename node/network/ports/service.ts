/** The interface of a protocol that has its own ports. One service handles the clients of all of them. */
import type { Acceptor } from '../accept/acceptor.ts';
import type { ClientSocket } from '../client-socket.ts';

export interface ProtocolService {
  /**
   * Takes ownership of a socket from which nothing has been read. Must call `socket.listen` before it returns, and limit
   * the time until the login.
   */
  serve(socket: ClientSocket): void;
  /** Called when the node stops, after the connections have closed. */
  stop(): Promise<void> | void;
}

/** A protocol that reads from the socket of Node.js itself: one on top of HTTP, or that of a third party. */
export interface SocketService extends Pick<ProtocolService, 'stop'> {
  /** Must limit the time until the login. */
  readonly accept: Acceptor;
}

export type PortService = ProtocolService | SocketService;
