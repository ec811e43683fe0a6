/**
 * The promises of a broker about one queue and its messages. They determine what the broker must, may and
 * must not have after a power failure.
 *
 * A confirm, commit-ok, declare-ok, purge-ok or delete-ok is a promise. A request without an answer may or may not
 * have taken effect. Acks have no answer, so an acked message may come back. Messages have increasing numbers.
 */
import assert from 'node:assert/strict';
import type { TableObject } from '../support/raw-client/table.ts';

/** Whether a queue exists. It is `unknown` while a declaration or a deletion is unanswered. */
export type Existence = 'there' | 'gone' | 'unknown';

export class PlugBook {
  readonly queue: string;
  /** Arguments of its declaration. */
  readonly queueArguments: TableObject;
  existence: Existence = 'unknown';
  /** True if the broker has confirmed the binding to amq.direct. The routing key is the name of the queue. */
  isBound = false;
  /** Messages that must be there: promised, and neither acked nor purged. */
  private readonly kept = new Set<number>();
  /** Messages that may be there. */
  private readonly possible = new Set<number>();
  /** Messages that may be missing. A delivery can be acked before its message is confirmed. */
  private readonly settled = new Set<number>();
  private last = 0;

  constructor(queue: string, queueArguments: TableObject = {}) {
    this.queue = queue;
    this.queueArguments = queueArguments;
  }

  /** @returns the number for the next message */
  publish(): number {
    this.last += 1;
    this.possible.add(this.last);
    return this.last;
  }

  promise(number: number): void {
    if (!this.possible.has(number)) return; // the queue was emptied meanwhile
    if (!this.settled.has(number)) this.kept.add(number);
  }

  /** Call this when an ack is sent. */
  settle(number: number): void {
    this.settled.add(number);
    this.kept.delete(number);
  }

  /** Call this when a purge or a deletion is sent. */
  emptying(): void {
    this.kept.clear();
  }

  /** Call this when a purge is answered. */
  purged(): void {
    this.forget();
  }

  /** Call this when a deletion is answered. A new queue of the same name must not contain the old messages. */
  deleted(): void {
    this.forget();
    this.existence = 'gone';
  }

  declared(): void {
    this.existence = 'there';
  }

  /** @param isThere whether the queue exists after the restart */
  assertExistence(isThere: boolean): void {
    if (this.existence === 'there') assert.ok(isThere, `queue ${this.queue} was declared and is lost`);
    if (this.existence === 'gone') assert.ok(!isThere, `queue ${this.queue} was deleted and came back`);
    this.existence = isThere ? 'there' : 'gone';
    if (!isThere) this.forget();
  }

  /** Compares the messages in the queue after a restart. They are on disk now, so from here on they are promised. */
  assertFound(found: readonly number[]): void {
    const at = found.findIndex((number, index) => index > 0 && number <= found[index - 1]!);
    assert.equal(at, -1, `${this.queue}: message ${found[at]} follows ${found[at - 1]}, out of order or twice`);
    const present = new Set(found);
    const lost = [...this.kept].filter((number) => !present.has(number));
    const total = this.kept.size;
    assert.deepEqual(lost.slice(0, 10), [], `${this.queue}: ${lost.length} of ${total} confirmed messages are lost`);
    const risen = found.filter((number) => !this.possible.has(number));
    assert.deepEqual(
      risen.slice(0, 10),
      [],
      `${this.queue}: ${risen.length} messages came back that were gone for good`,
    );
    this.forget();
    for (const number of found) {
      this.kept.add(number);
      this.possible.add(number);
    }
  }

  private forget(): void {
    this.kept.clear();
    this.possible.clear();
    this.settled.clear();
  }
}
