/**
 * The rows of a replica's log besides its messages: operations above the watermark, publishers, returns,
 * possible holes and wanted messages.
 *
 * Calls only record changes, and `writeRows` adds them to a batch. After a commit without a sync, the next
 * synced commit writes the same operations, publishers and pages again.
 */
import { LazyMap, LazySet } from '../../proto/base/collections/lazy-map.ts';
import { NO_ITEMS, pushed } from '../../proto/base/collections/short-lists.ts';
import { KEYED_ID_MIN } from '../../proto/entry/message.ts';
import type { Operation, PublisherRow } from '../../proto/entry/operation.ts';
import type { WriteBatch } from '../database/key-value.ts';
import { Prefix, rowKey } from '../database/message-keys.ts';
import type { LogStore } from '../messages/log-store.ts';
import type { RangePages } from '../messages/range-pages.ts';
import type { StoredReturns } from '../messages/stored-returns.ts';
import type { HeadRows } from './head-rows.ts';
import { putNumbers, putOperation, putPages, RangeKind } from './replica-rows.ts';
import type { ReplicaStart } from './replica-start.ts';

type TableStore = Pick<LogStore, 'findReturns' | 'returnsOf'>;

export class ReplicaTables {
  private readonly store: TableStore;
  private readonly queueId: number;
  /** The caller of `writeRows` writes them with the head. */
  readonly headRows: HeadRows;
  /** Live transient messages, and holes. */
  readonly lossy: RangePages;
  readonly wanted: RangePages;
  /** Null until a message is requeued. */
  returns: StoredReturns | null;
  readonly publisherIds = new LazySet<number>();
  private readonly changedRows = new LazyMap<number, PublisherRow | null>();
  /** Publishers that were written without a sync. */
  private readonly unsyncedRows = new LazyMap<number, PublisherRow | null>();
  /** Positions of the operations that have a row, written or not, in rising order. */
  private operationsAt: readonly number[];
  private goneOperations: readonly number[] = NO_ITEMS;
  private newOperations: readonly Operation[] = NO_ITEMS;
  /** Operations that were written without a sync. */
  private unsynced: readonly Operation[] = NO_ITEMS;

  constructor(store: TableStore, queueId: number, start: ReplicaStart) {
    this.store = store;
    this.queueId = queueId;
    this.lossy = start.lossy;
    this.wanted = start.wanted;
    this.returns = store.findReturns(queueId);
    this.operationsAt = start.operations.length === 0 ? NO_ITEMS : [...start.operations];
    this.headRows = start.headRows;
    for (const { publisherId } of start.recovered.publishers) this.publisherIds.add(publisherId);
  }

  addOperation(operation: Operation): void {
    if (this.headRows.addOperation(operation)) return;
    this.operationsAt = pushed(this.operationsAt, operation.position);
    this.newOperations = pushed(this.newOperations, operation);
  }

  putRow(row: PublisherRow): void {
    const { publisherId } = row;
    if (row.sequence < 0) {
      this.headRows.dropPublisher(publisherId);
      if (this.publisherIds.delete(publisherId)) this.changedRows.set(publisherId, null);
    } else if (!this.headRows.updatePublisher(row)) {
      this.publisherIds.add(publisherId);
      if (!this.headRows.addPublisher(row)) this.changedRows.set(publisherId, row);
    }
  }

  dropOperations(first: number, last: number): void {
    this.headRows.dropOperations(first, last);
    if (this.operationsAt.length > 0) this.dropOperationRows(first, last);
  }

  private dropOperationRows(first: number, last: number): void {
    const isKept = (position: number): boolean => position < first || position > last;
    if (this.operationsAt.every(isKept)) return;
    // The new operations are the last ones, and have no row to delete.
    const written = this.operationsAt.slice(0, this.operationsAt.length - this.newOperations.length);
    for (const position of written) if (!isKept(position)) this.goneOperations = pushed(this.goneOperations, position);
    this.operationsAt = this.operationsAt.filter(isKept);
    this.newOperations = this.newOperations.filter(({ position }) => isKept(position));
    this.unsynced = this.unsynced.filter(({ position }) => isKept(position));
  }

  openReturns(): StoredReturns {
    this.returns ??= this.store.returnsOf(this.queueId);
    return this.returns;
  }

  private writePublishers(batch: WriteBatch, isSync: boolean): void {
    const { changedRows, unsyncedRows } = this;
    const evicted = isSync ? this.headRows.evictPublisher() : null;
    if (evicted !== null) changedRows.set(evicted.publisherId, evicted);
    if (isSync && unsyncedRows.size > 0) {
      for (const [publisherId, row] of unsyncedRows) {
        if (!changedRows.has(publisherId)) changedRows.set(publisherId, row);
      }
      unsyncedRows.clear();
    }
    if (changedRows.size === 0) return;
    for (const [publisherId, row] of changedRows) {
      const key = rowKey(Prefix.publishers, this.queueId, publisherId);
      if (row === null) batch.delete(key);
      else putNumbers(batch, key, row.sequence, row.position);
      // The deletion of an idempotency key is not remembered for the next sync, because there is no limit to the number
      // of such deletions. If a power failure restores the key, the next new key removes it again.
      if (row === null && publisherId >= KEYED_ID_MIN) unsyncedRows.delete(publisherId);
      else if (!isSync) unsyncedRows.set(publisherId, row);
    }
    changedRows.clear();
  }

  private writeOperations(batch: WriteBatch, isSync: boolean): void {
    if (this.goneOperations.length + this.unsynced.length + this.newOperations.length === 0) return;
    for (const position of this.goneOperations) batch.delete(rowKey(Prefix.operations, this.queueId, position));
    this.goneOperations = NO_ITEMS;
    if (isSync) for (const operation of this.unsynced) putOperation(batch, this.queueId, operation);
    for (const operation of this.newOperations) putOperation(batch, this.queueId, operation);
    this.unsynced = isSync ? NO_ITEMS : this.unsynced.concat(this.newOperations);
    this.newOperations = NO_ITEMS;
  }

  writeRows(batch: WriteBatch, isSync: boolean): void {
    this.writeOperations(batch, isSync);
    this.writePublishers(batch, isSync);
    this.returns?.writeInto(batch);
    putPages(batch, Prefix.replicaRanges, this.queueId, RangeKind.lossy, this.lossy, isSync);
    putPages(batch, Prefix.replicaRanges, this.queueId, RangeKind.wanted, this.wanted, isSync);
  }
}
