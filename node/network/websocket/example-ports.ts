/** The contents of `/examples/ports.json`, from which the example page learns where it can connect. */

export interface WebSocketPort {
  /** Prefix of its settings: `web_mqtt`. */
  readonly prefix: string;
  readonly port: number;
  readonly path: string;
  readonly isTls: boolean;
}

export interface ExamplePorts {
  /** The prefix of the port that has served the page. */
  readonly own: string;
  /** All WebSocket ports of the node. */
  readonly ports: readonly WebSocketPort[];
}
