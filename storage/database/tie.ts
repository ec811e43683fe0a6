/**
 * Makes the changes of several sources reach the disk in one commit, as a transaction needs. Each source holds its
 * changes back until all of them are ready. Meanwhile, the commits take what a crash may leave behind without harm: the
 * parts of large bodies. Sources outside the tie do not wait.
 *
 * A source is in at most one tie, so ties that share a source become one.
 */
import type { WriteBatch } from './key-value.ts';

export interface TiedSource {
  /** Managed by Tie, and initially null. While it is set, the source must stay dirty and hold its changes back. */
  tie: Tie | null;
  /** Writes what must precede the tied changes, as far as it fits. Returns true if they can be in this commit. */
  prepare?(batch: WriteBatch): boolean;
  /** Called before the `writeInto` that must write the tied changes. */
  onUntied?(): void;
}

export class Tie {
  private sources: TiedSource[] = [];

  /** Adds a source, and those that are tied to it. Returns the tie that has all of them. */
  add(source: TiedSource): Tie {
    const other = source.tie;
    if (other === this) return this;
    if (other !== null && other.sources.length > this.sources.length) return other.take(this.sources.splice(0));
    return this.take(other?.sources.splice(0) ?? [source]);
  }

  private take(sources: readonly TiedSource[]): Tie {
    for (const source of sources) {
      source.tie = this;
      this.sources.push(source);
    }
    return this;
  }

  /** Call it when a commit starts. Returns true if the tie has ended, because this commit takes its changes. */
  advance(batch: WriteBatch): boolean {
    if (this.sources.some((source) => source.prepare?.(batch) === false)) return false;
    for (const source of this.sources) {
      source.tie = null;
      source.onUntied?.();
    }
    this.sources = [];
    return true;
  }
}
