/**
 * Limits the time that all connections together spend on input in one turn. A limit per connection is not enough,
 * because the times of busy connections add up.
 *
 * A connection has to wait only if it has recently used up its own share. They continue in later turns, in the order in
 * which they began to wait.
 */
import type { Clock } from '../../../proto/base/clock.ts';
import { RingQueue } from '../../../proto/base/ring-queue.ts';
import { type Flushable, type TurnQueue, TurnStage } from '../../../proto/base/turn-queue.ts';

/** Time after which busy connections wait for the next turn. The last one may take INPUT_MS_PER_TURN more. */
export const INPUT_MS_OF_ALL_PER_TURN = 3;

export interface InputWaiter {
  /** Called when the connection may continue. */
  goOn(): void;
}

export class InputTurn implements Flushable {
  readonly turnStage = TurnStage.input;
  isDirty = false;
  private readonly turn: TurnQueue;
  private readonly clock: Clock;
  private readonly waiting = new RingQueue<InputWaiter>();
  /** Null until a busy connection continues in this turn. */
  private startedAtMs: number | null = null;

  constructor(turn: TurnQueue, clock: Clock) {
    this.turn = turn;
    this.clock = clock;
  }

  /** Returns false if `waiter` has to wait. Its `goOn` is then called later. */
  mayGoOn(waiter: InputWaiter): boolean {
    if (this.waiting.length === 0 && this.hasTime) return true;
    this.waiting.push(waiter);
    this.turn.markDirty(this);
    return false;
  }

  flush(): void {
    this.startedAtMs = null;
    while (this.waiting.length > 0 && this.hasTime) this.waiting.shift()!.goOn();
    if (this.waiting.length > 0) this.turn.markDirty(this);
  }

  private get hasTime(): boolean {
    const nowMs = this.clock.monotonicMs();
    if (this.startedAtMs === null) {
      this.startedAtMs = nowMs;
      this.turn.markDirty(this); // resets the time at the end of the turn
    }
    return nowMs - this.startedAtMs < INPUT_MS_OF_ALL_PER_TURN;
  }
}
