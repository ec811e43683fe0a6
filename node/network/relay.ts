/**
 * What the handshakes know of a relay, which passes the clients of some vhosts to another broker. The migration has one.
 * A handshake offers its client as soon as it knows the vhost, and goes on as usual if the relay does not take it.
 */
import type { ConnectionStartOk, ConnectionTuneOk } from '../../proto/amqp091/methods.generated.ts';
import type { ProtocolVersion } from '../../proto/amqp091/versions.ts';
import type { Connect } from '../../proto/mqtt/packets.ts';
import type { StompVersion } from '../../proto/stomp/frame-head.ts';
import type { ClientSocket } from './client-socket.ts';
import type { FrontEndContext } from './front-end-context.ts';
import type { AcceptedLogin, Credentials } from './login.ts';

export interface Relay {
  /** Replaces `logIn` for AMQP 0-9-1, which names the vhost only after the login. @throws LoginRefused, Refusal */
  logIn(node: FrontEndContext, socket: ClientSocket, credentials: Credentials): Promise<EarlyLogin>;
  /**
   * Returns false if this node has to serve or refuse the client. The caller must not parse input meanwhile.
   * @throws LoginRefused, Refusal, or the refusal of the other broker as an error of the protocol
   */
  take(node: FrontEndContext, client: Newcomer, greeting: Greeting): Promise<boolean>;
}

export type Limits = Omit<ConnectionTuneOk, 'name'>;

export interface EarlyLogin {
  /** It has no rights if only the other broker has accepted it. */
  readonly login: AcceptedLogin;
  /** Why this node has refused the login, or null. */
  readonly problem: string | null;
  /** The limits that both brokers accept. */
  readonly limits: Limits;
}

/** A connection in its handshake. */
export interface Newcomer {
  readonly socket: ClientSocket;
  readonly isEnded: boolean;
  /** Ends the connection, but leaves its socket open. The caller must replace the listener at once. */
  handOver(): LeftInput;
}

export interface LeftInput {
  readonly unparsed: readonly Buffer[];
  /** True if the socket has already reported its end. */
  readonly isLast: boolean;
}

/** What a client has said in its handshake. */
export type Greeting = AmqpGreeting | MqttGreeting | StompGreeting;

interface Entrance {
  readonly vhost: string;
  readonly credentials: Credentials;
}

export interface AmqpGreeting extends Entrance {
  readonly protocol: 'amqp';
  readonly version: ProtocolVersion;
  /** Without the response, which the other broker could read differently. */
  readonly startOk: Pick<ConnectionStartOk, 'clientProperties' | 'locale'>;
  readonly limits: Limits;
  readonly early: EarlyLogin;
}

export interface MqttGreeting extends Entrance {
  readonly protocol: 'mqtt';
  readonly connect: Omit<Connect, 'username' | 'password'>;
  /** True if a user name cannot name a vhost (mqtt.ignore_colons_in_username). */
  readonly isColonIgnored: boolean;
  /** Returns the vhost of a client that names none. */
  vhostOfPort(port: number): string;
}

export interface StompGreeting extends Entrance {
  readonly protocol: 'stomp';
  readonly version: StompVersion;
  /** The value of the header `heart-beat`. */
  readonly heartbeat: string;
  readonly headers: ReadonlyMap<string, string>;
  /** The first frame of a client that has sent no CONNECT, or null. */
  readonly firstFrame: Buffer | null;
  /** True if a WebSocket gets frames in UTF-8 as text. */
  readonly prefersText: boolean;
}
