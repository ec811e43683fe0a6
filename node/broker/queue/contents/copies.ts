/**
 * Copies messages that have left their lane: to the tail of their queue, or for a backup. A message whose content is
 * only on disk is read first, and stays in transit meanwhile.
 */
import type { Message } from '../../../../proto/entry/message.ts';
import { type Origin, QueuedMessage, StoreState } from '../../../../proto/entry/queued-message.ts';
import type { QueueLog } from '../../../../storage/messages/message-store.ts';
import type { ContentsOwner } from '../contents-owner.ts';
import type { QueueContext } from '../context.ts';
import type { Deduplication } from '../deduplication/deduplication.ts';
import { contentOf, type InTransit } from '../lanes/in-transit.ts';
import { DUE_LANE, laneOf } from '../lanes/ready-lanes.ts';
import { PendingCopies } from '../requeue/pending-copies.ts';
import type { BackupWatches } from './backup-watches.ts';
import type { Intake, IntakeOwner } from './intake.ts';

export interface CopiesOwner extends Pick<IntakeOwner, 'settings' | 'groups' | 'timeMs' | 'tap'> {
  readonly inTransit: InTransit;
  readonly intake: Intake;
  readonly log: QueueLog;
  readonly eviction: { onDueTime(): void; expiryOf(item: QueuedMessage): number };
  readonly deduplication: Deduplication | null;
  readonly backupWatches: BackupWatches | null;
  finishMoved(item: QueuedMessage): void;
}

export class Copies {
  readonly pending: PendingCopies;
  private readonly contents: CopiesOwner;
  private readonly queue: ContentsOwner;
  private readonly cluster: QueueContext['cluster'];

  constructor(contents: CopiesOwner, queue: ContentsOwner, cluster: QueueContext['cluster']) {
    this.cluster = cluster;
    this.contents = contents;
    this.queue = queue;
    this.pending = new PendingCopies(contents.inTransit);
  }

  moveToTail(item: QueuedMessage, annotations: Buffer | null): void {
    if (item.message === null || this.pending.count > 0) this.read(item, annotations);
    else this.requeueAtTail(item, contentOf(item, annotations));
  }

  /** Takes a message that has no content in memory, or must not overtake such a message. */
  read(item: QueuedMessage, annotations: Buffer | null): void {
    this.contents.inTransit.add(item, annotations);
    this.pending.add(item);
  }

  /** Copies the first messages, as far as they have their content. */
  onContent(): void {
    const { contents, pending } = this;
    for (let item = pending.shift(); item !== null; item = pending.shift()) {
      const message = contents.inTransit.takeContent(item);
      contents.inTransit.remove(item);
      if (contents.backupWatches?.leaving.delete(item) === true) contents.finishMoved(item);
      else this.requeueAtTail(item, message);
      this.queue.wake();
    }
  }

  /**
   * Lets a scheduled message arrive now. It overtakes all priorities, as in RabbitMQ. In a queue with groups it follows the
   * messages of its group instead, because it must not take the turns of other groups.
   */
  moveDue(item: QueuedMessage): void {
    const { eviction, groups, settings, timeMs } = this.contents;
    const message = item.message!;
    const lane = groups === null ? DUE_LANE : laneOf(message.priority, settings);
    const copy = this.copyOf(item, message, lane, timeMs, eviction.expiryOf(item));
    groups?.onAdded(copy.position, message);
    this.replace(item, copy);
  }

  private requeueAtTail(item: QueuedMessage, message: Message): void {
    const lane = item.lane === DUE_LANE ? laneOf(message.priority, this.contents.settings) : item.lane;
    const copy = this.copyOf(item, message, lane, item.arrivedAtMs, item.expiresAtMs);
    copy.isRedelivered = true;
    this.replace(item, copy);
  }

  private copyOf(
    item: QueuedMessage,
    message: Message,
    lane: number,
    arrivedAtMs: number,
    expiresAtMs: number,
  ): QueuedMessage {
    const { intake } = this.contents;
    const { isPersistent, bodyBytes } = item;
    const position = intake.assignPosition(bodyBytes, isPersistent);
    const { epoch } = intake;
    const copy = new QueuedMessage(epoch, position, message, lane, isPersistent, bodyBytes, arrivedAtMs, expiresAtMs);
    copy.deliveryCount = item.deliveryCount;
    copy.failedCount = item.failedCount;
    copy.isRedelivered = item.isRedelivered;
    copy.isRepeated = item.isRepeated;
    copy.dueAtMs = item.dueAtMs;
    if (this.cluster.hasFeature('message_marks')) copy.origin = item.origin ?? originOf(item);
    return copy;
  }

  /** Appends a copy and settles the original. A crash keeps at least one of them. */
  private replace(item: QueuedMessage, copy: QueuedMessage): void {
    const { backupWatches, deduplication, eviction, intake, log } = this.contents;
    backupWatches?.keep(item, copy.message!, true);
    deduplication?.onLeft(item);
    deduplication?.onAdded(copy, copy.message!);
    intake.append(copy);
    this.contents.tap?.onRemoved(item);
    if (copy.dueAtMs !== 0) {
      log.requeue(copy);
      eviction.onDueTime(); // the copy is set aside when it is first in its lane
    }
    intake.pendingConfirms.replace(item, copy);
    if (item.storeState !== StoreState.none) log.settle(item, copy);
  }
}

function originOf({ lane, epoch, position, arrivedAtMs }: QueuedMessage): Origin {
  return { lane, epoch, position, arrivedAtMs };
}
