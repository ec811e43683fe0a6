/**
 * The commands of the metadata state machine and their replies. A command is a JSON object, preceded by a
 * format version on disk and between nodes. The table `COMMANDS` gives both the type `Command` and the check of
 * a value from the log.
 *
 * `apply` makes the checks that depend only on metadata, so all nodes agree about them. The proposer makes
 * all other checks (argument types, permissions) before it sends the command. If an object to be declared
 * already exists, the reply `exists` contains it, and the proposer decides whether it is equivalent.
 */
import { isObject } from '../../proto/base/text/json.ts';
import * as rows from './definition-shapes.ts';
import type {
  BindingDefinition,
  ExchangeDefinition,
  NodeTags,
  QueueDefinition,
  UserDefinition,
  VhostDefinition,
} from './definitions.ts';
import type { DiskStart } from './disk-starts.ts';
import {
  DEPTH_MAX,
  describe,
  type Fields,
  flag,
  int,
  list,
  nullable,
  oneOf,
  optional,
  record,
  recordOf,
  type Shape,
  tags,
  text,
  texts,
  type ValueOf,
  type Values,
} from './shape.ts';

/** Identifies a queue by name and id. If the queue was deleted and declared again, the id no longer matches. */
const QUEUE_REF = record({ vhost: text, name: text, id: int });
export type QueueRef = ValueOf<typeof QUEUE_REF>;

const PUT_MODE = oneOf('create', 'put');
const PROMOTE_ON_FAILURE = oneOf('when-synced', 'always');

/**
 * The replicas of a new queue, chosen by the proposer: node ids, the leader first. Null for a queue that lives on one
 * node and has no roster.
 */
const PLACEMENT = record({ replicas: texts, minInSync: int, promoteOnFailure: PROMOTE_ON_FAILURE });
export type Placement = ValueOf<typeof PLACEMENT>;

/** The commands that change the roster of one queue. */
const REPLICATION_COMMANDS = {
  /**
   * Sent by a leader to set the in-sync set. `epoch` and `version` are those of the roster that the decision is based
   * on (rule roster-version).
   */
  'alter-in-sync': {
    queue: QUEUE_REF,
    epoch: int,
    version: int,
    inSync: texts,
    /**
     * Members that have restarted and are not known to be complete yet. Only members that were marked before
     * can be listed.
     */
    marked: texts,
    /**
     * Members that are added or lose their mark, with incarnation and assignment from their joins (rules
     * same-incarnation, assignment-number).
     */
    added: list(record({ nodeId: text, incarnation: int, assignment: int })),
    /** Position of a lone bound that the roster must note (rule lone-note). */
    loneAt: optional(int),
  },
  /**
   * Sets the replicas of a queue. Sent by the controller when policies or nodes change, or by an operator for a
   * quorum queue. `version` is 0 for a queue without a roster.
   */
  'set-replicas': {
    queue: QUEUE_REF,
    version: int,
    replicas: texts,
    minInSync: int,
    promoteOnFailure: PROMOTE_ON_FAILURE,
    /** Number of replicas that the queue should have from now on. Absent: unchanged. */
    size: optional(int),
    /** The move to plan, or null to end the planned one. Absent: unchanged. */
    move: optional(nullable(rows.REPLICA_MOVE)),
  },
  /** Moves the leadership to another member. */
  'move-leader': { queue: QUEUE_REF, epoch: int, version: int, to: text },
  /**
   * Sent by the controller for a queue without a leader: promotes the best of the replicas that have reported the state
   * of their logs (rules vacate-first, best-replica, most-complete).
   */
  'promote-replica': {
    queue: QUEUE_REF,
    epoch: int,
    version: int,
    to: text,
    incarnation: int,
    /**
     * Members of the in-sync set that may have messages that `to` lacks, because only `to` has reported. Absent: none.
     */
    uncompared: optional(texts),
    /** True if `to` is a member that has not finished a sync (rule forget-publishers). Absent: false. */
    isSyncOpen: optional(flag),
  },
  /**
   * Sent by a node whose replica has damaged records. Begins an epoch in which it cannot be elected (rule
   * damage-report).
   */
  'report-damage': { queue: QUEUE_REF, epoch: int, version: int, nodeId: text },
  /** Sent by an operator: removes the note about the promotion that began `epoch`. A later note stays. */
  'dismiss-loss': { queue: QUEUE_REF, epoch: int },
} as const;

/** An alias, which lets `Command` refer to itself. */
type Commands = readonly Command[];
const commands: Shape<Commands> = wrongCommands;
/** The check accepts any commands. `apply` skips those that do not belong here. */
const replicationCommands: Shape<readonly ReplicationCommand[]> = wrongCommands;
/** Every proposer sends the tags, but the check accepts a command without them. */
const sentTags: Shape<NodeTags> = (value, depth) => optional(tags)(value, depth);

/** The fields of each command, by its `type`. */
const COMMANDS = {
  ...REPLICATION_COMMANDS,
  /**
   * The first command of a cluster. Creates the cluster id, the default vhost with its exchanges, and the
   * default user. Refused if the cluster exists.
   */
  'found-cluster': { clusterId: text, name: text, defaults: commands },
  /**
   * Sent by a node at each start, with a higher incarnation. Ends everything that belonged to the former
   * incarnation, and increases the epochs of the queues that the node leads.
   */
  'register-node': {
    node: rows.NODE,
    /** Proves that this disk was in use when the node ran last. Absent in commands of earlier releases. */
    starts: optional(list(recordOf<DiskStart>({ incarnation: int, token: text }))),
    /** The level that the node supports. Absent: `FIRST_FEATURE_LEVEL`. */
    featureLevel: optional(int),
  },
  /**
   * Sent by the controller: this incarnation of the node is considered dead, or has been heard again. With `hasEnded`,
   * the command includes `end-life`.
   */
  'node-down': { nodeId: text, incarnation: int, hasEnded: optional(flag) },
  'node-up': { nodeId: text, incarnation: int },
  /** Sent by the controller when the process has ended or was silent for a minute: deletes the queues that it owns. */
  'end-life': { nodeId: text, incarnation: int },
  /** Sent by a node whose maintenance mode ends: undoes `drain-node`. */
  'revive-node': { nodeId: text, incarnation: int },
  /** Only in the logs of earlier releases: adds the tags of a node that has registered without them. */
  'tag-node': { nodeId: text, incarnation: int, tags: sentTags },
  /** Sent by a node before it stops or leaves the cluster: it leads no new queues, see `NodeDrain`. */
  'drain-node': { nodeId: text, incarnation: int, isLeaving: flag },
  /**
   * Removes a node from the cluster for good. Its exclusive and transient queues are deleted. Queues that it
   * led get another leader, or are deleted if it had the only replica. `isReplaced`: a node with its name is
   * joining with an empty disk.
   */
  'remove-node': { nodeId: text, isReplaced: optional(flag) },
  /** Creates a vhost with its predeclared exchanges. An existing vhost is replaced by `put`, and kept by `create`. */
  'put-vhost': { vhost: rows.VHOST, mode: PUT_MODE },
  /**
   * Changes some fields of a vhost. Two concurrent changes of different fields both take effect, and a vhost
   * that was deleted meanwhile is not created again.
   */
  'change-vhost': { name: text, changes: rows.VHOST_CHANGES },
  /** Deletes a vhost with its exchanges, queues, bindings, policies, permissions and parameters. */
  'delete-vhost': { name: text },
  'put-user': { user: rows.USER, mode: PUT_MODE },
  'change-user': { name: text, changes: rows.USER_CHANGES },
  'delete-user': { name: text },
  'put-permission': { permission: rows.PERMISSION },
  'delete-permission': { user: text, vhost: text },
  'put-topic-permission': { permission: rows.TOPIC_PERMISSION },
  /** If `exchange` is null, deletes all topic permissions of the user in that vhost. */
  'delete-topic-permission': { user: text, vhost: text, exchange: nullable(text) },
  'declare-exchange': { exchange: rows.EXCHANGE },
  /** Also deletes its bindings, and auto-delete exchanges that lose their last binding. */
  'delete-exchange': { vhost: text, name: text, ifUnused: flag },
  /**
   * `apply` sets id, leader, epoch and replication of `queue` and ignores the given values. The leader is the
   * first live node of `placement`, or `nodeId`.
   */
  'declare-queue': { queue: rows.QUEUE, nodeId: text, placement: optional(nullable(PLACEMENT)) },
  /** Deletes the queue with this id, or the queue that has the name now if `id` is null. */
  'delete-queue': { vhost: text, name: text, id: nullable(int) },
  /** Stops or continues the deliveries of a queue. */
  'pause-queue': { queue: QUEUE_REF, isPaused: flag },
  /** Clears `fields` in some groups of a queue, and sets the given ones. It needs the feature `group_settings`. */
  'change-groups': { vhost: text, name: text, groups: list(rows.OWN_GROUP), fields: texts },
  /** Deletes the exclusive queues of a connection that has ended. */
  'end-connection': { nodeId: text, connectionId: text },
  'declare-binding': { binding: rows.BINDING },
  /** Also deletes an auto-delete source exchange with its last binding. */
  'delete-binding': { binding: rows.BINDING },
  'put-policy': { policy: rows.POLICY, isOperator: flag },
  'delete-policy': { vhost: text, name: text, isOperator: flag },
  'put-parameter': { parameter: rows.PARAMETER },
  'delete-parameter': { component: text, vhost: text, name: text },
  /** Also removes the sessions that have expired at `nowMs`. */
  'open-session': { session: rows.SESSION, nowMs: int },
  /**
   * Changes a session if it exists. The later expiry applies. The credentials are replaced only if the new version is
   * higher.
   */
  'renew-session': { session: rows.SESSION },
  'end-sessions': { ids: texts },
  /** Refused unless `session.version` is the version of the stored record, or 0 if there is none. */
  'put-mqtt-session': { session: rows.MQTT_SESSION },
  /** Deletes the record with this version, and the queues and subscriptions of its session. */
  'end-mqtt-session': { vhost: text, clientId: text, version: int },
  /** Gives up the tasks with these epochs, and takes those of `claimed` that have no live owner. */
  'assign-tasks': {
    nodeId: text,
    incarnation: int,
    released: list(record({ key: text, epoch: int })),
    claimed: texts,
    /** The ids of nodes that do not count as live owners. */
    stalled: optional(texts),
  },
  'set-cluster-name': { name: text },
  /** Sent when every member supports `level`. Never lowers the level of the cluster. */
  'raise-feature-level': { level: int },
  /**
   * Parts of a large change that is applied completely or not at all. They are numbered from 0, have at most
   * about 256 KiB each, and take effect with `batch-commit`. `batchId` begins with the sender's node id and a
   * slash. When that node registers again, its unfinished batches are dropped.
   */
  'batch-part': { batchId: text, part: int, commands },
  'batch-commit': { batchId: text, parts: int },
  'batch-abort': { batchId: text },
  /** Several commands, applied completely or not at all. */
  batch: { commands },
  /** Changes of several queues, each applied independently of the others. The reply is always `ok`. */
  each: { commands: replicationCommands },
} as const;

type CommandIn<Table> = { [Type in keyof Table]: { readonly type: Type } & Values<Table[Type]> }[keyof Table];

export type Command = CommandIn<typeof COMMANDS>;
export type ReplicationCommand = CommandIn<typeof REPLICATION_COMMANDS>;
export type AlterInSync = Extract<Command, { type: 'alter-in-sync' }>;
export type SetReplicas = Extract<Command, { type: 'set-replicas' }>;
export type MoveLeader = Extract<Command, { type: 'move-leader' }>;
export type PromoteReplica = Extract<Command, { type: 'promote-replica' }>;
export type ReportDamage = Extract<Command, { type: 'report-damage' }>;
export type DismissLoss = Extract<Command, { type: 'dismiss-loss' }>;

const SHAPES = new Map(Object.entries<Fields>(COMMANDS).map(([type, fields]) => [type, record(fields)]));

/**
 * Returns null if `value` is a command, otherwise a description of the problem. `apply` relies on this check, so a
 * command of a later release gets a reply instead of stopping the node.
 */
export function whatIsWrong(value: unknown, depth = 0): string | null {
  if (!isObject(value)) return `expected a command, got ${describe(value)}`;
  const shape = typeof value.type === 'string' ? SHAPES.get(value.type) : undefined;
  if (shape === undefined) return `unknown command ${describe(value.type)}`;
  const wrong = shape(value, depth);
  return wrong === null ? null : `${value.type}${wrong}`;
}

function wrongCommands(value: unknown, depth: number): string | null {
  if (!Array.isArray(value)) return `: expected a list of commands, got ${describe(value)}`;
  if (depth >= DEPTH_MAX) return `: lists of commands are nested more than ${DEPTH_MAX} deep`;
  for (const [i, command] of value.entries()) {
    const wrong = whatIsWrong(command, depth + 1);
    if (wrong !== null) return `[${i}]: ${wrong}`;
  }
  return null;
}

/** Combines changes of several queues into one command. */
export function together(commands: readonly ReplicationCommand[]): Command {
  return commands.length === 1 ? commands[0]! : { type: 'each', commands };
}

export type CommandReply =
  | { readonly type: 'ok' }
  /**
   * `index` is the index of the command. For a queue it is the queue's id, which can be higher if one batch declares
   * several queues.
   */
  | { readonly type: 'created'; readonly index: number }
  /** The object already exists. The proposer compares it with its own. */
  | {
      readonly type: 'exists';
      readonly existing: ExchangeDefinition | QueueDefinition | BindingDefinition | VhostDefinition | UserDefinition;
    }
  /** `what` names the object as RabbitMQ does: `queue 'q' in vhost '/'`, `exchange 'x' in vhost '/'`, `user 'u'`. */
  | { readonly type: 'not-found'; readonly what: string }
  | { readonly type: 'in-use' }
  /** The command was declined. The text is for people (limit reached, reserved, invalid). */
  | { readonly type: 'refused'; readonly reason: string }
  /** A command of a batch failed, so none of them was applied. `at` is the index of that command. */
  | { readonly type: 'batch-refused'; readonly at: number; readonly reply: CommandReply };
