/**
 * Records what the clients of a real cluster have published, received and acknowledged, and what was
 * confirmed. It reports these flaws:
 *
 * - lost: a confirmed message was never delivered
 * - delivered twice: two deliveries of a message are both marked as the first
 * - delivered after its ack: a message was acknowledged while there was no fault, and is delivered again
 *   later
 * - out of order: the first deliveries of a publisher's messages from a queue have another order than the
 *   publishes
 * - unknown: a message was never published to that queue, or its body has changed
 * - wrong answer: an answer that its protocol does not allow, such as status 500 or the loss of an MQTT session
 *
 * A publish without an answer may have been accepted or not. A client repeats its number only if the
 * protocol promises to store the message once.
 */

export type Flaw = 'lost' | 'delivered twice' | 'delivered after its ack' | 'out of order' | 'unknown' | 'wrong answer';

/** Acks are not confirmed, so an ack that is sent within this time before or after a fault may be lost. */
const UNSURE_MS = 3000;
const TOLD_MAX = 20;

interface Entry {
  readonly queue: string;
  readonly publisher: string;
  isConfirmed: boolean;
  /** Number of deliveries that were not marked as redelivered. */
  firsts: number;
  deliveries: number;
  /** The time of the acknowledgement, or 0 if there was none yet. */
  ackedAtMs: number;
}

export class Book {
  readonly counts = new Map<string, number>();
  readonly told: string[] = [];
  /** Number of flaws of each kind. */
  readonly flaws = new Map<Flaw, number>();
  /** Time of the last confirm and the last delivery of each queue. */
  readonly confirmedAtMs = new Map<string, number>();
  readonly deliveredAtMs = new Map<string, number>();
  private readonly answeredAtMs = new Map<string, number>();
  private longestMs = 0;
  private longestClientMs = 0;
  /** The queue with the longest pause. */
  pausedQueue = '';
  private readonly entries: Entry[] = [];
  private readonly faults: { readonly fromMs: number; toMs: number }[] = [];
  /** By publisher and queue: the number of the latest message that was delivered for the first time. */
  private readonly lastFirst = new Map<string, number>();

  /** @returns the number of the message, with which its body begins */
  onPublish(queue: string, publisher: string): number {
    this.count('published');
    const entry = { queue, publisher, isConfirmed: false, firsts: 0, deliveries: 0, ackedAtMs: 0 };
    return this.entries.push(entry) - 1;
  }

  onConfirm(number: number): void {
    const entry = this.entries[number]!;
    entry.isConfirmed = true;
    this.count('confirmed');
    const nowMs = performance.now();
    const pauseMs = nowMs - (this.confirmedAtMs.get(entry.queue) ?? nowMs);
    if (pauseMs > this.longestMs) {
      this.longestMs = pauseMs;
      this.pausedQueue = entry.queue;
    }
    this.confirmedAtMs.set(entry.queue, nowMs);
    const client = entry.publisher.replace(/\.\d+$/, ''); // without the number of its connection
    this.longestClientMs = Math.max(this.longestClientMs, nowMs - (this.answeredAtMs.get(client) ?? nowMs));
    this.answeredAtMs.set(client, nowMs);
  }

  /** @param source the queue that delivered the message */
  onDelivery(number: number, source: string, isRedelivered: boolean, isWhole: boolean): void {
    this.count('delivered');
    this.deliveredAtMs.set(source, performance.now());
    const entry = this.entries[number];
    if (entry === undefined || !isWhole) {
      this.tell('unknown', `message ${number} from ${source}: ${isWhole ? 'nobody published it' : 'another body'}`);
      return;
    }
    const name = `message ${number} of ${entry.publisher} to ${entry.queue}`;
    if (entry.queue !== source) this.tell('unknown', `${name} came from ${source}`);
    entry.deliveries++;
    if (entry.deliveries > 1) this.count('delivered again');
    if (entry.ackedAtMs > 0 && this.wasWell(entry.ackedAtMs)) {
      this.tell(
        'delivered after its ack',
        `${name}, ${Math.round(performance.now() - entry.ackedAtMs)} ms after its acknowledgement`,
      );
    }
    if (isRedelivered) return;
    if (++entry.firsts > 1) this.tell('delivered twice', name);
    const key = `${entry.publisher} ${entry.queue}`;
    const last = this.lastFirst.get(key) ?? -1;
    if (number < last) this.tell('out of order', `${name} after message ${last}`);
    else this.lastFirst.set(key, number);
  }

  onAck(number: number): void {
    const entry = this.entries[number];
    if (entry !== undefined) entry.ackedAtMs = performance.now();
  }

  onWrongAnswer(text: string): void {
    this.tell('wrong answer', text);
  }

  /** @returns a function that ends the fault */
  beginFault(): () => void {
    const fault = { fromMs: performance.now(), toMs: Number.POSITIVE_INFINITY };
    this.faults.push(fault);
    return () => (fault.toMs = performance.now());
  }

  /** Checks the result. Call it when all queues are empty. */
  checkEnd(): void {
    for (const [number, { queue, publisher, isConfirmed, deliveries }] of this.entries.entries()) {
      if (isConfirmed && deliveries === 0) this.tell('lost', `message ${number} of ${publisher} to ${queue}`);
    }
  }

  /** Number of confirmed messages without a delivery. */
  get waiting(): number {
    return this.entries.reduce((sum, entry) => sum + Number(entry.isConfirmed && entry.deliveries === 0), 0);
  }

  /** Returns the longest time without a confirm from a queue, since the last call. */
  takeLongestPauseMs(): number {
    const longestMs = this.longestMs;
    this.longestMs = 0;
    return longestMs;
  }

  /** Returns the longest time without a confirm for one publisher, since the last call. */
  takeLongestClientPauseMs(): number {
    const longestMs = this.longestClientMs;
    this.longestClientMs = 0;
    return longestMs;
  }

  count(what: string, more = 1): void {
    this.counts.set(what, (this.counts.get(what) ?? 0) + more);
  }

  private wasWell(atMs: number): boolean {
    return !this.faults.some(({ fromMs, toMs }) => atMs > fromMs - UNSURE_MS && atMs < toMs + UNSURE_MS);
  }

  private tell(flaw: Flaw, text: string): void {
    this.flaws.set(flaw, (this.flaws.get(flaw) ?? 0) + 1);
    if (this.told.length < TOLD_MAX) this.told.push(`${flaw}: ${text}`);
  }
}
