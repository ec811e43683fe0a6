/**
 * The queues of the comparison with RabbitMQ, and their clients. They run side by side during an event.
 *
 * Events strike node 1, and node 2 if they need a second one. A queue with two copies has them on these nodes, so it
 * loses either its leader or its mirror. The table has each kind of copies with each leader and each kind of consumer,
 * and every possible pair of the other values. A changed row needs a new recording, unless its queue `promisesNoLoss`.
 */

export type NodeNumber = 1 | 2 | 3;
/** The `ha-mode`, followed by `ha-promote-on-failure`. `exactly` and `nodes` have two copies. */
export type Copies = 'one' | `${'all' | 'exactly' | 'nodes'}-${'always' | 'synced'}` | 'quorum';

export interface QueueCase {
  /** Contains all other fields. */
  readonly name: string;
  readonly copies: Copies;
  readonly leader: NodeNumber;
  /** A queue with `auto-delete` is not durable, and one that `expires` is. An `exclusive` one moves with its consumer. */
  readonly life: 'durable' | 'not-durable' | 'auto-delete' | 'expires' | 'exclusive';
  /**
   * With `dead-letters`, messages wait for their TTL in a second queue of the same kind. `at-least-once` adds that
   * strategy. `late-route` has it too, and its dead letters have no route until a consumer comes.
   */
  readonly feature: 'plain' | 'dead-letters' | 'at-least-once' | 'late-route' | 'priorities' | 'single-active';
  readonly messages: 'persistent' | 'transient';
  readonly publisherNode: NodeNumber;
  /**
   * `slow` consumers acknowledge too, but never catch up with a short backlog. A `backlog` lasts for the whole event, even
   * if nothing can be published. With `none`, the queue is read at the end.
   */
  readonly consumers: 'acks' | 'no-acks' | 'slow' | 'backlog' | 'none';
  readonly consumerNodes: readonly NodeNumber[];
}

type Row = readonly [
  Copies,
  leader: NodeNumber,
  QueueCase['life'],
  QueueCase['feature'],
  QueueCase['messages'],
  publisherNode: NodeNumber,
  QueueCase['consumers'],
  consumerNodes: readonly NodeNumber[],
];

const rows: readonly Row[] = [
  ['one', 1, 'durable', 'plain', 'persistent', 3, 'acks', [3]],
  ['one', 1, 'expires', 'priorities', 'transient', 1, 'no-acks', [3]],
  ['one', 1, 'not-durable', 'dead-letters', 'transient', 3, 'none', []],
  ['one', 2, 'auto-delete', 'single-active', 'transient', 2, 'acks', [2, 3]],
  ['one', 2, 'durable', 'plain', 'persistent', 2, 'no-acks', [1]],
  ['one', 2, 'not-durable', 'plain', 'transient', 1, 'none', []],
  ['all-always', 1, 'expires', 'priorities', 'transient', 3, 'acks', [3]],
  ['all-always', 1, 'auto-delete', 'dead-letters', 'persistent', 3, 'no-acks', [3]],
  ['all-always', 1, 'not-durable', 'plain', 'transient', 3, 'none', []],
  ['all-always', 2, 'auto-delete', 'priorities', 'persistent', 1, 'acks', [1]],
  ['all-always', 2, 'durable', 'single-active', 'persistent', 2, 'no-acks', [2, 3]],
  ['all-always', 2, 'durable', 'plain', 'persistent', 2, 'none', []],
  ['all-synced', 1, 'not-durable', 'plain', 'transient', 3, 'acks', [3]],
  ['all-synced', 1, 'auto-delete', 'dead-letters', 'persistent', 3, 'no-acks', [3]],
  ['all-synced', 1, 'not-durable', 'dead-letters', 'persistent', 3, 'none', []],
  ['all-synced', 2, 'expires', 'single-active', 'persistent', 2, 'acks', [2, 3]],
  ['all-synced', 2, 'durable', 'plain', 'persistent', 3, 'no-acks', [1]],
  ['all-synced', 2, 'not-durable', 'priorities', 'persistent', 2, 'none', []],
  ['exactly-always', 1, 'not-durable', 'plain', 'persistent', 1, 'acks', [1]],
  ['exactly-always', 1, 'expires', 'plain', 'persistent', 1, 'no-acks', [3]],
  ['exactly-always', 1, 'not-durable', 'dead-letters', 'persistent', 3, 'none', []],
  ['exactly-always', 2, 'auto-delete', 'single-active', 'persistent', 1, 'acks', [2, 3]],
  ['exactly-always', 2, 'durable', 'priorities', 'transient', 1, 'no-acks', [2]],
  ['exactly-always', 2, 'durable', 'plain', 'persistent', 3, 'none', []],
  ['exactly-synced', 1, 'auto-delete', 'dead-letters', 'persistent', 3, 'acks', [1]],
  ['exactly-synced', 1, 'not-durable', 'single-active', 'transient', 1, 'no-acks', [3, 2]],
  ['exactly-synced', 1, 'durable', 'dead-letters', 'transient', 3, 'none', []],
  ['exactly-synced', 2, 'durable', 'plain', 'persistent', 3, 'acks', [3]],
  ['exactly-synced', 2, 'expires', 'plain', 'transient', 1, 'no-acks', [2]],
  ['exactly-synced', 2, 'durable', 'priorities', 'transient', 1, 'none', []],
  ['nodes-always', 1, 'durable', 'priorities', 'persistent', 1, 'acks', [3]],
  ['nodes-always', 1, 'expires', 'single-active', 'transient', 3, 'no-acks', [3, 2]],
  ['nodes-always', 1, 'not-durable', 'plain', 'transient', 1, 'none', []],
  ['nodes-always', 2, 'auto-delete', 'plain', 'transient', 2, 'acks', [2]],
  ['nodes-always', 2, 'auto-delete', 'dead-letters', 'persistent', 2, 'no-acks', [2]],
  ['nodes-always', 2, 'not-durable', 'priorities', 'transient', 2, 'none', []],
  ['nodes-synced', 1, 'durable', 'plain', 'persistent', 1, 'acks', [1]],
  ['nodes-synced', 1, 'auto-delete', 'single-active', 'persistent', 1, 'no-acks', [1, 3]],
  ['nodes-synced', 1, 'not-durable', 'dead-letters', 'persistent', 3, 'none', []],
  ['nodes-synced', 2, 'expires', 'single-active', 'persistent', 1, 'acks', [2, 3]],
  ['nodes-synced', 2, 'durable', 'dead-letters', 'persistent', 1, 'no-acks', [1]],
  ['nodes-synced', 2, 'not-durable', 'priorities', 'transient', 1, 'none', []],
  ['quorum', 1, 'durable', 'plain', 'transient', 1, 'acks', [3]],
  ['quorum', 1, 'expires', 'single-active', 'persistent', 1, 'no-acks', [3, 2]],
  ['quorum', 1, 'durable', 'plain', 'persistent', 3, 'none', []],
  ['quorum', 2, 'durable', 'dead-letters', 'transient', 2, 'acks', [2]],
  ['quorum', 2, 'durable', 'dead-letters', 'persistent', 2, 'no-acks', [2]],
  ['quorum', 2, 'durable', 'dead-letters', 'persistent', 2, 'none', []],
  // A backlog with a consumer on each side of a partition shows whether a replaced leader still delivers.
  ['all-synced', 1, 'durable', 'plain', 'persistent', 3, 'slow', [1, 3]],
  ['quorum', 1, 'durable', 'plain', 'persistent', 3, 'slow', [1, 3]],
  // Two copies, of which the mirror or the leader is struck.
  ['exactly-synced', 2, 'durable', 'plain', 'persistent', 3, 'backlog', [3]],
  ['nodes-synced', 2, 'durable', 'plain', 'persistent', 2, 'backlog', [2]],
  ['nodes-synced', 1, 'durable', 'plain', 'persistent', 3, 'backlog', [3]],
  ['one', 1, 'exclusive', 'plain', 'transient', 1, 'acks', [1]],
  ['one', 1, 'exclusive', 'plain', 'transient', 3, 'acks', [1]],
  ['one', 3, 'exclusive', 'plain', 'transient', 3, 'acks', [3]],
  ['quorum', 1, 'durable', 'at-least-once', 'persistent', 3, 'acks', [3]],
  ['quorum', 2, 'durable', 'at-least-once', 'persistent', 1, 'acks', [1]],
  ['quorum', 1, 'durable', 'late-route', 'persistent', 3, 'none', []],
];

export const queueCases: readonly QueueCase[] = rows.map(
  ([copies, leader, life, feature, messages, publisherNode, consumers, consumerNodes]) => {
    const clients = [`${messages}@${publisherNode}`, [consumers, ...consumerNodes].join('@')];
    const name = [`${copies}@${leader}`, life, feature, ...clients].join('.');
    return { name, copies, leader, life, feature, messages, publisherNode, consumers, consumerNodes };
  },
);

/** Returns whether a queue has the strategy at-least-once. Its cells are judged only by that promise, without a recording. */
export function promisesNoLoss({ feature }: QueueCase): boolean {
  return feature === 'at-least-once' || feature === 'late-route';
}

/** Returns the nodes that have a copy of the queue before the event. */
export function nodesOf({ copies, leader }: QueueCase): readonly NodeNumber[] {
  if (copies === 'one') return [leader];
  return copies === 'quorum' || copies.startsWith('all') ? [1, 2, 3] : [1, 2];
}
