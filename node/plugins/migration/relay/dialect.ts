/**
 * What the relay needs to know about the protocol of one client.
 *
 * A dialect builds the login for the old broker from the credentials and the vhost that Warren has checked. It never
 * copies the client's form of them, and relies on no default of the old broker. That broker could otherwise find another
 * user in the same bytes, to which neither `loopback_users` nor the limit of attempts was applied.
 */
import type { OwnStatus } from '../../../network/connection-status.ts';
import { type Credentials, LoginRefused } from '../../../network/login.ts';
import type { FrameEnds } from './frame-ends.ts';
import type { Upstream } from './upstream.ts';

export type PasswordCredentials = Extract<Credentials, { password: string }>;

export interface Dialect {
  /** `Identity.protocol`. */
  readonly label: string;
  /** The name that the client has given itself, or null. */
  readonly clientName: string | null;
  readonly status: Omit<OwnStatus, 'sendPendingBytes'>;
  /** Set if each WebSocket message must be one frame, to the type of the messages that are UTF-8. */
  readonly webSocketMessages?: 'text' | 'binary';
  /** Set if the old broker finishes its work only after a closing handshake. */
  readonly closing?: { readonly request: Buffer; readonly answer: Buffer };
  /** True if the old broker may split the user name. It then gets the login only if Warren has accepted it. */
  readonly isUserAmbiguous?: boolean;
  /** The client id for the old broker, if the login has no room for the id of this cluster. */
  readonly unmarkedId?: string | null;
  frameEnds(): FrameEnds;
  /**
   * Follows the client's input after the login. Returns the offset of another login in the chunk, or -1. Absent if every
   * broker ends the connection for such a frame. Hot path.
   */
  findLogin?(chunk: Buffer): number;
  /**
   * Logs the client in on the old broker. Returns the frames that complete the client's handshake.
   * @throws Unreachable, LoginRefused, or a refusal as an error of the protocol
   */
  greet(upstream: Upstream): Promise<readonly Buffer[]>;
  /** Returns the frame with which a broker closes the connection, or null if the protocol has none. */
  goodbye(text: string): Buffer | null;
}

/** Returns the refusal of credentials that the old broker would not get as they are. */
export function unrelayable({ user }: PasswordCredentials, problem: string): LoginRefused {
  return new LoginRefused(user, `the login cannot be relayed to the old broker, because ${problem}`);
}
