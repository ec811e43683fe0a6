/** Waits for the progress of clients, as their book records it: until all queues work, and until they are empty. */
import { setTimeout as delay } from 'node:timers/promises';
import type { Book } from './book.ts';

export const SERVING_MS_MAX = 60_000;
const CALM_MS = 2000;
const LOOK_MS = 20;
const DRAIN_MS_MAX = 600_000;

/**
 * Resolves when each queue has confirmed something new and, if it has consumers, delivered something new.
 * @throws Error with the names of the queues that have not
 */
export async function untilServing(book: Book, queues: readonly string[], hasConsumers: boolean): Promise<void> {
  const sinceMs = performance.now();
  const { confirmedAtMs, deliveredAtMs } = book;
  const servesNot = (): readonly string[] =>
    queues.filter(
      (name) =>
        (confirmedAtMs.get(name) ?? 0) <= sinceMs || (hasConsumers && (deliveredAtMs.get(name) ?? 0) <= sinceMs),
    );
  while (servesNot().length > 0) {
    if (performance.now() > sinceMs + SERVING_MS_MAX) {
      throw new Error(`${servesNot().join(', ')} did not serve within ${SERVING_MS_MAX / 1000} s`);
    }
    await delay(LOOK_MS);
  }
}

/** Resolves when all confirmed messages are delivered, or when no queue has delivered for as long as it may pause. */
export async function untilDelivered(book: Book): Promise<void> {
  const startedMs = performance.now();
  const deliversStill = (): boolean =>
    Math.max(startedMs, ...book.deliveredAtMs.values()) > performance.now() - SERVING_MS_MAX;
  let [before, after] = [-1, book.waiting];
  // Continue while the number of undelivered messages changes, or deliveries still arrive.
  while (after > 0 && (after !== before || deliversStill())) {
    if (performance.now() > startedMs + DRAIN_MS_MAX) break;
    await delay(CALM_MS);
    [before, after] = [after, book.waiting];
  }
  await delay(CALM_MS); // time for redeliveries
}
