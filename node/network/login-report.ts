/** Reports the result of a login to the event exchange. */
import type { AuthResult } from '../access/access.ts';
import type { ClientEvents } from '../broker/client-events.ts';
import { type ConnectionEnds, connectionName } from './client-socket.ts';

export function reportLogin(
  events: ClientEvents,
  socket: ConnectionEnds & { readonly isTls: boolean },
  { user, mechanism }: { readonly user: string; readonly mechanism: string },
  result: AuthResult,
): void {
  events.listener?.onLogin({
    user,
    connectionName: connectionName(socket),
    mechanism,
    peerHost: socket.peerHost,
    peerPort: socket.peerPort,
    host: socket.host,
    isTls: socket.isTls,
    error: result.type === 'refused' ? result.reason : null,
  });
}
