/** Lets the built-in plugins adapt to `startNode`, whose ports are free ones on the loopback interface by default. */

export interface Embedding {
  /** The options of `startNode`. */
  readonly options: Readonly<Record<string, unknown>>;
  /** The interface of the listeners, and the same in the form that precedes `:PORT`. */
  readonly host: string;
  readonly address: string;
  /** Returns whether a key is set that begins with one of these texts. */
  has(...starts: readonly string[]): boolean;
  /** Sets a key, unless it is set, or a key that begins with `replacement`. */
  setDefault(key: string, text: string, replacement?: string): void;
  enable(...plugins: readonly string[]): void;
}

/** For a protocol with a WebSocket variant. The option that has its name enables both. */
export function embedProtocol(name: string, node: Embedding): void {
  node.setDefault(`${name}.listeners.tcp.default`, `${node.address}:0`, `${name}.listeners.tcp`);
  node.setDefault(`web_${name}.tcp.ip`, node.host);
  node.setDefault(`web_${name}.tcp.port`, '0', `web_${name}.port`);
  if (node.options[name] === true) node.enable(`rabbitmq_${name}`, `rabbitmq_web_${name}`);
}
