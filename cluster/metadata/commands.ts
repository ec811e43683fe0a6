/**
 * The commands of the metadata state machine and their replies. A command is a JSON object, preceded by a
 * format version on disk and between nodes.
 *
 * `apply` makes the checks that depend only on metadata, so all nodes agree about them. The proposer makes
 * all other checks (argument types, permissions) before it sends the command. If an object to be declared
 * already exists, the reply `exists` contains it, and the proposer decides whether it is equivalent.
 */
import type {
  BindingDefinition,
  ExchangeDefinition,
  MqttSessionRecord,
  NodeDefinition,
  NodeTags,
  ParameterDefinition,
  PermissionDefinition,
  PolicyDefinition,
  QueueDefinition,
  ReplicaMove,
  TopicPermissionDefinition,
  UserDefinition,
  VhostDefinition,
  WebSession,
} from './definitions.ts';
import type { DiskStart } from './disk-starts.ts';

/** Identifies a queue by name and id. If the queue was deleted and declared again, the id no longer matches. */
export interface QueueRef {
  readonly vhost: string;
  readonly name: string;
  readonly id: number;
}

/**
 * The replicas of a new queue, chosen by the proposer: node ids, the leader first. Null for a queue that lives on one
 * node and has no replication record.
 */
export interface Placement {
  readonly replicas: readonly string[];
  readonly minInSync: number;
  readonly promoteOnFailure: 'when-synced' | 'always';
}

/**
 * Sent by a leader to set the in-sync set. `epoch` and `version` are those of the record that the decision is based on
 * (rule 10).
 */
export interface AlterInSync {
  readonly type: 'alter-in-sync';
  readonly queue: QueueRef;
  readonly epoch: number;
  readonly version: number;
  readonly inSync: readonly string[];
  /**
   * Members that have restarted and are not known to be complete yet. Only members that were marked before
   * can be listed.
   */
  readonly marked: readonly string[];
  /** Members that are added or lose their mark, with the incarnation and assignment from their joins (rules 12, 15). */
  readonly added: readonly { readonly nodeId: string; readonly incarnation: number; readonly assignment: number }[];
}

/**
 * Sets the replicas of a queue. Sent by the controller when policies or nodes change, or by an operator for a
 * quorum queue. `version` is 0 for a queue without a record.
 */
export interface SetReplicas {
  readonly type: 'set-replicas';
  readonly queue: QueueRef;
  readonly version: number;
  readonly replicas: readonly string[];
  readonly minInSync: number;
  readonly promoteOnFailure: 'when-synced' | 'always';
  /** Number of replicas that the queue should have from now on. Absent: unchanged. */
  readonly size?: number;
  /** The move to plan, or null to end the planned one. Absent: unchanged. */
  readonly move?: ReplicaMove | null;
}

/** Moves the leadership to another member. */
export interface MoveLeader {
  readonly type: 'move-leader';
  readonly queue: QueueRef;
  readonly epoch: number;
  readonly version: number;
  readonly to: string;
}

/**
 * Sent by the controller for a queue without a leader: promotes the best of the replicas that have reported the state
 * of their logs (rules 37, 38, 42).
 */
export interface PromoteReplica {
  readonly type: 'promote-replica';
  readonly queue: QueueRef;
  readonly epoch: number;
  readonly version: number;
  readonly to: string;
  readonly incarnation: number;
  /**
   * Members of the in-sync set that may have messages that `to` lacks, because only `to` has reported. Absent: none.
   */
  readonly uncompared?: readonly string[];
  /** True if `to` is a member that has not finished a sync (rule 40). Absent: false. */
  readonly isSyncOpen?: boolean;
}

/** Sent by a node whose replica has damaged records. Begins an epoch in which it cannot be elected (rule 44). */
export interface ReportDamage {
  readonly type: 'report-damage';
  readonly queue: QueueRef;
  readonly epoch: number;
  readonly version: number;
  readonly nodeId: string;
}

/** Sent by an operator: removes the note about the promotion that began `epoch`. A later note stays. */
export interface DismissLoss {
  readonly type: 'dismiss-loss';
  readonly queue: QueueRef;
  readonly epoch: number;
}

export type ReplicationCommand = AlterInSync | SetReplicas | MoveLeader | PromoteReplica | ReportDamage | DismissLoss;

export type Command =
  | ReplicationCommand
  /**
   * The first command of a cluster. Creates the cluster id, the default vhost with its exchanges, and the
   * default user. Refused if the cluster exists.
   */
  | {
      readonly type: 'found-cluster';
      readonly clusterId: string;
      readonly name: string;
      readonly defaults: readonly Command[];
    }
  /**
   * Sent by a node at each start, with a higher incarnation. Ends everything that belonged to the former
   * incarnation, and increases the epochs of the queues that the node leads. `starts` proves that this disk
   * was in use when the node ran last. Absent in commands of earlier releases. `featureLevel` is the level
   * that the node supports. Absent: `FIRST_FEATURE_LEVEL`.
   */
  | {
      readonly type: 'register-node';
      readonly node: NodeDefinition;
      readonly starts?: readonly DiskStart[];
      readonly featureLevel?: number;
    }
  /** Sent by the controller: this incarnation of the node is considered dead, or has been heard again. */
  | { readonly type: 'node-down'; readonly nodeId: string; readonly incarnation: number }
  | { readonly type: 'node-up'; readonly nodeId: string; readonly incarnation: number }
  /** Sent by the controller when the process is gone for good: deletes its exclusive and transient queues. */
  | { readonly type: 'end-life'; readonly nodeId: string; readonly incarnation: number }
  /** Sent by a node whose maintenance mode ends: undoes `drain-node`. Needs the feature `revived_nodes`. */
  | { readonly type: 'revive-node'; readonly nodeId: string; readonly incarnation: number }
  /** Sent by a node that has registered before the feature `node_zones` was enabled, and so without its tags. */
  | { readonly type: 'tag-node'; readonly nodeId: string; readonly incarnation: number; readonly tags: NodeTags }
  /** Sent by a node before it stops or leaves the cluster: it leads no new queues, see `NodeDrain`. */
  | {
      readonly type: 'drain-node';
      readonly nodeId: string;
      readonly incarnation: number;
      readonly isLeaving: boolean;
    }
  /**
   * Removes a node from the cluster for good. Its exclusive and transient queues are deleted. Queues that it
   * led get another leader, or are deleted if it had the only replica. `isReplaced`: a node with its name is
   * joining with an empty disk.
   */
  | { readonly type: 'remove-node'; readonly nodeId: string; readonly isReplaced?: boolean }
  /** Creates a vhost with its predeclared exchanges. An existing vhost is replaced by `put`, and kept by `create`. */
  | { readonly type: 'put-vhost'; readonly vhost: VhostDefinition; readonly mode: 'create' | 'put' }
  /**
   * Changes some fields of a vhost. Two concurrent changes of different fields both take effect, and a vhost
   * that was deleted meanwhile is not created again.
   */
  | { readonly type: 'change-vhost'; readonly name: string; readonly changes: Partial<Omit<VhostDefinition, 'name'>> }
  /** Deletes a vhost with its exchanges, queues, bindings, policies, permissions and parameters. */
  | { readonly type: 'delete-vhost'; readonly name: string }
  | { readonly type: 'put-user'; readonly user: UserDefinition; readonly mode: 'create' | 'put' }
  | { readonly type: 'change-user'; readonly name: string; readonly changes: Partial<Omit<UserDefinition, 'name'>> }
  | { readonly type: 'delete-user'; readonly name: string }
  | { readonly type: 'put-permission'; readonly permission: PermissionDefinition }
  | { readonly type: 'delete-permission'; readonly user: string; readonly vhost: string }
  | { readonly type: 'put-topic-permission'; readonly permission: TopicPermissionDefinition }
  /** If `exchange` is null, deletes all topic permissions of the user in that vhost. */
  | {
      readonly type: 'delete-topic-permission';
      readonly user: string;
      readonly vhost: string;
      readonly exchange: string | null;
    }
  | { readonly type: 'declare-exchange'; readonly exchange: ExchangeDefinition }
  /** Also deletes its bindings, and auto-delete exchanges that lose their last binding. */
  | { readonly type: 'delete-exchange'; readonly vhost: string; readonly name: string; readonly ifUnused: boolean }
  /**
   * `apply` sets id, leader, epoch and replication of `queue` and ignores the given values. The leader is the
   * first live node of `placement`, or `nodeId`.
   */
  | {
      readonly type: 'declare-queue';
      readonly queue: QueueDefinition;
      readonly nodeId: string;
      readonly placement?: Placement | null;
    }
  /** Deletes the queue with this id, or the queue that has the name now if `id` is null. */
  | { readonly type: 'delete-queue'; readonly vhost: string; readonly name: string; readonly id: number | null }
  /** Stops or continues the deliveries of a queue. Needs the feature `work_queues`. */
  | { readonly type: 'pause-queue'; readonly queue: QueueRef; readonly isPaused: boolean }
  /** Deletes the exclusive queues of a connection that has ended. */
  | { readonly type: 'end-connection'; readonly nodeId: string; readonly connectionId: string }
  | { readonly type: 'declare-binding'; readonly binding: BindingDefinition }
  /** Also deletes an auto-delete source exchange with its last binding. */
  | { readonly type: 'delete-binding'; readonly binding: BindingDefinition }
  | { readonly type: 'put-policy'; readonly policy: PolicyDefinition; readonly isOperator: boolean }
  | { readonly type: 'delete-policy'; readonly vhost: string; readonly name: string; readonly isOperator: boolean }
  | { readonly type: 'put-parameter'; readonly parameter: ParameterDefinition }
  | { readonly type: 'delete-parameter'; readonly component: string; readonly vhost: string; readonly name: string }
  /** Also removes the sessions that have expired at `nowMs`. */
  | { readonly type: 'open-session'; readonly session: WebSession; readonly nowMs: number }
  /**
   * Changes a session if it exists. The later expiry applies. The credentials are replaced only if the new version is
   * higher.
   */
  | { readonly type: 'renew-session'; readonly session: WebSession }
  | { readonly type: 'end-sessions'; readonly ids: readonly string[] }
  /** Refused unless `session.version` is the version of the stored record, or 0 if there is none. */
  | { readonly type: 'put-mqtt-session'; readonly session: MqttSessionRecord }
  /** Deletes the record with this version, and the queues and subscriptions of its session. */
  | { readonly type: 'end-mqtt-session'; readonly vhost: string; readonly clientId: string; readonly version: number }
  /** Gives up the tasks with these epochs, and takes those of `claimed` that have no live owner. */
  | {
      readonly type: 'assign-tasks';
      readonly nodeId: string;
      readonly incarnation: number;
      readonly released: readonly { readonly key: string; readonly epoch: number }[];
      readonly claimed: readonly string[];
    }
  | { readonly type: 'set-cluster-name'; readonly name: string }
  /** Sent when every member supports `level`. Never lowers the level of the cluster. */
  | { readonly type: 'raise-feature-level'; readonly level: number }
  /**
   * Parts of a large change that is applied completely or not at all. They are numbered from 0, have at most
   * about 256 KiB each, and take effect with `batch-commit`. `batchId` begins with the sender's node id and a
   * slash. When that node registers again, its unfinished batches are dropped.
   */
  | {
      readonly type: 'batch-part';
      readonly batchId: string;
      readonly part: number;
      readonly commands: readonly Command[];
    }
  | { readonly type: 'batch-commit'; readonly batchId: string; readonly parts: number }
  | { readonly type: 'batch-abort'; readonly batchId: string }
  /** Several commands, applied completely or not at all. */
  | { readonly type: 'batch'; readonly commands: readonly Command[] }
  /** Changes of several queues, each applied independently of the others. The reply is always `ok`. */
  | { readonly type: 'each'; readonly commands: readonly ReplicationCommand[] };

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
