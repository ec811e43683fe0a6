/**
 * Bounds the memory that the readers of all streams take on their node.
 *
 *   windows   what a reader fetches ahead. Each has a small one, which grows only while the node has room
 *   loans     a large chunk is fetched once for all readers that want it, and only when it has room
 *
 * A chunk stays lent until the socket of the reader has taken it. While others wait for room, readers that cannot
 * use their chunk give it back, and a connection that does not read is closed.
 */
import type { Clock } from '../../../proto/base/clock.ts';
import type { ConnectionRegistry } from '../front-end.ts';
import type { DeadlineItem, Deadlines } from '../queue/context.ts';
import type { Fetched } from './questions.ts';

export const WINDOW_BYTES_MIN = 32 * 1024;
const WINDOW_BYTES_MAX = 1024 * 1024;
/** Limit of all windows, without their minimum. */
export const WINDOWS_BYTES_MAX = 32 * 1024 * 1024;
/** Limit of all lent chunks. Two are always allowed, so that a single stuck reader stops nobody. */
export const LENT_BYTES_MAX = 64 * 1024 * 1024;
const LOANS_MIN = 2;
/** The time for which a reader may keep a chunk that others wait for, and the interval of that check. */
const KEEP_MS = 1000;
/** A socket gets this time for its chunk, and more for each byte. */
const SEND_MS = 5000;
const SEND_BYTES_PER_MS = 1000;

export interface Borrower {
  readonly connectionName: string;
  /** True if the reader has passed on a part of the chunk, and its client takes no more. */
  readonly isSending: boolean;
  /** @param fetched null if the fetch was refused */
  onLent(fetched: Fetched | null): void;
  /** The reader must give the chunk back, and ask for it again if it needs the rest. */
  onRecalled(): void;
}

export interface Loan {
  readonly key: string;
  readonly bytes: number;
  readonly fetch: () => Promise<Fetched | null>;
  /** With the time at which each has got the chunk. */
  readonly borrowers: Map<Borrower, number>;
  state: 'waiting' | 'fetching' | Fetched | null;
}

export class ReadBudget implements DeadlineItem {
  deadlineIndex = -1;
  deadlineAtMs = Number.POSITIVE_INFINITY;
  private readonly clock: Clock;
  private readonly deadlines: Deadlines;
  private readonly connections: Pick<ConnectionRegistry, 'all'>;
  private windowBytes = 0;
  private lentBytes = 0;
  private readonly loans = new Map<string, Loan>();
  private readonly waiting = new Set<Loan>();

  constructor(clock: Clock, deadlines: Deadlines, connections: Pick<ConnectionRegistry, 'all'>) {
    this.clock = clock;
    this.deadlines = deadlines;
    this.connections = connections;
  }

  /** Returns the new size of a window. It grows by at most a quarter of the room, so some remains for later readers. */
  resize(bytes: number, wanted: number): number {
    const next = Math.min(Math.max(wanted, WINDOW_BYTES_MIN), WINDOW_BYTES_MAX);
    if (4 * (next - bytes) > WINDOWS_BYTES_MAX - this.windowBytes) return bytes;
    this.windowBytes += next - bytes;
    return next;
  }

  /** `onLent` follows, but never inside this call. @param key names the chunk @param fetch must not reject */
  borrow(borrower: Borrower, key: string, bytes: number, fetch: Loan['fetch']): Loan {
    let loan = this.loans.get(key);
    if (loan === undefined) {
      loan = { key, bytes, fetch, borrowers: new Map(), state: 'waiting' };
      this.loans.set(key, loan);
      this.waiting.add(loan);
    }
    loan.borrowers.set(borrower, Number.POSITIVE_INFINITY);
    if (typeof loan.state !== 'string') void Promise.resolve(loan).then((lent) => this.lend(lent));
    this.admit();
    return loan;
  }

  giveBack(borrower: Borrower, loan: Loan): void {
    loan.borrowers.delete(borrower);
    this.endIfUnused(loan);
  }

  private endIfUnused(loan: Loan): void {
    if (loan.borrowers.size > 0 || loan.state === 'fetching' || this.loans.get(loan.key) !== loan) return;
    this.loans.delete(loan.key);
    if (!this.waiting.delete(loan)) this.lentBytes -= loan.bytes;
    this.admit();
  }

  private admit(): void {
    for (const loan of this.waiting) {
      if (this.lentBytes + loan.bytes > LENT_BYTES_MAX && this.loans.size - this.waiting.size >= LOANS_MIN) {
        if (this.deadlineIndex === -1) this.deadlines.set(this, this.clock.monotonicMs() + KEEP_MS);
        return;
      }
      this.waiting.delete(loan);
      this.lentBytes += loan.bytes;
      loan.state = 'fetching';
      void loan.fetch().then((fetched) => {
        loan.state = fetched;
        this.lend(loan);
      });
    }
  }

  private lend(loan: Loan): void {
    const { state, borrowers } = loan;
    for (const [borrower, sinceMs] of [...borrowers]) {
      if (typeof state === 'string' || sinceMs !== Number.POSITIVE_INFINITY || !borrowers.has(borrower)) continue;
      borrowers.set(borrower, this.clock.monotonicMs());
      borrower.onLent(state);
    }
    this.endIfUnused(loan);
  }

  /** Makes room for the waiting chunks. */
  advance(nowMs: number): void {
    for (const { borrowers, bytes } of [...this.loans.values()]) {
      if (this.waiting.size === 0) return;
      for (const [borrower, sinceMs] of [...borrowers]) {
        if (nowMs - sinceMs < KEEP_MS) continue;
        const connection = borrower.isSending ? this.sendingConnection(borrower.connectionName) : undefined;
        if (connection === undefined) borrower.onRecalled();
        else if (nowMs - sinceMs >= SEND_MS + bytes / SEND_BYTES_PER_MS) {
          connection.close(`the client does not read ${bytes} bytes of a stream, and other consumers wait for memory`);
        }
      }
    }
    this.admit();
  }

  /** Returns the connection if it has unsent output. A session of AMQP 1.0 keeps that itself while its window is full. */
  private sendingConnection(name: string) {
    const connection = [...this.connections.all()].find(({ identity }) => identity.connectionName === name);
    const status = connection?.status();
    return status !== undefined && (status.sendPendingBytes > 0 || status.sessions !== undefined)
      ? connection
      : undefined;
  }
}
