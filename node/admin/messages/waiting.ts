/** Limits for operations that wait for a queue: how long they wait, and how much memory they use meanwhile. */
import { Refusal } from '../../broker/base/refusal.ts';

/** Longest wait for an answer. It is enough for the election of a new leader. */
export const ANSWER_MS = 30_000;
export const RETRY_MS = 100;

export function unavailable(reason: string): Refusal {
  return new Refusal('unavailable', reason);
}

/**
 * Counts the bytes of messages that requests keep in memory. The last admitted message may take the total above the
 * limit.
 */
export class MemoryBudget {
  bytes = 0;
  private readonly bytesMax: number;

  constructor(bytesMax: number) {
    this.bytesMax = bytesMax;
  }

  get isFull(): boolean {
    return this.bytes >= this.bytesMax;
  }

  /** @throws Refusal unavailable */
  check(): void {
    if (this.isFull) throw unavailable(`other requests are using ${this.bytes} bytes for messages: try again later`);
  }
}
