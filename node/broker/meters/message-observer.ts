/** Sees each message pass through the broker. It must not change or keep the message, or call the broker. */
import type { QueueDefinition } from '../../../cluster/metadata/definitions.ts';
import type { Message } from '../../../proto/entry/message.ts';
import type { DeathReason } from './drops.ts';

export interface MessageObserver {
  /** Called when a client of this node has published the message, and it was routed to `queueCount` queues. */
  onPublish(vhost: string, message: Message, queueCount: number): void;
  /** Called when a queue led by this node delivers the message, `waitedMs` after it arrived in the queue. */
  onDelivery(queue: QueueDefinition, message: Message, waitedMs: number, isRedelivered: boolean): void;
  /** Called when a queue led by this node drops or dead-letters the message, unless its content is only on disk. */
  onDeath(queue: QueueDefinition, message: Message, waitedMs: number, reason: DeathReason): void;
}
