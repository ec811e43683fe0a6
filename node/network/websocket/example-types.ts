/** What the page at `/examples/` needs: the WebSocket ports, and a client in the `example-client.ts` of each protocol. */

export interface WebSocketPort {
  /** Prefix of its settings. */
  readonly prefix: string;
  readonly port: number;
  readonly path: string;
  readonly isTls: boolean;
}

/** The contents of `/examples/ports.json`. */
export interface ExamplePorts {
  /** The prefix of the port that has served the page. */
  readonly own: string;
  /** All WebSocket ports of the node. */
  readonly ports: readonly WebSocketPort[];
}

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

/** Runs in the browser: a login, one subscription, and publishing to the same topic. */
export interface Protocol {
  readonly name: string;
  /** Prefix of its settings. */
  readonly prefix: string;
  readonly subProtocol: string;
  readonly topicLabel: string;
  /** With the default settings, the topics of all protocols have the same routing key. */
  readonly topic: string;
  /** Logs in on an open socket and subscribes. Returns a function that publishes. */
  start(socket: WebSocket, login: Login, topic: string, events: ClientEvents): (text: string) => void;
}
