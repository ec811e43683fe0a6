/**
 * Encodes the new operations of a leader into batches. A closed batch goes to the replica's tail, from which it is sent
 * to each follower.
 */
import { ByteWriter } from '../../proto/base/bytes/byte-writer.ts';
import { type Operation, PUBLISH_HEAD_BYTES, writeOperation } from '../../proto/entry/operation.ts';
import type { Replica } from './replica.ts';

/** A larger entry, such as a part of a body or a chunk of a stream, has a batch of its own. */
const SHARING_BYTES_MAX = 48 * 1024;
/** A batch is closed when it exceeds this size, or at the end of the turn. */
const BATCH_BYTES_MAX = 255 * 1024;

export class BatchBuilder {
  private readonly replica: Replica;
  private readonly epoch: number;
  private batch: ByteWriter | null = null;
  private room: Buffer | null = null;
  private batchFirst = 0;
  private batchBytes = 1024;

  constructor(replica: Replica, epoch: number) {
    this.replica = replica;
    this.epoch = epoch;
  }

  /** Returns the place of the next publish's entry in the batch, so that the entry is encoded only once. */
  entryRoom(bytes: number): Buffer {
    if (bytes > SHARING_BYTES_MAX) {
      this.close();
      this.batch = new ByteWriter(PUBLISH_HEAD_BYTES + bytes);
    }
    const batch = this.open();
    batch.at = batch.reserve(PUBLISH_HEAD_BYTES + bytes); // only enlarges the buffer
    const start = batch.at + PUBLISH_HEAD_BYTES;
    this.room = batch.bytes.subarray(start, start + bytes);
    return this.room;
  }

  /** Returns the entry of the next publish. If it is large, its memory becomes the batch. @param part see `PartEntries.next` */
  adopt(part: Buffer): Buffer {
    const entry = part.subarray(PUBLISH_HEAD_BYTES);
    if (entry.length <= SHARING_BYTES_MAX) return entry;
    this.close();
    this.batch = Object.assign(new ByteWriter(0), { bytes: part });
    this.room = entry;
    return entry;
  }

  /** Adds the operation that was just appended to the replica. Returns true if the batch is full. */
  add(operation: Operation): boolean {
    const batch = this.open();
    if (batch.at === 0) this.batchFirst = operation.position;
    writeOperation(batch, operation, operation.entry === this.room);
    this.room = null;
    return batch.at > BATCH_BYTES_MAX || operation.entry.length > SHARING_BYTES_MAX;
  }

  /** Moves the current batch, if there is one, to the tail. */
  close(): void {
    const { batch, replica } = this;
    if (batch === null) return;
    this.batch = null;
    const count = replica.last - this.batchFirst + 1;
    if (count > 1 || batch.at <= SHARING_BYTES_MAX) this.batchBytes = batch.at + 128;
    replica.addToTail(this.epoch, this.batchFirst, count, replica.tail.own(batch.finish(), replica.areAllInSync));
  }

  private open(): ByteWriter {
    this.batch ??= new ByteWriter(this.batchBytes);
    return this.batch;
  }
}
