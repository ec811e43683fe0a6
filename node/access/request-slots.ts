/**
 * Limits the concurrent requests to a login server, and chooses the next one when more are waiting than it can answer.
 *
 * - Questions about permissions come first, because their clients have already cost a login.
 * - Logins wait in a `WaitingLine`, as they do for the time of the node.
 * - The login of a client that has left is not sent.
 */
import type { Clock } from '../../proto/base/time/clock.ts';
import { WaitingLine } from '../base/waiting-line.ts';
import type { LoginTarget } from './access.ts';
import { GrowingLimit } from './growing-limit.ts';

/** Maximum number of waiting requests. Further ones fail immediately. */
export const WAITING_MAX = 20_000;
/** A waiting login lets at most this many questions pass, so that busy connections cannot keep all others out. */
const QUESTIONS_IN_A_ROW_MAX = 8;

/** A request was not sent. That says nothing about the server. */
export class NotSent extends Error {}

interface Waiter {
  readonly login: LoginTarget | null;
  /** @param refusal null if the waiter has got a slot */
  end(refusal: NotSent | null): void;
}

export class RequestSlots {
  private readonly clock: Pick<Clock, 'monotonicMs'>;
  private readonly waitMsMax: number;
  private readonly questions = new WaitingLine<Waiter>(Number.POSITIVE_INFINITY);
  private readonly logins = new WaitingLine<Waiter>();
  private readonly limit: GrowingLimit;
  private takenCount = 0;
  private questionsInARow = 0;

  constructor(
    clock: RequestSlots['clock'],
    { count, waitMsMax }: { readonly count: number; readonly waitMsMax: number },
  ) {
    this.clock = clock;
    this.limit = new GrowingLimit(count);
    this.waitMsMax = waitMsMax;
  }

  /**
   * Waits for a slot. The caller must `release` it.
   * @param login null for a question about a permission
   * @throws NotSent
   */
  async take(login: LoginTarget | null): Promise<void> {
    if (this.takenCount < this.limit.count) {
      this.takenCount++;
      return;
    }
    if (this.questions.length + this.logins.length >= WAITING_MAX) {
      throw new NotSent(`${WAITING_MAX} requests are already waiting`);
    }
    const waiters = login === null ? this.questions : this.logins;
    return new Promise((resolve, reject) => {
      const end: Waiter['end'] = (refusal) => {
        clearTimeout(timer);
        if (refusal === null) resolve();
        else reject(refusal);
      };
      const waiter = { login, end };
      const timer = setTimeout(() => {
        waiters.delete(waiter);
        end(new NotSent(`no free connection within ${this.waitMsMax} ms`));
      }, this.waitMsMax).unref();
      waiters.add(waiter, this.clock.monotonicMs());
    });
  }

  /** @param isQuick true if the server has answered within `QUICK_MS`, and may get more slots than `count` */
  release(isQuick = false): void {
    this.takenCount--;
    this.limit.onAnswer(isQuick);
    while (this.takenCount < this.limit.count) {
      const waiter = this.next();
      if (waiter === null) {
        this.limit.reset();
        return;
      }
      const hasLeft = waiter.login?.hasLeft?.() === true;
      if (!hasLeft) this.takenCount++;
      waiter.end(hasLeft ? new NotSent('the client has left') : null);
    }
  }

  private next(): Waiter | null {
    const nowMs = this.clock.monotonicMs();
    const isLoginDue = this.questions.length === 0 || this.questionsInARow >= QUESTIONS_IN_A_ROW_MAX;
    const login = isLoginDue ? this.logins.takeNext(nowMs) : null;
    this.questionsInARow = login === null ? this.questionsInARow + 1 : 0;
    return login ?? this.questions.takeNext(nowMs);
  }
}
