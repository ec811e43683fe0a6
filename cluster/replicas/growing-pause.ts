/** The pause before the next attempt at something that has failed. It doubles with each failure in a row. */

export class GrowingPause {
  untilMs = Number.NEGATIVE_INFINITY;
  private ms = 0;
  private readonly firstMs: number;
  private readonly msMax: number;

  constructor(firstMs: number, msMax: number) {
    this.firstMs = firstMs;
    this.msMax = msMax;
  }

  onFailure(nowMs: number): void {
    this.ms = Math.min(this.msMax, Math.max(this.firstMs, 2 * this.ms));
    this.untilMs = nowMs + this.ms;
  }
}
