/**
 * The topic bindings that each user has made in a vhost. It remembers which of them the user's rights allow, so that each
 * binding is checked once, until these rights change.
 */
import type { Binding, Destination } from '../exchange/binding.ts';
import { type Places, type Reach, reachOf } from './reach.ts';

/** The results of checking a user's bindings, valid while its `readingId` stays the same. A binding in neither set is allowed. */
interface Verdicts {
  readonly readingId: object;
  readonly unchecked: Set<Binding>;
  readonly refused: Set<Binding>;
}

export class BindingsByUser {
  private readonly vhost: Places;
  private readonly byUser = new Map<string, { readonly all: Set<Binding>; verdicts: Verdicts | null }>();
  /** Where the refused bindings of a user lead. It is kept until they change, or one of these places does. */
  private readonly reaches = new Map<string, Reach>();

  constructor(vhost: Places) {
    this.vhost = vhost;
  }

  add(binding: Binding): void {
    this.onWaysChanged('exchange', binding.definition.source);
    if (!binding.source.type.hasTopicPermissions) return;
    const own = this.byUser.getOrInsertComputed(binding.definition.user, () => ({ all: new Set(), verdicts: null }));
    own.all.add(binding);
    own.verdicts?.unchecked.add(binding);
  }

  delete(binding: Binding): void {
    this.onWaysChanged('exchange', binding.definition.source);
    const own = this.byUser.get(binding.definition.user);
    own?.all.delete(binding);
    own?.verdicts?.unchecked.delete(binding);
    if (own?.verdicts?.refused.delete(binding)) this.reaches.delete(binding.definition.user);
    if (own?.all.size === 0) this.byUser.delete(binding.definition.user);
  }

  /** Call it if the ways out of a queue or an exchange may have changed, also by its creation or deletion. */
  onWaysChanged(kind: Destination['kind'], name: string): void {
    for (const [user, reach] of this.reaches) {
      // Each queue is a way out of the default exchange.
      if (reach[kind].has(name) || (kind === 'queue' && reach.exchange.has(''))) this.reaches.delete(user);
    }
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
   * @param isAllowed if it throws, the next call continues there
   */
  reachOfRefused(user: string, readingId: object, isAllowed: (binding: Binding) => boolean): Reach | null {
    const own = this.byUser.get(user);
    if (own === undefined) return null;
    if (own.verdicts?.readingId !== readingId) {
      own.verdicts = { readingId, unchecked: new Set(own.all), refused: new Set() };
      this.reaches.delete(user);
    }
    const { unchecked, refused } = own.verdicts;
    for (const binding of unchecked) {
      if (!isAllowed(binding)) {
        refused.add(binding);
        this.reaches.delete(user);
      }
      unchecked.delete(binding);
    }
    return refused.size === 0 ? null : this.reaches.getOrInsertComputed(user, () => reachOf(this.vhost, refused));
  }
}
