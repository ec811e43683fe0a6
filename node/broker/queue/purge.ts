/**
 * Removes all ready and delayed messages of a queue. They leave it at once. Those that are only on disk are settled as
 * a range, and the others in slices, because there may be a million. The answer follows the commit of the last slice,
 * also if nothing was removed: an earlier purge may still be on its way, or another node may lead the queue.
 */
import type { QueuedMessage } from '../../../proto/entry/queued-message.ts';
import type { Contents } from './contents.ts';
import type { ContentsOwner } from './contents-owner.ts';
import type { QueueReplySink } from './queue.ts';

const SETTLES_PER_TURN_MAX = 16_384;

type PurgedQueue = ContentsOwner & { readonly contents: Contents };

/** The purged messages that are not settled yet. */
export class Purged {
  private readonly queue: PurgedQueue;
  /** The last message is next. */
  private items: QueuedMessage[] = [];

  constructor(queue: PurgedQueue) {
    this.queue = queue;
  }

  add(items: QueuedMessage[]): void {
    this.items = items.reverse().concat(this.items);
    this.step();
  }

  step(): void {
    const { items, queue } = this;
    for (let left = SETTLES_PER_TURN_MAX; left > 0 && items.length > 0; left--) queue.contents.finish(items.pop()!);
    if (items.length === 0) queue.contents.purged = null;
    queue.wake();
  }
}

/** @param later calls a function after the next commit, or answers the request if the queue ends first */
export function purge(queue: PurgedQueue, sink: QueueReplySink, token: number, later: (ask: () => void) => void): void {
  const { contents } = queue;
  contents.returner.loopDetector = null;
  contents.groups?.onPurge();
  const inMemory = contents.takeAllAside();
  const onDisk = contents.lanes.purge(contents.log, inMemory);
  const purged = { type: 'purged', count: onDisk.count + inMemory.length } as const;
  contents.meters.onDrop(queue, 'purged', purged.count);
  contents.persistentCount -= onDisk.persistentCount;
  contents.persistentBytes -= onDisk.persistentBytes;
  contents.purged ??= new Purged(queue);
  contents.purged.add(inMemory);
  // A deletion that overtakes the commit makes the purge just as final.
  const onQueueReply: QueueReplySink['onQueueReply'] = (_queue, _token, reply) =>
    sink.onQueueReply(queue, token, reply.type === 'stored' || reply.type === 'gone' ? purged : reply);
  const answer = (): void => {
    if (contents.purged !== null) later(answer);
    else queue.barrier({ onQueueReply }, token);
  };
  answer();
}
