/**
 * Runs the work of scrapes in short slices. Each turn of the event loop runs one slice, however many scrapes are in
 * progress, so scrapes cannot starve the clients of the broker.
 */
import { setImmediate as nextTurn } from 'node:timers/promises';

const SLICE_MS = 3;
/**
 * The target length of a piece of the response. The line that reaches it is the last one. This limits the memory that a
 * slow client holds.
 */
export const PIECE_CHARACTERS = 128 * 1024;

export class Slicer {
  private readonly nowMs: () => number;
  private lastTurn: Promise<void> = Promise.resolve();

  constructor(nowMs: () => number) {
    this.nowMs = nowMs;
  }

  /** Runs a generator to its end, and returns its result. */
  async run<Result>(steps: Generator<void, Result>): Promise<Result> {
    for (;;) {
      const endMs = await this.beginSlice();
      do {
        const step = steps.next();
        if (step.done === true) return step.value;
      } while (this.nowMs() < endMs);
    }
  }

  /** Joins lines into pieces. The lines of a piece are produced when the reader asks for it. */
  async *join(lines: Iterable<string>): AsyncGenerator<string> {
    let piece = '';
    let endMs = await this.beginSlice();
    for (const line of lines) {
      piece += line;
      if (piece.length < PIECE_CHARACTERS && this.nowMs() < endMs) continue;
      if (piece !== '') yield piece;
      piece = '';
      endMs = await this.beginSlice();
    }
    if (piece !== '') yield piece;
  }

  /** Waits for a turn that no other slice uses. Returns the time at which the slice must end. */
  private async beginSlice(): Promise<number> {
    this.lastTurn = this.lastTurn.then(() => nextTurn());
    await this.lastTurn;
    return this.nowMs() + SLICE_MS;
  }
}
