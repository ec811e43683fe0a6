/**
 * The number of concurrent requests to a login server. It grows while the server answers quickly, so that a distant server
 * is used to its capacity, and falls when requests queue up there.
 */

/** A slower answer counts as a sign of overload. It is far below the time after which deliveries stop waiting. */
export const QUICK_MS = 150;
/** Maximum factor of the growth. The connections use the file descriptors that the node keeps from clients. */
export const GROWTH_MAX = 3;

export class GrowingLimit {
  count: number;
  private readonly countMin: number;

  constructor(countMin: number) {
    this.count = this.countMin = countMin;
  }

  onAnswer(isQuick: boolean): void {
    const { count, countMin } = this;
    this.count = isQuick ? Math.min(count + 1, GROWTH_MAX * countMin) : Math.max(count - 1, countMin);
  }

  /** Call it when no request waits, because the server may be slower at the next crowd. */
  reset(): void {
    this.count = this.countMin;
  }
}
