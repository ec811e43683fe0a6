/**
 * The bystanders of the comparison with RabbitMQ. A bystander uses a healthy queue, and shares something with a client
 * of a queue on node 1, which each event strikes. Its connections and its queue are on the last node of the cluster.
 */

export const PROTOCOLS = ['amqp091', 'amqp10', 'mqtt', 'stomp'] as const;
export type Protocol = (typeof PROTOCOLS)[number];

/** The shared resources, and the protocols that are tested for each. */
const SHARED = {
  /** Another connection to its node floods the troubled queue. That also happens for the kinds up to `shovel`. */
  node: PROTOCOLS,
  /** Its queue is on node 2, so its node forwards messages for both queues. */
  forwarding: ['amqp091'],
  /** Its channel, or its session of AMQP 1.0, also publishes a little to the troubled queue. */
  channel: ['amqp091', 'amqp10'],
  /** Its channel also consumes from the troubled queue. */
  'consuming-channel': ['amqp091'],
  /** Its connection also publishes a little to the troubled queue, on another channel if the protocol has channels. */
  connection: PROTOCOLS,
  /** Its connection takes part in the flood. */
  'flooding-connection': PROTOCOLS,
  /** Another channel of its connection polls the troubled queue, and publishes while it waits for the answer. */
  'polling-connection': ['amqp091'],
  /** Its messages pass a shovel that also carries a few for the troubled queue. */
  shovel: ['amqp091'],
  /** Ten publishers send to a fanout that also has an exclusive listener on node 1. */
  fanout: ['amqp091'],
  /** Its topic also has an exclusive listener on node 1, which another connection floods. */
  topic: PROTOCOLS,
  /** It has a retry loop in a vhost of its own, while its node floods a queue on node 1 with dead letters. */
  'dead-letters': ['amqp091'],
} as const;

export type Shared = keyof typeof SHARED;

export interface BystanderCase {
  /** Also the name of its queue, and its routing key. */
  readonly name: string;
  readonly shares: Shared;
  readonly protocol: Protocol;
}

export const bystanderCases: readonly BystanderCase[] = (Object.keys(SHARED) as Shared[]).flatMap((shares) =>
  SHARED[shares].map((protocol) => ({ name: `bystander.${shares}.${protocol}`, shares, protocol })),
);
