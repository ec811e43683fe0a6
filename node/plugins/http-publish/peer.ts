/** The socket of a connection, and what lists and logins need to know about it. */
import type { Socket } from 'node:net';
import type { Accepted } from '../../network/accept/acceptor.ts';
import { type ConnectionEnds, connectionName } from '../../network/client-socket.ts';
import { TlsSession } from '../../network/tls-client-socket.ts';

export interface Peer {
  readonly socket: Socket;
  readonly ends: ConnectionEnds;
  readonly name: string;
  readonly isTls: boolean;
  readonly tls: TlsSession | null;
}

export function peerOf({ socket, ends }: Accepted): Peer {
  const tls = 'encrypted' in socket ? new TlsSession(socket) : null;
  return { socket, ends, name: connectionName(ends), isTls: tls !== null, tls };
}
