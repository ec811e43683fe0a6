/** Named locks for asynchronous work. Waiters get a lock in the order in which they asked for it. */
import { LazyMap } from '../../../../proto/base/collections/lazy-map.ts';

export class Locks {
  /** Each promise resolves when the last waiter has released the lock. */
  private readonly tails = new LazyMap<string, Promise<void>>();

  isHeld(key: string): boolean {
    return this.tails.has(key);
  }

  /** Resolves with the function that releases the lock. */
  async acquire(key: string): Promise<() => void> {
    const previous = this.tails.get(key);
    const { promise: tail, resolve: onReleased } = Promise.withResolvers<void>();
    this.tails.set(key, tail);
    await previous;
    return () => {
      if (this.tails.get(key) === tail) this.tails.delete(key);
      onReleased();
    };
  }

  /** Resolves when the current holder and waiters have released the lock. */
  async released(key: string): Promise<void> {
    await this.tails.get(key);
  }

  async allReleased(): Promise<void> {
    await Promise.all(this.tails.values());
  }
}
