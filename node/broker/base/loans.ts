/**
 * Lends the memory for large contents: messages that are being read or sent, and pieces of streams. A piece counts once for
 * all its borrowers, and stays lent until their sockets have taken it.
 *
 * The loans of a vhost may grow while they take less than remains free. Further ones wait in their order. Meanwhile,
 * borrowers that cannot use their piece give it back, and a connection that does not read is closed, unless it may be
 * working on a job.
 */
import { type Clock, dueMs } from '../../../proto/base/time/clock.ts';
import type { Message } from '../../../proto/entry/message.ts';
import { Claim } from './claim.ts';
import type { DeadlineItem, Deadlines } from './deadlines.ts';
import type { NodeShares, Share } from './shares.ts';

/** A larger message needs a loan. Every socket may have this much output in any case. */
export const LARGE_BYTES = 512 * 1024;
/** Stands for the name of a connection, which the request of such a get does not contain. */
export const REMOTE_GET = 'basic.get on another node';
/** Each vhost may always have this many loans, so that neither one stuck client nor another vhost stops it. */
const LOANS_MIN = 2;
/** The time for which a borrower may keep a piece that others wait for, and the interval of that check. */
const KEEP_MS = 1000;
/** After this time, `explain` names a borrower that others wait for. */
const SLOW_MS = 5000;
/** The time that a socket gets for a piece of a stream, and for a message of a queue. Each byte adds to it. */
const SEND_PIECE = { ms: 5000, bytesPerMs: 1000 };
const SEND_MESSAGE = { ms: 60_000, bytesPerMs: 20 };
const NOT_YET = Number.POSITIVE_INFINITY;

type Receiver = { readonly vhost: string; readonly connectionName?: string | undefined };
/** Where a message is. `link` stands for a copy on another node. */
type Place = 'queue' | 'link' | 'socket';
type Deliveries = Record<'deliver' | 'deliverNoAck' | 'get' | 'getNoAck' | 'returned', number>;

interface Client {
  readonly identity: { readonly connectionName: string };
  status(): { readonly sendPendingBytes: number; readonly sessions?: unknown };
  channels(): IterableIterator<{ readonly counters: Deliveries }>;
  close(text: string): void;
}

export interface LoansHost {
  readonly clock: Clock;
  readonly deadlines: Deadlines;
  /** Not the account of the queues: a moment without room there makes them forget keys and rests. */
  readonly shares: NodeShares;
  readonly connections: { all(): IterableIterator<Client> };
}

export interface Borrower<Piece> {
  readonly connectionName?: string | undefined;
  /** True if the borrower has passed on a part of the piece, and its client takes no more. */
  readonly isSending?: boolean;
  /** @param piece null if it could not be loaded */
  onLent?(piece: Piece | null): void;
  /** The borrower must give the piece back, and ask for it again if it needs the rest. A message cannot be recalled. */
  onRecalled?(): void;
}

interface Tenant<Piece> {
  readonly share: Share;
  readonly claim: Claim;
  readonly waiting: Set<Loan<Piece>>;
  /** Without the foreign loans, which would starve the queues of this node. */
  count: number;
}

interface Loan<Piece> {
  readonly tenant: Tenant<Piece>;
  readonly key: unknown;
  readonly bytes: number;
  readonly load: (() => Promise<Piece | null>) | null;
  /** With the time at which each has got the piece. */
  readonly borrowers: Map<Borrower<Piece>, number>;
  /** A `foreign` message has not asked this node for room: it comes from another one, or returns to its publisher. */
  state: 'waiting' | 'loading' | 'loaded' | 'foreign';
  piece: Piece | null;
}

export class Loans<Piece = never> implements DeadlineItem {
  deadlineIndex = -1;
  deadlineAtMs = Number.POSITIVE_INFINITY;
  private readonly host: LoansHost;
  private readonly tenants = new WeakMap<Share, Tenant<Piece>>();
  private readonly loans = new Map<unknown, Loan<Piece>>();
  private readonly loanOf = new Map<Borrower<Piece>, Loan<Piece>>();
  private readonly slow = new Map<Tenant<Piece>, Map<Borrower<Piece>, string>>();

  constructor(host: LoansHost) {
    this.host = host;
  }

  /**
   * Asks for a piece, one at a time. `onLent` follows, but never inside this call.
   * @param key names the piece
   * @param load must not reject. Null if the borrower needs only the room
   */
  borrow(borrower: Borrower<Piece>, vhost: string, key: unknown, bytes: number, load: Loan<Piece>['load']): void {
    const loan = this.join(borrower, vhost, key, bytes, load);
    if (loan.state === 'waiting') loan.tenant.waiting.add(loan);
    else if (loan.state === 'loaded') void Promise.resolve().then(() => this.lend(loan));
    this.admit(loan.tenant);
  }

  /** Counts a large message until the returned function is called. */
  keep({ vhost, connectionName }: Receiver, message: Message, place: Place = 'socket'): () => void {
    const borrower = { connectionName, isSending: place === 'socket' };
    const loan = this.join(borrower, vhost, place === 'link' ? borrower : blockOf(message), message.bodyBytes, null);
    loan.borrowers.set(borrower, this.host.clock.monotonicMs());
    if (loan.state === 'waiting') this.enter(loan, borrower.isSending ? 'foreign' : 'loaded');
    return () => this.giveBack(borrower);
  }

  /** Returns the connections of a vhost that have not read a message for a while. */
  slowReaders(vhost: string): string[] {
    return [...new Set(this.slow.get(this.tenantOf(vhost))?.values())];
  }

  isLent(message: Message): boolean {
    return this.loans.has(blockOf(message));
  }

  /**
   * Returns whether a loan would not have to wait.
   * @param aheadBytes its size, if its client has other work first. Such loans leave room for one that is needed now
   */
  hasRoom(vhost: string, aheadBytes: number): boolean {
    const tenant = this.tenantOf(vhost);
    return tenant.waiting.size === 0 && fits(tenant, aheadBytes);
  }

  /** Also ends the wait for a piece. */
  giveBack(borrower: Borrower<Piece>): void {
    const loan = this.loanOf.get(borrower);
    if (loan === undefined) return;
    this.loanOf.delete(borrower);
    loan.borrowers.delete(borrower);
    this.slow.get(loan.tenant)?.delete(borrower);
    this.endIfUnused(loan);
  }

  private tenantOf(vhost: string): Tenant<Piece> {
    const create = (share: Share): Tenant<Piece> => ({ share, claim: new Claim(share), waiting: new Set(), count: 0 });
    return this.tenants.getOrInsertComputed(this.host.shares.ofVhost(vhost), create);
  }

  private join(borrower: Borrower<Piece>, vhost: string, key: unknown, bytes: number, load: Loan<Piece>['load']) {
    const tenant = this.tenantOf(vhost);
    const borrowers = new Map();
    const loan = this.loans.getOrInsert(key, { tenant, key, bytes, load, borrowers, state: 'waiting', piece: null });
    this.loanOf.set(borrower, loan);
    loan.borrowers.set(borrower, NOT_YET);
    if (this.deadlineIndex === -1) this.host.deadlines.set(this, this.host.clock.monotonicMs() + KEEP_MS);
    return loan;
  }

  private enter(loan: Loan<Piece>, state: Loan<Piece>['state']): void {
    loan.state = state;
    loan.tenant.claim.add(loan.bytes);
    if (state !== 'foreign') loan.tenant.count++;
  }

  private endIfUnused(loan: Loan<Piece>): void {
    const { tenant, state } = loan;
    if (loan.borrowers.size > 0 || state === 'loading' || this.loans.get(loan.key) !== loan) return;
    this.loans.delete(loan.key);
    if (!tenant.waiting.delete(loan)) tenant.claim.add(-loan.bytes);
    if (state === 'loaded') tenant.count--;
    this.admit(tenant);
  }

  private admit(tenant: Tenant<Piece>): void {
    for (const loan of tenant.waiting) {
      if (!fits(tenant, 0)) return;
      tenant.waiting.delete(loan);
      this.enter(loan, 'loading');
      void (loan.load?.() ?? Promise.resolve(null)).then((piece) => {
        loan.state = 'loaded';
        loan.piece = piece;
        this.lend(loan);
      });
    }
  }

  private lend(loan: Loan<Piece>): void {
    const { piece, borrowers } = loan;
    for (const borrower of [...borrowers.keys()]) {
      if (borrowers.get(borrower) !== NOT_YET) continue;
      borrowers.set(borrower, this.host.clock.monotonicMs());
      borrower.onLent?.(piece);
    }
    this.endIfUnused(loan);
  }

  /** Makes room for the waiting pieces. Those that wait on other nodes are unknown, so a smaller sum suffices for them. */
  advance(nowMs: number): void {
    const { clock, connections, deadlines } = this.host;
    let clients: Map<string | undefined, Client> | null = null;
    this.slow.clear();
    for (const { tenant, borrowers, bytes, state } of [...this.loans.values()]) {
      this.admit(tenant);
      for (const [borrower, lentAtMs] of borrowers) {
        if (!borrower.connectionName || nowMs - lentAtMs <= SLOW_MS) continue;
        this.slow.getOrInsertComputed(tenant, () => new Map()).set(borrower, borrower.connectionName);
      }
      const isShort = state === 'foreign' && 8 * tenant.claim.bytes >= tenant.share.roomBytes;
      if (tenant.waiting.size === 0 && !isShort) continue;
      for (const borrower of [...borrowers.keys()]) {
        const lentAtMs = borrowers.get(borrower) ?? NOT_YET;
        if (nowMs - lentAtMs < KEEP_MS) continue;
        clients ??= new Map(Array.from(connections.all(), (one) => [one.identity.connectionName, one]));
        const client = borrower.isSending ? clients.get(borrower.connectionName) : undefined;
        const isMessage = borrower.onRecalled === undefined;
        const { ms, bytesPerMs } = isMessage ? SEND_MESSAGE : SEND_PIECE;
        if (client === undefined || (isMessage ? mayBeWorking(client) : !hasOutput(client))) borrower.onRecalled?.();
        else if (nowMs >= dueMs(clock, lentAtMs, ms + bytes / bytesPerMs))
          client.close(`the client does not read a message of ${bytes} bytes, and other consumers wait for memory`);
      }
    }
    if (this.loans.size > 0) deadlines.set(this, nowMs + KEEP_MS);
  }
}

function blockOf(message: Message): object {
  return (message.bodyTail.at(-1) ?? message.bytes).buffer;
}

function fits<Piece>({ share, claim, count }: Tenant<Piece>, aheadBytes: number): boolean {
  return count < (aheadBytes > 0 ? 1 : LOANS_MIN) || claim.bytes + 2 * aheadBytes < share.roomBytes;
}

/** A session of AMQP 1.0 keeps its output itself while its window is full. */
function hasOutput(client: Client): boolean {
  const { sendPendingBytes, sessions } = client.status();
  return sendPendingBytes > 0 || sessions !== undefined;
}

/** A worker with one thread reads nothing during a job, however long that takes. It may have acknowledged the job already. */
function mayBeWorking(client: Client): boolean {
  const countOf = (of: Deliveries): number => of.deliver + of.deliverNoAck + of.get + of.getNoAck + of.returned;
  return [...client.channels()].reduce((sum, { counters }) => sum + countOf(counters), 0) > 1;
}
