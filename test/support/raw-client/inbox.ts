/**
 * A queue of received items. Callers take the items in order, or wait for the next one until a deadline. After the
 * source has ended, callers can still take the remaining items. Further calls fail with the reason for the end.
 */
export class Inbox<T> {
  private readonly items: T[] = [];
  private readonly waiters: Waiter<T>[] = [];
  private endReason: string | null = null;

  get size(): number {
    return this.items.length;
  }

  put(item: T): void {
    const waiter = this.waiters.shift();
    if (waiter === undefined) this.items.push(item);
    else waiter.resolve(item);
  }

  /** Ends the inbox: no more items will arrive. */
  end(reason: string): void {
    if (this.endReason !== null) return;
    this.endReason = reason;
    for (const waiter of this.waiters.splice(0)) waiter.reject(new Error(`waiting for ${waiter.what}: ${reason}`));
  }

  take(what: string, withinMs: number): Promise<T> {
    if (this.items.length > 0) return Promise.resolve(this.items.shift()!);
    if (this.endReason !== null) return Promise.reject(new Error(`waiting for ${what}: ${this.endReason}`));
    return new Promise<T>((resolve, reject) => {
      const deadline = setTimeout(() => {
        this.waiters.splice(this.waiters.indexOf(waiter), 1);
        reject(new Error(`waiting for ${what}: nothing came within ${withinMs} ms`));
      }, withinMs);
      const waiter: Waiter<T> = {
        what,
        resolve: (item) => {
          clearTimeout(deadline);
          resolve(item);
        },
        reject: (error) => {
          clearTimeout(deadline);
          reject(error);
        },
      };
      this.waiters.push(waiter);
    });
  }
}

interface Waiter<T> {
  readonly what: string;
  resolve(item: T): void;
  reject(error: Error): void;
}
