/** The lists of objects: their cells, and how they are read. Types only; `tables/` implements them. */
import type { QueueDefinition } from '../../cluster/metadata/definitions.ts';
import type { ClientConnection } from '../broker/front-end/front-end.ts';
import type { LiveQueue } from '../broker/queue/live-queue.ts';

export type TableKind =
  | 'queues'
  | 'exchanges'
  | 'bindings'
  | 'connections'
  | 'channels'
  | 'consumers'
  | 'users'
  | 'vhosts'
  | 'permissions'
  | 'topic-permissions'
  | 'user-permissions'
  | 'user-topic-permissions'
  | 'vhost-limits'
  | 'user-limits'
  | 'feature-flags'
  | 'policies'
  | 'operator-policies';

/** One value in a table. Null is printed as an empty cell; arrays and objects are printed as by rabbitmqctl. */
export type Cell = string | number | boolean | null | readonly unknown[] | { readonly [name: string]: unknown };

/** Selects queues by their node: reachable (`online`), unreachable (`offline`) or this node (`local`). */
export type QueueScope = 'all' | 'online' | 'offline' | 'local';

export interface Table {
  readonly columns: readonly string[];
  /**
   * Rows are created on demand, so that a long list does not block the event loop. The iterable is asynchronous if rows
   * come from other nodes.
   */
  readonly rows: Iterable<readonly Cell[]> | AsyncIterable<readonly Cell[]>;
  /** Sentences that say which data is missing and why. Read them after the last row. */
  readonly notes: readonly string[];
}

export interface TableOperations {
  /**
   * Lists the objects of one kind.
   * @param owner the vhost, or the user if `kind` begins with `user-`. For limits, '' selects all owners.
   * @param columns empty for the default columns
   * @param scope applies to queues; `local` also to connections and channels
   * @throws AdminRefusal bad-columns, no-vhost, no-user
   */
  list(kind: TableKind, owner: string, columns: readonly string[], scope: QueueScope): Table;
}

/** Lists whose rows are spread over the nodes. */
export type SharedKind = 'queues' | 'consumers' | 'connections' | 'channels';

/**
 * Rows of single queues and connections of this node. A node of a later release may request unknown columns; their
 * cells are null.
 */
export interface LocalRows {
  /** @param queue one that this node leads */
  ofQueue(kind: 'queues' | 'consumers', queue: LiveQueue, columns: readonly string[]): Iterable<readonly Cell[]>;
  ofConnection(
    kind: 'connections' | 'channels',
    connection: ClientConnection,
    columns: readonly string[],
  ): Iterable<readonly Cell[]>;
}

/** The local part of the lists of a cluster. */
export interface LocalTables extends TableOperations, LocalRows {
  /** Returns the names of the columns of a list. @throws AdminRefusal bad-columns */
  columnsOf(kind: SharedKind, columns: readonly string[]): readonly string[];
  /** Returns the row of a queue whose leader does not answer. @param nodeName the leader's node, or '' */
  ofDownQueue(definition: QueueDefinition, columns: readonly string[], nodeName: string): Iterable<readonly Cell[]>;
}
