/** The barriers of a replicated log. Each one is answered when all operations before it are committed. */
import type { LogBarrier } from '../../storage/messages/message-store.ts';

interface WaitingBarrier {
  readonly barrier: LogBarrier;
  readonly token: number;
  /** Position of the last operation before the barrier, or -1 if the log is empty. Infinity until the turn ends. */
  position: number;
}

export class LogBarriers {
  private waiting: WaitingBarrier[] = [];

  get isEmpty(): boolean {
    return this.waiting.length === 0;
  }

  add(barrier: LogBarrier, token: number): void {
    this.waiting.push({ barrier, token, position: Infinity });
  }

  /** Puts the new barriers behind the operation at `last`. */
  place(last: number, watermark: number): void {
    for (const waiting of this.waiting) if (waiting.position === Infinity) waiting.position = last;
    this.tell(watermark);
  }

  tell(watermark: number): void {
    if (this.isEmpty) return;
    const isOver = ({ position }: WaitingBarrier): boolean => position <= watermark;
    const told = this.waiting.filter(isOver);
    if (told.length === 0) return;
    this.waiting = this.waiting.filter((waiting) => !isOver(waiting));
    for (const { barrier, token } of told) barrier.onBarrier(token);
  }

  clear(): void {
    this.waiting = [];
  }
}
