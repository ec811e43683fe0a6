/**
 * Records which persistent messages arrive in a queue and leave it, for a standby site. The owner collects these changes
 * in rounds of two steps:
 *
 *   mark   fixes the removals of the round. From here on, a message that leaves is still kept
 *   cut    fixes its additions, and returns both
 *
 * A message that arrives and leaves between a cut and the next mark is forgotten. A tap never delays its queue: without
 * memory, it notes a gap, which the owner must read from the log.
 *
 * Source: docs/decisions/0051-standby-site.md.
 */
import { QueuedMessage } from '../../../../proto/entry/queued-message.ts';

/** The memory of a removal: three numbers. */
export const REMOVAL_BYTES = 24;

/** What the taps of a node share. */
export interface TapOwner {
  /** True from a mark to its cut. */
  readonly isMarked: boolean;
  /** The memory that is left for each kind of change. The last message may exceed it. */
  readonly freeBytes: { additions: number; removals: number };
  /** The taps that have something for the next cut. */
  readonly changed: Tap[];
}

/** The owner must give their memory back to `freeBytes`. */
export interface TapChanges {
  readonly added: readonly QueuedMessage[];
  /** Lane, position and epoch of each message. */
  readonly removed: readonly number[];
  /** The positions whose messages were not recorded. If it begins at 0, removals may be missing too. */
  readonly gap: readonly [from: number, until: number] | null;
}

export class Tap {
  readonly added = new Map<number, QueuedMessage>();
  private readonly owner: TapOwner;
  private readonly queue: { readonly nextPosition: number };
  private removed: number[] = [];
  /** The part of `removed` that precedes the mark. */
  private markedLength = 0;
  /** The end of the queue at the last cut. */
  private cutAt = 0;
  /** Infinity unless a gap is open. */
  private gapFrom = Number.POSITIVE_INFINITY;
  private isChanged = false;

  constructor(owner: TapOwner, queue: Tap['queue']) {
    this.owner = owner;
    this.queue = queue;
    this.change();
  }

  onAdded({ epoch, position, message, lane, bodyBytes }: QueuedMessage): void {
    if (position >= this.gapFrom) return;
    this.change();
    const { freeBytes } = this.owner;
    if (freeBytes.additions <= 0) {
      this.gapFrom = position;
      return;
    }
    freeBytes.additions -= message!.memoryBytes;
    // The queue may take the content out of its own object.
    this.added.set(position, new QueuedMessage(epoch, position, message, lane, true, bodyBytes, 0, 0));
  }

  onRemoved({ epoch, position, lane, isPersistent }: QueuedMessage): void {
    if (!isPersistent || position >= this.gapFrom) return;
    const { freeBytes, isMarked } = this.owner;
    if (position >= this.cutAt && !isMarked) {
      freeBytes.additions += this.added.get(position)?.message?.memoryBytes ?? 0;
      this.added.delete(position);
    } else if (freeBytes.removals <= 0) this.forget();
    else {
      this.change();
      freeBytes.removals -= REMOVAL_BYTES;
      this.removed.push(lane, position, epoch);
    }
  }

  /** Makes the whole queue a gap. Call it if messages leave without `onRemoved`. */
  forget(): void {
    const { freeBytes } = this.owner;
    for (const { message } of this.added.values()) freeBytes.additions += message!.memoryBytes;
    freeBytes.removals += (this.removed.length / 3) * REMOVAL_BYTES;
    this.added.clear();
    this.removed = [];
    this.markedLength = 0;
    this.gapFrom = 0;
    this.change();
  }

  mark(): void {
    this.markedLength = this.removed.length;
  }

  /** Call it after taking the tap out of `changed`. */
  cut(): TapChanges {
    this.cutAt = this.queue.nextPosition;
    const changes: TapChanges = {
      added: [...this.added.values()],
      removed: this.removed.splice(0, this.markedLength),
      gap: this.gapFrom === Number.POSITIVE_INFINITY ? null : [this.gapFrom, this.cutAt],
    };
    this.added.clear();
    this.markedLength = 0;
    this.gapFrom = Number.POSITIVE_INFINITY;
    this.isChanged = false;
    if (this.removed.length > 0) this.change();
    return changes;
  }

  private change(): void {
    if (this.isChanged) return;
    this.isChanged = true;
    this.owner.changed.push(this);
  }
}
