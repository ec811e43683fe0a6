/**
 * Reports logins, connections, channels and consumers of this node to the event exchange. While that exchange is
 * unused, `listener` is null and an event costs one comparison. There are no events per message.
 */

import type { SubscribeRequest } from '../queue/queue.ts';
import type { ClientConnection } from './front-end.ts';
import type { Identity } from './session.ts';

export interface LoginEvent {
  readonly user: string;
  readonly connectionName: string;
  readonly mechanism: string;
  readonly peerHost: string;
  readonly peerPort: number;
  readonly host: string;
  readonly isTls: boolean;
  /** Why the login failed, or null if it succeeded. */
  readonly error: string | null;
}

export interface ClientEventListener {
  onLogin(login: LoginEvent): void;
  onConnection(connection: ClientConnection, isOpen: boolean): void;
  onChannel(identity: Identity, channelNumber: number, isOpen: boolean): void;
  onConsumer(identity: Identity, queue: string, consumer: SubscribeRequest, isCreated: boolean): void;
}

export class ClientEvents {
  listener: ClientEventListener | null = null;
}
