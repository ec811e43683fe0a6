/**
 * The interface through which a node reads and changes the metadata. Reads use the local copy and return
 * immediately. Changes are proposed to the metadata log, and answered when they have been applied.
 *
 * AMQP, definitions and the admin service all use it.
 */
import type { Command, CommandReply } from './metadata/commands.ts';
import type { Change, MetadataTables, TableName } from './metadata/definitions.ts';

export interface MetadataView {
  get<T extends TableName>(table: T, key: string): MetadataTables[T] | null;
  /** Returns a live view in insertion order. Do not await between two rows: the table may change meanwhile. */
  rows<T extends TableName>(table: T): IterableIterator<MetadataTables[T]>;
  size(table: TableName): number;
  /** Returns the bindings of one source exchange, or of one destination, without a scan of all bindings. */
  bindingsFrom(vhost: string, source: string): Iterable<MetadataTables['bindings']>;
  bindingsTo(vhost: string, kind: 'queue' | 'exchange', destination: string): Iterable<MetadataTables['bindings']>;
  /** Returns the queues or exchanges of one vhost, without a scan of all of them. Omits internal queues. */
  queuesOf(vhost: string): Iterable<MetadataTables['queues']>;
  exchangesOf(vhost: string): Iterable<MetadataTables['exchanges']>;
  queueCount(vhost: string): number;
  exclusiveQueuesOf(nodeId: string, connectionId: string): Iterable<MetadataTables['queues']>;
}

/** Returns the number of queues in all vhosts, without internal queues. */
export function totalQueueCount(view: MetadataView): number {
  let count = 0;
  for (const { name } of view.rows('vhosts')) count += view.queueCount(name);
  return count;
}

export interface MetadataListener {
  /** Called synchronously after each applied command, in log order. `index` is the index of the command. */
  onChanges(changes: readonly Change[], index: number): void;
  /** Called before a slice of a long command. Returns how many of these changes fit into one turn, at least one. */
  countForTurn?(changes: readonly Change[]): number;
}

export interface MetadataClient {
  readonly view: MetadataView;
  /** Index of the last applied command. */
  readonly appliedIndex: number;
  /**
   * Proposes `command`. Resolves when this node has applied it and the listeners have seen its changes. An
   * expected refusal (already exists, in use, limit) is a reply, not an exception.
   *
   * @throws MetadataUnavailable if the log can't accept changes now (no majority, disk full, stopping)
   */
  propose(command: Command): Promise<CommandReply>;
  /**
   * Checks whether this node is up to date. Call this before you answer a client from the local copy. Returns null if
   * this node has applied every change that a client of any node may have been told about. Otherwise, this node is
   * behind, and the promise resolves when it has caught up, or after two seconds.
   */
  catchUp(): Promise<void> | null;
  subscribe(listener: MetadataListener): void;
}

export class MetadataUnavailable extends Error {
  /** Whether the change may have been made, or may still be made. If false, it has no effect. */
  readonly mayTakeEffect: boolean;

  constructor(reason: string, mayTakeEffect = false) {
    super(reason);
    this.name = 'MetadataUnavailable';
    this.mayTakeEffect = mayTakeEffect;
  }
}
