/**
 * Owns the budgets of a node's memory. Every buffer that clients can make grow belongs to one of them
 * (docs/internals/waits.md), and test/broker/budgets.test.ts says what their sum may be.
 */
import type { CacheBudget } from '../../proto/base/collections/cache-budget.ts';
import type { Limits } from './base/limits.ts';
import { Loans, type LoansHost } from './base/loans.ts';
import { NodeShares, Share } from './base/shares.ts';
import { ClientMemory } from './front-end/client-memory.ts';
import { WaitingMemory } from './proxy/waiting-memory.ts';
import { WindowBudget } from './queue/pager/window-budget.ts';

interface BudgetParts extends Omit<LoansHost, 'shares'> {
  readonly limits: Limits;
  readonly store: ConstructorParameters<typeof WindowBudget>[2];
  readonly caches: CacheBudget;
  readonly onNote: (text: string) => void;
}

export class Budgets {
  /** The account of what cannot be read again. */
  readonly shares: NodeShares;
  /** Two holders of that account. */
  readonly waitingMemory: WaitingMemory;
  readonly clientMemory: ClientMemory;
  /** The account of all loans, and what a kind of loan needs to use it. */
  readonly lent: NodeShares;
  readonly lender: LoansHost;
  readonly output: Loans;
  readonly largeReads: Loans;
  /** The buffers between logs and sockets. Each kind is a holder, and only gets slower without room. */
  readonly transit: Share;
  readonly windows: WindowBudget;
  readonly caches: CacheBudget;

  constructor({ limits, store, caches, onNote, clock, deadlines, connections }: BudgetParts) {
    this.shares = new NodeShares(limits.sharedBytesMax);
    this.waitingMemory = new WaitingMemory(this.shares, limits.keptBytesMax, onNote);
    this.clientMemory = new ClientMemory(this.shares, limits);
    this.lent = new NodeShares(limits.sharedBytesMax);
    this.lender = { clock, deadlines, connections, shares: this.lent };
    this.output = new Loans(this.lender);
    this.largeReads = new Loans(this.lender);
    this.transit = new Share(null, 0.75 * limits.sharedBytesMax);
    this.windows = new WindowBudget(limits.windowBytesMax, limits.windowsBytesMax, store);
    this.caches = caches;
  }

  forgetVhost(name: string): void {
    this.shares.forgetVhost(name);
    this.lent.forgetVhost(name);
  }
}
