/** For each object, the pause before the next attempt at something that has failed. It doubles with each failure in a row. */

export class GrowingPauses<Key extends object> {
  private readonly pauses = new WeakMap<Key, { readonly ms: number; readonly untilMs: number }>();
  private readonly firstMs: number;
  private readonly msMax: number;

  constructor(firstMs: number, msMax: number) {
    this.firstMs = firstMs;
    this.msMax = msMax;
  }

  untilMs(key: Key): number {
    return this.pauses.get(key)?.untilMs ?? Number.NEGATIVE_INFINITY;
  }

  onFailure(key: Key, nowMs: number): void {
    const ms = Math.min(this.msMax, Math.max(this.firstMs, 2 * (this.pauses.get(key)?.ms ?? 0)));
    this.pauses.set(key, { ms, untilMs: nowMs + ms });
  }

  reset(key: Key): void {
    this.pauses.delete(key);
  }
}
