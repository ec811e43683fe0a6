/**
 * Notices a message that is requeued again and again, for operators. It follows the highest delivery count of a queue.
 *
 * A high count alone proves nothing: a client that takes one message and closes its channel requeues all that it has
 * prefetched, although the queue makes progress. So the count must keep growing while no such message leaves the queue.
 */
import type { RequeueLoop, SubscribeRequest } from '../queue.ts';

/** A message is watched from this delivery count on. Twice as many requeues are a loop. */
export const WATCHED_COUNT = 10;
/** A loop has ended after this time without a requeue. Kubernetes restarts a crashing pod at least every 5 minutes. */
const ENDED_MS = 10 * 60_000;

export class LoopDetector {
  private readonly firstCount: number;
  private count = 0;
  private atMs = 0;
  private by: SubscribeRequest | null = null;

  constructor(firstCount: number) {
    this.firstCount = firstCount;
  }

  /** @param by null for basic.get, and if the subscription had ended */
  onRequeue(deliveryCount: number, by: SubscribeRequest | null, nowMs: number): void {
    if (deliveryCount > this.count) this.count = deliveryCount;
    this.atMs = nowMs;
    this.by = by;
  }

  loop(nowMs: number): RequeueLoop | null {
    const { count, by } = this;
    const agoMs = Math.max(0, Math.round(nowMs - this.atMs));
    if (count < this.firstCount + WATCHED_COUNT || agoMs >= ENDED_MS) return null;
    return { count, agoMs, consumer: by && { tag: by.consumerTag, connection: by.description.connectionName } };
  }
}
