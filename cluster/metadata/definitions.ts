/**
 * Types of the rows in the metadata: definitions of everything that operators and clients declare. They are
 * immutable JSON values; a change replaces the object.
 *
 * `node/broker/topology` creates the live objects (queues with messages, exchanges with routing tables) from
 * these.
 */
import type { FieldTable } from '../../proto/amqp091/field-table.ts';

export interface VhostDefinition {
  readonly name: string;
  readonly description: string;
  readonly tags: readonly string[];
  /** Queue type for declares that name none: 'classic', 'quorum' or null for the node's default. */
  readonly defaultQueueType: string | null;
  readonly isTracing: boolean;
  /** -1 for no limit. */
  readonly maxConnections: number;
  readonly maxQueues: number;
  /** True if the vhost cannot be deleted. */
  readonly isProtected?: boolean;
}

export const PBKDF2_ALGORITHM = 'rabbit_password_hashing_pbkdf2_sha256';

export interface UserDefinition {
  readonly name: string;
  /** base64(salt 4 bytes + hash(salt + password)); empty for a user who cannot log in with a password. */
  readonly passwordHash: string;
  /** RabbitMQ's names: rabbit_password_hashing_sha256, ..._sha512, ..._md5, ..._pbkdf2_sha256. */
  readonly hashingAlgorithm: string;
  readonly tags: readonly string[];
  /** -1 for no limit. */
  readonly maxConnections: number;
  readonly maxChannels: number;
}

/** Key in its table: JSON.stringify([user, vhost]). */
export interface PermissionDefinition {
  readonly user: string;
  readonly vhost: string;
  readonly configure: string;
  readonly write: string;
  readonly read: string;
}

/** Key: JSON.stringify([user, vhost, exchange]). */
export interface TopicPermissionDefinition {
  readonly user: string;
  readonly vhost: string;
  readonly exchange: string;
  readonly write: string;
  readonly read: string;
}

/** Key: JSON.stringify([vhost, name]). */
export interface ExchangeDefinition {
  readonly vhost: string;
  readonly name: string;
  readonly type: string;
  readonly isDurable: boolean;
  readonly isAutoDelete: boolean;
  readonly isInternal: boolean;
  readonly arguments: FieldTable;
  /** User who declared it. */
  readonly user: string;
}

/** Owner of a transient or exclusive object, which is deleted when the owner ends. */
export interface Owner {
  readonly nodeId: string;
  readonly incarnation: number;
  /** Connection id for exclusive queues. Null for objects that end with the incarnation. */
  readonly connectionId: string | null;
}

/** A replica of a queue. */
export interface ReplicaDefinition {
  readonly nodeId: string;
  /**
   * Version of the roster that added this replica. A replica that is removed and added again has another
   * number (rule assignment-number).
   */
  readonly assignment: number;
}

/** The planned replacement of the replica on one node by a new one on another node. */
export interface ReplicaMove {
  readonly from: string;
  readonly to: string;
}

/** The replicated part of a queue's roster. */
export interface QueueReplication {
  /** Increased by each change of the queue's roster, including elections (rule roster-version). */
  readonly version: number;
  /** In the order in which they were added. */
  readonly replicas: readonly ReplicaDefinition[];
  /** Node ids of the replicas that have every confirmed message. Only they can be elected leader. */
  readonly inSync: readonly string[];
  /** Members of `inSync` that have restarted and may lack messages (rules restart-mark and compare-first). */
  readonly marked: readonly string[];
  /** Minimum number of disc members that stay in the set when it shrinks (rule min-in-sync). */
  readonly minInSync: number;
  /** What to do if no member of `inSync` is alive: wait for one, or promote another replica (rule vacate-first). */
  readonly promoteOnFailure: 'when-synced' | 'always';
  /**
   * Replicas that were absent when a single member was promoted (rule most-complete). Any message in their logs may
   * have been confirmed. The field is absent if there are none.
   */
  readonly uncompared?: readonly string[];
  /**
   * Number of members that a quorum queue should have, set when an operator adds or removes a member. Absent: the
   * queue's arguments and policy decide.
   */
  readonly size?: number;
  /** Planned by `rebalance`. It has begun when `to` is one of the replicas. */
  readonly move?: ReplicaMove;
  /**
   * Number of disc members that `inSync` must reach before the leader commits again (rule min-in-sync). Absent: it has
   * enough.
   */
  readonly neededCount?: number;
  /** Names of the nodes that have lost their replica with their disk, and are not in sync again. Absent: none. */
  readonly lostDisks?: readonly string[];
  /** The last promotion that may have lost confirmed messages. Absent: none, or an operator has dismissed it. */
  readonly loss?: { readonly nodeName: string; readonly epoch: number };
  /**
   * The last bound that a leader has used without a commit. A log that lacks it has no valid bound (rule lone-note).
   */
  readonly loneBound?: { readonly epoch: number; readonly position: number };
}

/** Key: JSON.stringify([vhost, name]). */
export interface QueueDefinition {
  /**
   * Index of the command that declared the queue, or the next free number if a batch declares several. Never
   * used again.
   */
  readonly id: number;
  readonly vhost: string;
  readonly name: string;
  readonly type: 'classic' | 'quorum' | 'stream';
  readonly isDurable: boolean;
  readonly isExclusive: boolean;
  readonly isAutoDelete: boolean;
  readonly arguments: FieldTable;
  readonly user: string;
  /** Null for durable queues, and for those with `replication`. */
  readonly owner: Owner | null;
  /**
   * Node id of the leader, '' while there is none (rule vacate-first). The epoch increases whenever the leadership
   * changes or the leader registers again.
   */
  readonly leader: string;
  readonly epoch: number;
  /** Null for a queue without a replicated log. Its only copy is on `leader`. */
  readonly replication: QueueReplication | null;
  /** The exchange that stores messages in this internal queue. The queue is deleted with it. */
  readonly exchange?: string;
  /** The queue was declared over HTTP, and the broker has added `x-queue-type` to its arguments. */
  readonly hasAddedType?: true;
  /** An operator has stopped the deliveries. */
  readonly isPaused?: true;
  /** The message groups that have settings of their own, sorted by key. Absent if there are none. */
  readonly groups?: readonly OwnGroup[];
}

/** The fields have the names that operators use. */
export interface OwnGroup {
  /** As `list_message_groups` shows it. */
  readonly key: string;
  readonly rate?: number;
  readonly concurrency?: number;
  readonly 'max-length'?: number;
  readonly paused?: boolean;
}

/** Key: JSON.stringify([vhost, source, kind, destination, routingKey, argumentsKey]). */
export interface BindingDefinition {
  readonly vhost: string;
  readonly source: string;
  readonly destinationKind: 'queue' | 'exchange';
  readonly destination: string;
  readonly routingKey: string;
  readonly arguments: FieldTable;
  /** The last user who has bound it. A topic permission of this user can suspend the binding. */
  readonly user: string;
  /** True if a token or a login server gave that user its rights. Absent also if an earlier release stored the binding. */
  readonly isExternal?: boolean;
  /** Greater for a later binding. `apply` sets it if the type of the source needs it (`binding-order.ts`). */
  readonly order?: number;
}

/** Key: JSON.stringify([vhost, name]). Operator policies have their own table. */
export interface PolicyDefinition {
  readonly vhost: string;
  readonly name: string;
  readonly pattern: string;
  readonly applyTo: string;
  readonly definition: Readonly<Record<string, unknown>>;
  readonly priority: number;
  /** Message time from which its `message-ttl` applies (`policy-ttl.ts`). Absent if an earlier release set the policy. */
  readonly ttlSinceMs?: number;
}

/** Key: JSON.stringify([component, vhost, name]); vhost '' for global parameters. */
export interface ParameterDefinition {
  readonly component: string;
  readonly vhost: string;
  readonly name: string;
  readonly value: unknown;
  /**
   * The user whose permissions its effects have; empty for all permissions. Absent if a release before 0.8.0 has
   * stored it, or if that user's login was revoked. The parameter is then paused.
   */
  readonly user?: string;
  /** The entry of `auth_backends` that accepted `user`. Absent if a release before 0.10.0 has stored it. */
  readonly backend?: string;
  /** True for a link from the backup of another cluster, until the operator starts it. */
  readonly isHeld?: true;
}

/** A login to the web UI. */
export interface WebSession {
  readonly id: string;
  readonly user: string;
  /** Wall clock. Activity of the user moves it forward. */
  readonly expiresAtMs: number;
  /** Increases with each change of `sealed`. */
  readonly version: number;
  /** The credentials, encrypted with a key that only the browser stores. */
  readonly sealed: string;
}

/** An MQTT session that is persistent, or has a will or shared subscriptions. Key: JSON.stringify([vhost, clientId]). */
export interface MqttSessionRecord {
  readonly vhost: string;
  readonly clientId: string;
  /** Index of the command that last changed the record. */
  readonly version: number;
  /** The node that publishes the will and ends the session, and the client's connection if it has one. */
  readonly owner: Owner;
  /** In message time. Null while the client is connected. */
  readonly disconnectedAtMs: number | null;
  /** Null: the session never expires. */
  readonly expirySeconds: number | null;
  readonly will: StoredWill | null;
  /** The queues of its shared subscriptions. */
  readonly sharedQueues: readonly string[];
  /**
   * True from the time when a subscription is deleted with its exchange or queue until the client connects again.
   * Setting it does not change the version. A command that omits this field leaves it unchanged, and false clears it.
   */
  readonly hasLostSubscriptions?: boolean;
}

export interface StoredWill {
  readonly user: string;
  readonly topic: string;
  readonly qos: number;
  readonly isRetain: boolean;
  readonly delaySeconds: number;
  /** The encoded MQTT 5 properties and the payload, in base64. */
  readonly properties: string;
  readonly payload: string;
  /** True if the owner of the record has published it, and keeps it in memory for a queue. */
  readonly isSent?: boolean;
}

/**
 * Set by a node that is about to stop or leave. It leads no new queues, and other nodes take over those that
 * it leads.
 */
export interface NodeDrain {
  /** Index of the command. If several nodes leave, they do so in this order. */
  readonly since: number;
  /** True if the node leaves the cluster for good. Its replicas are then moved to other nodes too. */
  readonly isLeaving: boolean;
}

/** The settings `node_tags.*` of a node, by the name of the tag. */
export type NodeTags = Readonly<Record<string, string>>;

/** Key: node id. */
export interface NodeDefinition {
  /** Random, permanent id of the data directory. */
  readonly nodeId: string;
  /** The name that people see: name@host. */
  readonly name: string;
  readonly kind: 'disc' | 'ram';
  /** Number of the start. Increases with each start. */
  readonly incarnation: number;
  readonly version: string;
  /** Random token of the start that registered last, see disk-starts.ts. Absent if an earlier release registered. */
  readonly startToken?: string;
  /** Port for connections of other nodes, on the host in `name`. Absent if there is none. */
  readonly port?: number;
  /** Absent if there are none. */
  readonly tags?: NodeTags;
  /** False while the cluster considers the node dead. Set by apply. Absent: alive. */
  readonly isUp?: boolean;
  /** Set by `apply` for a node that is down and not expected back soon, see `isOnlySilent`. */
  readonly hasEnded?: true;
  /**
   * Set by `apply`, and kept until the node registers again. A registration contains this field if the node returns
   * only to leave the cluster.
   */
  readonly drain?: NodeDrain;
  /**
   * Index of the command that first registered the node, which gives the order in which nodes joined. Set by `apply`,
   * and omitted if it is 0.
   */
  readonly joinedAt?: number;
}

/** The owner of a task of a plugin. A task without an owner has no record. */
export interface TaskRecord {
  readonly key: string;
  readonly nodeId: string;
  readonly incarnation: number;
  /** Index of the command that claimed the task. */
  readonly epoch: number;
  /** True if the former owner has not released the task, and may still be running it. */
  readonly isTakenOver: boolean;
}

/** All tables of the metadata and the types of their rows. */
export interface MetadataTables {
  readonly vhosts: VhostDefinition;
  readonly users: UserDefinition;
  readonly permissions: PermissionDefinition;
  readonly topicPermissions: TopicPermissionDefinition;
  readonly exchanges: ExchangeDefinition;
  readonly queues: QueueDefinition;
  readonly bindings: BindingDefinition;
  readonly policies: PolicyDefinition;
  readonly operatorPolicies: PolicyDefinition;
  readonly parameters: ParameterDefinition;
  readonly sessions: WebSession;
  readonly mqttSessions: MqttSessionRecord;
  readonly tasks: TaskRecord;
  readonly nodes: NodeDefinition;
  /** Has a single row, with the key 'cluster'. */
  readonly cluster: {
    readonly clusterId: string;
    readonly name: string;
    /** The level that every member supports, see features.ts. Absent: `FIRST_FEATURE_LEVEL`. */
    readonly featureLevel?: number;
    /** The highest queue id when the replay rule `workQueues` began. Absent if there was no queue. */
    readonly lastQueueIdBeforeWork?: number;
  };
}

export type TableName = keyof MetadataTables;

/** One changed row of an applied command. `before` is null for a new row, `after` for a deleted one. */
export type Change = {
  [T in TableName]: {
    readonly table: T;
    readonly key: string;
    readonly before: MetadataTables[T] | null;
    readonly after: MetadataTables[T] | null;
  };
}[TableName];

/** Returns the key of a row that is identified by several words. */
export function rowKey(...words: readonly string[]): string {
  return JSON.stringify(words);
}

/**
 * Returns the name of a group of rows that share two words. Only for use in memory; several times faster than
 * `rowKey`.
 */
export function groupKey(first: string, second: string): string {
  return `${first.length} ${first}${second}`;
}
