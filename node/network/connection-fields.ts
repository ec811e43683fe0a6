/** The fields of a `ConnectionStatus` that all protocols fill in the same way. */
import type { ConnectionStatus } from '../broker/front-end.ts';
import type { Identity } from '../broker/session.ts';
import type { ConnectionEnds } from './client-socket.ts';

type CommonFields = Pick<
  ConnectionStatus,
  'id' | 'name' | 'user' | 'vhost' | 'host' | 'port' | 'peerHost' | 'peerPort'
>;

/** Returns the state of a connection that has logged in. @param isHeld whether its publishes have to wait */
export function runningState(hasAlarm: boolean, isHeld: boolean): ConnectionStatus['state'] {
  if (hasAlarm) return isHeld ? 'blocked' : 'blocking';
  return isHeld ? 'flow' : 'running';
}

/** Returns the fields that identify a connection: its id, name, user, vhost and addresses. */
export function connectionFields(identity: Identity, { host, port, peerHost, peerPort }: ConnectionEnds): CommonFields {
  const { connectionId: id, connectionName: name, user, vhost } = identity;
  return { id, name, user, vhost, host, port, peerHost, peerPort };
}
