/** What the example page needs from a protocol: a login, one subscription, and publishing to the same topic. */

export interface Login {
  readonly user: string;
  readonly password: string;
}

export interface ClientEvents {
  onSubscribed(): void;
  onMessage(topic: string, text: string): void;
  /** The broker has refused something. The caller closes the socket. */
  onRefused(reason: string): void;
}

export interface Protocol {
  readonly name: string;
  /** Prefix of its settings. */
  readonly prefix: string;
  readonly subProtocol: string;
  readonly topicLabel: string;
  /** With the default settings, the topics of both protocols have the same routing key. */
  readonly topic: string;
  /** Logs in on an open socket and subscribes. Returns a function that publishes. */
  start(socket: WebSocket, login: Login, topic: string, events: ClientEvents): (text: string) => void;
}
