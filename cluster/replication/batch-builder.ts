/**
 * Encodes the new operations of a leader into batches. A closed batch goes to the replica's tail, from which it is sent
 * to each follower.
 */
import { ByteWriter } from '../../proto/base/byte-writer.ts';
import { type Operation, writeOperation } from '../../proto/entry/operation.ts';
import type { Replica } from './replica.ts';
import { ownCopy } from './tail.ts';

/** A batch is closed when it exceeds this size, or at the end of the turn. One part of a large body exceeds it. */
const BATCH_BYTES_MAX = 255 * 1024;

export class BatchBuilder {
  private readonly replica: Replica;
  private readonly epoch: number;
  private batch: ByteWriter | null = null;
  private batchFirst = 0;
  private batchBytes = 1024;

  constructor(replica: Replica, epoch: number) {
    this.replica = replica;
    this.epoch = epoch;
  }

  /** Adds the operation that was just appended to the replica. Returns true if the batch is full. */
  add(operation: Operation): boolean {
    if (this.batch === null) {
      this.batch = new ByteWriter(this.batchBytes);
      this.batchFirst = operation.position;
    }
    writeOperation(this.batch, operation);
    return this.batch.at > BATCH_BYTES_MAX;
  }

  /** Moves the current batch, if there is one, to the tail. */
  close(): void {
    const { batch, replica } = this;
    if (batch === null) return;
    this.batch = null;
    this.batchBytes = batch.at + 1024;
    const count = replica.last - this.batchFirst + 1;
    replica.addToTail(this.epoch, this.batchFirst, count, ownCopy(batch.finish()));
  }
}
