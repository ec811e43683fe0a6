/** The last step for a protocol that runs directly on TCP or TLS: turns an accepted connection into a `ClientSocket`. */

import type { Share } from '../../broker/base/shares.ts';
import { type ClientSocket, TcpClientSocket } from '../client-socket.ts';
import type { Acceptor } from './acceptor.ts';

/** @param serve must call `listen` of the socket before it returns */
export function streamAcceptor(largeReads: Share, serve: (socket: ClientSocket) => void): Acceptor {
  return ({ socket, ends, leave }) => {
    // Bytes that arrived during an earlier step. The client socket does not use this read buffer.
    const buffered: Buffer[] = [];
    while (socket.readableLength > 0) buffered.push(socket.read());
    const client = new TcpClientSocket(socket, ends, leave, largeReads);
    serve(client);
    for (const chunk of buffered) client.onData(chunk);
  };
}
