/**
 * The bindings that each user has made in a vhost. It remembers which of them the user's rights allow, so that each binding
 * is checked once, until these rights change.
 */
import type { Binding } from '../exchange/binding.ts';

interface OfUser {
  readonly all: Set<Binding>;
  /** What is known for the rights with this `Rights.readingId`. The remaining bindings are allowed. */
  known: { readonly readingId: unknown; readonly unchecked: Set<Binding>; readonly refused: Set<Binding> } | null;
}

export class BindingsByUser {
  private readonly byUser = new Map<string, OfUser>();

  add(binding: Binding): void {
    const own = this.byUser.getOrInsertComputed(binding.definition.user, () => ({ all: new Set(), known: null }));
    own.all.add(binding);
    own.known?.unchecked.add(binding);
  }

  delete(binding: Binding): void {
    const own = this.byUser.get(binding.definition.user);
    own?.all.delete(binding);
    own?.known?.unchecked.delete(binding);
    own?.known?.refused.delete(binding);
    if (own?.all.size === 0) this.byUser.delete(binding.definition.user);
  }

  /** Returns the bindings of the user that are not allowed. If `isAllowed` throws, the next call continues there. */
  refused(user: string, readingId: unknown, isAllowed: (binding: Binding) => boolean): ReadonlySet<Binding> {
    const own = this.byUser.get(user);
    if (own === undefined) return new Set();
    if (own.known === null || own.known.readingId !== readingId) {
      own.known = { readingId, unchecked: new Set(own.all), refused: new Set() };
    }
    const { unchecked, refused } = own.known;
    for (const binding of unchecked) {
      if (!isAllowed(binding)) refused.add(binding);
      unchecked.delete(binding);
    }
    return refused;
  }
}
