/**
 * Distinguishes internal queues from those of clients. The broker keeps its own data in internal queues
 * (node/broker/stored/internal-queues.ts). They are rows of the table `queues`, with a name that clients cannot declare.
 */

export const INTERNAL_QUEUE_PREFIX = 'amq.warren.';

export function isInternalQueue(queue: { readonly name: string }): boolean {
  return queue.name.startsWith(INTERNAL_QUEUE_PREFIX);
}
