/**
 * The topic bindings that each user has made in a vhost. It remembers which of them the user's rights allow, so that each
 * binding is checked once, until these rights change.
 */
import type { Binding } from '../exchange/binding.ts';
import { type Places, type Reach, reachOf } from './reach.ts';

/** The results of checking a user's bindings, valid while its `readingId` stays the same. A binding in neither set is allowed. */
interface Verdicts {
  readonly readingId: object;
  readonly unchecked: Set<Binding>;
  readonly refused: Set<Binding>;
  reach: (Reach & { readonly generation: number }) | null;
}

export class BindingsByUser {
  private readonly vhost: Places;
  private readonly byUser = new Map<string, { readonly all: Set<Binding>; verdicts: Verdicts | null }>();

  constructor(vhost: Places) {
    this.vhost = vhost;
  }

  add(binding: Binding): void {
    if (!binding.source.type.hasTopicPermissions) return;
    const own = this.byUser.getOrInsertComputed(binding.definition.user, () => ({ all: new Set(), verdicts: null }));
    own.all.add(binding);
    own.verdicts?.unchecked.add(binding);
  }

  delete(binding: Binding): void {
    const own = this.byUser.get(binding.definition.user);
    own?.all.delete(binding);
    own?.verdicts?.unchecked.delete(binding);
    own?.verdicts?.refused.delete(binding);
    if (own?.all.size === 0) this.byUser.delete(binding.definition.user);
  }

  /** Returns the bindings of one user, without their verdicts. */
  copyOf(user: string): BindingsByUser {
    const copy = new BindingsByUser(this.vhost);
    for (const binding of this.byUser.get(user)?.all ?? []) copy.add(binding);
    return copy;
  }

  *refusedUsers(): Generator<string> {
    for (const [user, { verdicts }] of this.byUser) if (verdicts !== null && verdicts.refused.size > 0) yield user;
  }

  /**
   * Returns where the bindings lead that the user could not make again, or null if it has none.
   * @param generation of the topology
   * @param isAllowed if it throws, the next call continues there
   */
  reachOfRefused(
    user: string,
    readingId: object,
    generation: number,
    isAllowed: (binding: Binding) => boolean,
  ): Reach | null {
    const own = this.byUser.get(user);
    if (own === undefined) return null;
    if (own.verdicts?.readingId !== readingId)
      own.verdicts = { readingId, unchecked: new Set(own.all), refused: new Set(), reach: null };
    const { verdicts } = own;
    for (const binding of verdicts.unchecked) {
      if (!isAllowed(binding)) verdicts.refused.add(binding);
      verdicts.unchecked.delete(binding);
    }
    if (verdicts.refused.size === 0) verdicts.reach = null;
    else if (verdicts.reach?.generation !== generation)
      verdicts.reach = { ...reachOf(this.vhost, verdicts.refused), generation };
    return verdicts.reach;
  }
}
