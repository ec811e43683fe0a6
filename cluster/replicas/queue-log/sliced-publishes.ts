/**
 * Large messages that are not completely in a replicated log, and all messages that follow them. Their positions are
 * already assigned. The parts are appended as fast as they are committed, so that other queues are served in between.
 */
import { RingQueue } from '../../../proto/base/collections/ring-queue.ts';
import { hasParts } from '../../../proto/entry/entry-codec.ts';
import { PartEntries, partEntryCount } from '../../../proto/entry/part-entry.ts';
import type { QueuedMessage } from '../../../proto/entry/queued-message.ts';
import type { LeaderLog } from '../../replication/leader-log.ts';
import type { UnwrittenPublish } from './deferred-publishes.ts';

/** Maximum size of the uncommitted parts of large bodies. Processing this much takes tens of milliseconds. */
const UNCOMMITTED_PART_BYTES_MAX = 4 * 1024 * 1024;

interface SlicedTarget {
  /** Appends a message whose parts are in the log. */
  write(item: QueuedMessage, publisherId: number, sequence: number): void;
}

export class SlicedPublishes {
  readonly publishes = new RingQueue<UnwrittenPublish>();
  /** Number of positions that these messages still need. */
  positionCount = 0;
  /** The remaining parts of the first of them. */
  private parts: PartEntries | null = null;
  /** Size of the parts that are not committed, and the position of the last one. */
  private uncommittedBytes = 0;
  private lastPartAt = -1;

  get length(): number {
    return this.publishes.length;
  }

  add(publish: UnwrittenPublish): void {
    this.publishes.push(publish);
    this.positionCount += 1 + partEntryCount(publish.item.bodyBytes);
  }

  /** Appends parts and messages until `bytesMax` are uncommitted. */
  moveTo(leader: LeaderLog, target: SlicedTarget, bytesMax = UNCOMMITTED_PART_BYTES_MAX): void {
    while (this.uncommittedBytes < bytesMax) {
      const next = this.publishes.peek();
      if (next === null) return;
      const { item, publisherId, sequence } = next;
      leader.hurry();
      if (this.parts === null && hasParts(item.bodyBytes)) this.parts = new PartEntries(item.message!);
      const partBytes = this.parts === null ? 0 : leader.publishPart(this.parts, item.epoch, item.isPersistent);
      this.positionCount--;
      if (partBytes === 0) {
        this.parts = null;
        this.publishes.shift();
        target.write(item, publisherId, sequence);
      } else {
        this.lastPartAt = leader.lastPublish;
        this.uncommittedBytes += partBytes;
      }
    }
  }

  /** Makes room for further parts, if those up to `position` no longer count. */
  onStored(position: number): void {
    if (position >= this.lastPartAt) this.uncommittedBytes = 0;
  }
}
