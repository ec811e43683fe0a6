/** What the relay needs to know about the protocol of one client. */
import type { OwnStatus } from '../../../network/connection-status.ts';
import type { FrameEnds } from './frame-ends.ts';
import type { Upstream } from './upstream.ts';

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
  frameEnds(): FrameEnds;
  /**
   * Logs the client in on the old broker. Returns the frames that complete the client's handshake.
   * @throws Unreachable, or a refusal as an error of the protocol
   */
  greet(upstream: Upstream): Promise<readonly Buffer[]>;
  /** Returns the frame with which a broker closes the connection, or null if the protocol has none. */
  goodbye(text: string): Buffer | null;
}
