/**
 * Lends the memory for large contents: messages that are being read or sent, and pieces of streams. A piece counts once for
 * all its borrowers, and stays lent until their sockets have taken it.
 *
 * Beyond the limits of loan-rules.ts, requests wait in the line of their vhost. Meanwhile, borrowers that cannot use their
 * piece give it back, and a connection that does not read is closed, unless it may be working on a job.
 */
import { type Clock, dueMs } from '../../../proto/base/time/clock.ts';
import type { Message } from '../../../proto/entry/message.ts';
import { Claim } from './claim.ts';
import type { DeadlineItem, Deadlines } from './deadlines.ts';
import { Debt, isAhead, type LoanLimit, Round, type Terms } from './loan-rules.ts';
import type { NodeShares, Share } from './shares.ts';

/** A larger message needs a loan. Every socket may have this much output in any case. */
export const LARGE_BYTES = 512 * 1024;
/** Stands for the name of a connection, which the request of such a get does not contain. */
export const REMOTE_GET = 'basic.get on another node';
/** The time for which a borrower may keep a piece that others wait for, and the interval of that check. */
const KEEP_MS = 1000;
/** After this time, `explain` names a borrower that others wait for. */
const SLOW_MS = 5000;
const NAMED_MAX = 100;
/** The time that a socket gets for a piece of a stream, and for a message of a queue. Each byte adds to it. */
const SEND_PIECE = { ms: 5000, bytesPerMs: 1000 };
const SEND_MESSAGE = { ms: 60_000, bytesPerMs: 20 };
const NOT_YET = Number.POSITIVE_INFINITY;

export type Receiver = { readonly vhost: string; readonly connectionName?: string | undefined };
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
  /** Those of a queue. If they change while it waits, it must call `review`. */
  readonly terms?: Terms;
  /** @param piece null if it could not be loaded */
  onLent?(piece: Piece | null): void;
  /** The borrower must give the piece back, and ask for it again if it needs the rest. A message cannot be recalled. */
  onRecalled?(): void;
}

export type LoanWait = {
  readonly limit: LoanLimit;
  /** The connections whose loans count for that limit, and that have not read their message for a while. */
  readonly holders: readonly string[];
};

interface Tenant<Piece> {
  readonly share: Share;
  readonly claim: Claim;
  /** The part of the claim that its share had room for. */
  chargedBytes: number;
  readonly waiting: Set<Loan<Piece>>;
  readonly debt: Debt;
  /** The terms of the loans that belong to no queue. */
  readonly terms: Terms;
}

interface Loan<Piece> {
  readonly tenant: Tenant<Piece>;
  readonly key: unknown;
  readonly bytes: number;
  /** The first borrower. */
  readonly asker: Borrower<Piece>;
  /** How it counts. Null while it waits. */
  terms: Terms | null;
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
  private readonly lastCopies = new WeakMap<Receiver, Borrower<Piece>>();
  /** The terms of the message that a queue is passing on. */
  private passing: Terms | null = null;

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

  /**
   * Counts a large message for a queue, until the returned function is called. Meanwhile, the queue passes it to a
   * receiver, which keeps the loan.
   */
  passOn(vhost: string, message: Message, terms: Terms): () => void {
    const outer = this.passing;
    const borrower = {};
    this.passing = terms;
    this.count(borrower, vhost, blockOf(message), message, terms);
    return () => {
      this.passing = outer;
      this.giveBack(borrower);
    };
  }

  /** Counts a large message that waits for a socket, until the returned function is called. */
  keep({ vhost, connectionName }: Receiver, message: Message): () => void {
    const borrower = { connectionName, isSending: true };
    this.count(borrower, vhost, blockOf(message), message, null);
    return () => this.giveBack(borrower);
  }

  /**
   * Like `keep`, for the copy that another node gets. That node returns the copies of a consumer together, so the
   * previous one lasts as long as one that is sent ahead.
   * @param receiver the same object for all copies of a consumer
   */
  keepCopy(receiver: Receiver, message: Message): () => void {
    const { vhost, connectionName } = receiver;
    const borrower = { connectionName };
    const terms = this.passing ?? this.tenantOf(vhost).terms;
    const previous = this.loans.get(this.lastCopies.get(receiver));
    if (isAhead(terms) && previous !== undefined) {
      charge(previous, -1);
      enter(previous, 'loaded', terms);
    }
    this.lastCopies.set(receiver, borrower);
    this.count(borrower, vhost, borrower, message, terms);
    return () => this.giveBack(borrower);
  }

  /** Returns why a borrower waits, or null if it does not. */
  waitOf(borrower: Borrower<Piece>): LoanWait | null {
    const loan = this.loanOf.get(borrower);
    if (loan?.state !== 'waiting') return null;
    const limit = limitOf(loan);
    const slow = [...(this.slow.get(loan.tenant) ?? [])];
    const holders = slow.filter(([holder]) => countsFor(limit, loan, this.loanOf.get(holder)!));
    return { limit, holders: [...new Set(holders.map(([, name]) => name))].slice(0, NAMED_MAX) };
  }

  isLent(message: Message): boolean {
    return this.loans.has(blockOf(message));
  }

  /** Returns how a loan would count if it need not wait, otherwise null. The waiting ones are served first. */
  termsNow(vhost: string, terms: Terms, bytes: number): Terms | null {
    const round = this.admit(this.tenantOf(vhost));
    return round.limitOf(terms, bytes) === null ? round.countedAs(terms, bytes) : null;
  }

  /** Returns how the loan of a borrower counts. Null if it has none. */
  termsOf(borrower: Borrower<Piece>): Terms | null {
    return this.loanOf.get(borrower)?.terms ?? null;
  }

  review(vhost: string): void {
    this.admit(this.tenantOf(vhost));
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
    return this.tenants.getOrInsertComputed(this.host.shares.ofVhost(vhost), newTenant<Piece>);
  }

  /** @param terms null for a foreign message */
  private count(borrower: Borrower<Piece>, vhost: string, key: unknown, message: Message, terms: Terms | null): void {
    const loan = this.join(borrower, vhost, key, message.bodyBytes, null);
    loan.borrowers.set(borrower, this.host.clock.monotonicMs());
    if (loan.state === 'waiting') enter(loan, terms === null ? 'foreign' : 'loaded', terms ?? loan.tenant.terms);
  }

  private join(borrower: Borrower<Piece>, vhost: string, key: unknown, bytes: number, load: Loan<Piece>['load']) {
    const tenant = this.tenantOf(vhost);
    const loan = this.loans.getOrInsert(key, {
      tenant,
      key,
      bytes,
      asker: borrower,
      terms: null,
      load,
      borrowers: new Map(),
      state: 'waiting',
      piece: null,
    });
    this.loanOf.set(borrower, loan);
    loan.borrowers.set(borrower, NOT_YET);
    if (this.deadlineIndex === -1) this.host.deadlines.set(this, this.host.clock.monotonicMs() + KEEP_MS);
    return loan;
  }

  private endIfUnused(loan: Loan<Piece>): void {
    const { tenant, state } = loan;
    if (loan.borrowers.size > 0 || state === 'loading' || this.loans.get(loan.key) !== loan) return;
    this.loans.delete(loan.key);
    if (!tenant.waiting.delete(loan)) charge(loan, -1);
    this.admit(tenant);
  }

  /** Lends the free room. Returns the round, for a request that would join the line. */
  private admit(tenant: Tenant<Piece>): Round {
    const round = roundOf(tenant);
    for (const loan of tenant.waiting) {
      const terms = askedTerms(loan);
      const limit = round.limitOf(terms, loan.bytes);
      const stopsAll = limit === 'vhost' ? !isAhead(terms) : limit === 'queue' && terms === tenant.terms;
      if (stopsAll) break;
      if (limit !== null) continue;
      tenant.waiting.delete(loan);
      enter(loan, 'loading', round.countedAs(terms, loan.bytes));
      void (loan.load?.() ?? Promise.resolve(null)).then((piece) => {
        loan.state = 'loaded';
        loan.piece = piece;
        this.lend(loan);
      });
    }
    return round;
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
    for (const tenant of new Set(this.loans.values().map(({ tenant }) => tenant))) this.admit(tenant);
    for (const loan of [...this.loans.values()]) {
      const { tenant, borrowers, bytes, state } = loan;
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
        else if (nowMs >= dueMs(clock, lentAtMs, ms + bytes / bytesPerMs) && (isShort || isAwaited(loan)))
          client.close(`the client does not read a message of ${bytes} bytes, and other consumers wait for memory`);
      }
    }
    if (this.loans.size > 0) deadlines.set(this, nowMs + KEEP_MS);
  }
}

function blockOf(message: Message): object {
  return (message.bodyTail.at(-1) ?? message.bytes).buffer;
}

function newTenant<Piece>(share: Share): Tenant<Piece> {
  const terms: Terms = { debt: new Debt(), client: 'idle' };
  return { share, claim: new Claim(share), chargedBytes: 0, waiting: new Set(), debt: new Debt(), terms };
}

function roundOf<Piece>({ debt, chargedBytes, share }: Tenant<Piece>): Round {
  return new Round(debt, chargedBytes + share.roomBytes);
}

function askedTerms<Piece>({ asker, tenant }: Loan<Piece>): Terms {
  return asker.terms ?? tenant.terms;
}

/** Returns the limit that stops a waiting loan. If it fits by itself, an older one that is sent ahead does not. */
function limitOf<Piece>(waiting: Loan<Piece>): LoanLimit {
  return roundOf(waiting.tenant).limitOf(askedTerms(waiting), waiting.bytes) ?? 'vhost-ahead';
}

/** Returns whether a loan counts for the limit that stops a waiting one. */
function countsFor<Piece>(limit: LoanLimit, waiting: Loan<Piece>, { terms }: Loan<Piece>): boolean {
  if (limit === 'vhost') return true;
  return limit === 'vhost-ahead' ? isAhead(terms!) : terms!.debt === askedTerms(waiting).debt;
}

function isAwaited<Piece>(loan: Loan<Piece>): boolean {
  return loan.tenant.waiting.values().some((waiting) => countsFor(limitOf(waiting), waiting, loan));
}

function enter<Piece>(loan: Loan<Piece>, state: Loan<Piece>['state'], terms: Terms): void {
  loan.state = state;
  loan.terms = terms;
  charge(loan, 1);
}

function charge<Piece>({ tenant, terms, bytes, state }: Loan<Piece>, sign: 1 | -1): void {
  tenant.chargedBytes += tenant.claim.add(sign * bytes);
  for (const debt of [tenant.debt, terms!.debt]) {
    debt.bytes += sign * bytes;
    if (state !== 'foreign') debt.count += sign;
    if (!isAhead(terms!)) continue;
    debt.aheadBytes += sign * bytes;
    debt.aheadCount += sign;
  }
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
