/**
 * The log of a stream without a roster of replicas, as on a single node. Everything on its disk is committed. The files
 * are those of a replica, so nothing is converted when the stream gets followers.
 */
import type { LeaderLog } from '../../../cluster/replication/leader-log.ts';
import { Replica, type ReplicaOwner } from '../../../cluster/replication/replica.ts';
import { Operation, OperationKind } from '../../../proto/entry/operation.ts';
import type { SegmentStore } from '../../../storage/segments/segment-store.ts';

/** What a stream needs from a LeaderLog. */
export type LogWriter = Pick<
  LeaderLog,
  'replica' | 'epoch' | 'isSole' | 'nextPosition' | 'watermark' | 'admit' | 'entryRoom' | 'publish' | 'settle' | 'hurry'
>;

export class SoloLog implements LogWriter, ReplicaOwner {
  readonly replica: Replica;
  readonly epoch: number;
  readonly isSole = true;
  readonly isShared = false;
  onCommitted: (watermark: number) => void = () => {};

  constructor(store: SegmentStore, queueId: number, epoch: number) {
    this.replica = new Replica(queueId, store, 0);
    this.replica.owner = this;
    this.epoch = epoch;
    // After accepted damage, no other replica can supply the lost entries.
    if (this.replica.isSyncOpen) this.replica.endSync();
  }

  get nextPosition(): number {
    return this.replica.last + 1;
  }

  get watermark(): number {
    return this.replica.watermark;
  }

  admit(publisherId: number, sequence: number): number {
    return this.replica.publishers.positionOf(publisherId, sequence);
  }

  entryRoom(bytes: number): Buffer {
    return Buffer.allocUnsafe(bytes);
  }

  publish(isPersistent: boolean, publisherId: number, sequence: number, entry: Buffer): number {
    return this.append(Operation.publish(this.epoch, this.nextPosition, isPersistent, publisherId, sequence, entry));
  }

  settle(isPersistent: boolean, ranges: readonly number[]): number {
    return this.append(Operation.of(OperationKind.settle, this.epoch, this.nextPosition, isPersistent, ranges));
  }

  private append(operation: Operation): number {
    this.replica.append(operation);
    return operation.position;
  }

  /** Nothing to do, because no write is delayed. */
  hurry(): void {}

  onStored(position: number): void {
    this.replica.commit(position);
    this.onCommitted(this.watermark);
  }

  /** Never called: only followers use `Replica.read`. */
  onRead(): void {}

  onReadFailed(): void {}
}
