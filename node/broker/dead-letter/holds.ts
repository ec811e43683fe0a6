/**
 * Knows what the held dead letters of one queue wait for, and when they may be sent again. The letters themselves stay in
 * their queue (queue/dead-letters/held-letters.ts).
 *
 * Letters that wait for targets leave as soon as one of these has room. Letters without a route are routed again in
 * rounds. A round follows soon after a change of the routes or of the source's settings. Without a change, only an exchange
 * type of a plugin can give another result, so rounds are rare.
 *
 * A letter is stranded if it has no route, or if all its targets are full or deleted. Nothing ensures that such a wait ends.
 */
import type { Clock } from '../../../proto/base/time/clock.ts';
import type { QueueDestination } from '../exchange/binding.ts';
import type { DeadLetter, Hold } from '../queue/context.ts';

/** The pause between two rounds if nothing has changed. */
export const UNCHANGED_RETRY_MS = 60_000;
/** The pause after a round, as a multiple of its duration. Rounds that run together are slower, so this limits their sum. */
const REST_FACTOR = 10;
/** Limits that pause if the round itself had to wait. */
const REST_MS_PER_LETTER_MAX = 10;
const ROUTE_FIELDS = ['settings', 'exchange', 'generation'] as const;

/** The values on which the route of a dead letter depends. They are compared by identity. */
export interface Routes {
  readonly settings: unknown;
  readonly exchange: unknown;
  /** Of the topology. Null if no letter can have a route, so that a round would read them all in vain. */
  readonly generation: number | null;
}

export interface HoldsOwner {
  /** True while stranded letters are dropped. They leave their holds for that. */
  readonly isShedding: boolean;
  /** Returns the number of dead letters that a target takes at present. */
  roomOf(target: QueueDestination): number;
  /** Returns whether letters for these targets are stranded. */
  strands(targets: readonly QueueDestination[]): boolean;
  routes(): Routes;
}

/** What the letters of a hold have in common. */
interface Wait {
  readonly targets: readonly QueueDestination[];
  /** True if other queues have the letters already. */
  readonly isPartial: boolean;
}

export class TargetHold implements Hold, Wait {
  count = 0;
  bytes = 0;
  sinceMs = Number.POSITIVE_INFINITY;
  isStranded = false;
  readonly key: string;
  readonly targets: readonly QueueDestination[];
  readonly isPartial: boolean;
  private readonly owner: HoldsOwner;

  constructor(key: string, { targets, isPartial }: Wait, owner: HoldsOwner) {
    this.key = key;
    this.targets = targets;
    this.isPartial = isPartial;
    this.owner = owner;
  }

  /**
   * True if the letters go only to `targets` or their heirs. A new route would repeat them, or leave out a target that is about
   * to be declared again.
   */
  get isFixed(): boolean {
    const { targets } = this;
    return this.isPartial || (targets.length > 1 && targets.some(({ isGone, heir }) => isGone && heir !== null));
  }

  /** Letters move from a hold with several targets to one with fewer, which therefore has the older ones. */
  get rank(): number {
    return this.targets.length;
  }

  get room(): number {
    if (this.isStranded && this.owner.isShedding) return Number.POSITIVE_INFINITY;
    const targets = this.isFixed ? this.targets.filter(({ heir }) => heir !== 'awaited') : this.targets;
    return targets.reduce((room, target) => Math.max(room, this.owner.roomOf(target)), 0);
  }
}

class RouteHold implements Hold {
  count = 0;
  bytes = 0;
  sinceMs = Number.POSITIVE_INFINITY;
  readonly isStranded = true;
  readonly isUnrouted = true;
  readonly rank = Number.POSITIVE_INFINITY;
  /** Unlimited from the start of its round. */
  room = 0;
}

export class Holds {
  /** The number of letters in all holds. */
  count = 0;
  readonly stranded = { count: 0, bytes: 0 };
  /** Names what the newest letter without a route lacks, for operators. Null if no such letter waits. */
  missingRoute: string | null = null;
  private readonly clock: Clock;
  private readonly owner: HoldsOwner;
  private readonly byKey = new Map<string, TargetHold>();
  /** The holds that name each target, and the number of their letters. */
  readonly awaited = new Map<QueueDestination, { readonly holds: Set<TargetHold>; count: number }>();
  private unrouted = new RouteHold();
  private round: RouteHold | null = null;
  /** The start of the last round, or the first letter without a route. */
  private last: { readonly atMs: number; readonly routes: Routes } | null = null;
  private restsUntilMs = 0;

  constructor(clock: Clock, owner: HoldsOwner) {
    this.clock = clock;
    this.owner = owner;
  }

  /** The longest time for which the first letter of a hold has waited. */
  get waitedMs(): number {
    const nowMs = this.clock.monotonicMs();
    const all = [this.unrouted, this.round ?? this.unrouted, ...this.byKey.values()];
    return Math.round(all.reduce((longestMs, { sinceMs }) => Math.max(longestMs, nowMs - sinceMs), 0));
  }

  /** Returns whether the next letter for a target would stay all the same, because another of its targets is further behind. */
  isAhead(target: QueueDestination): boolean {
    const { holds, count } = this.awaited.get(target)!;
    const [first] = holds;
    return first!.targets.some((other) => this.awaited.get(other)!.count > count);
  }

  /** Returns whether a letter would overtake others that wait for this target. @param from the hold that it has left */
  hasEarlier(target: QueueDestination, from: Hold | null): boolean {
    return this.awaited.has(target) && !(from instanceof TargetHold && from.targets.includes(target));
  }

  /** Counts a letter that waits for these targets. */
  forTargets(dead: DeadLetter, wait: Wait): Hold {
    const key = `${wait.isPartial} ${wait.targets.map(({ queue }) => queue.id).sort()}`;
    const hold = this.byKey.getOrInsertComputed(key, () => new TargetHold(key, wait, this.owner));
    this.classify(hold);
    return this.enter(hold, dead);
  }

  /** Counts a letter that waits for a route. */
  forRoute(dead: DeadLetter, missing: string): Hold {
    this.missingRoute = missing;
    this.last ??= { atMs: this.clock.monotonicMs(), routes: this.owner.routes() };
    return this.enter(this.unrouted, dead);
  }

  private enter(hold: TargetHold | RouteHold, dead: DeadLetter): Hold {
    hold.sinceMs = Math.min(hold.sinceMs, dead.sinceMs ?? this.clock.monotonicMs());
    this.tally(hold, dead, 1);
    return hold;
  }

  /** Called when a letter that has left a hold was sent, dropped or held again. */
  leave(dead: DeadLetter): void {
    const hold = dead.hold instanceof TargetHold ? dead.hold : this.round;
    if (hold === null || hold !== dead.hold) return;
    this.tally(hold, dead, -1);
    if (this.round?.count === 0) this.endRound();
  }

  private tally(hold: TargetHold | RouteHold, { message }: DeadLetter, change: 1 | -1): void {
    this.count += change;
    for (const sums of hold.isStranded ? [hold, this.stranded] : [hold]) {
      sums.count += change;
      sums.bytes += change * message.bodyBytes;
    }
    if (hold instanceof RouteHold) return;
    if (hold.count === 0) this.byKey.delete(hold.key);
    for (const target of hold.targets) {
      const awaited = this.awaited.getOrInsertComputed(target, () => ({ holds: new Set(), count: 0 }));
      awaited.count += change;
      if (hold.count > 0) awaited.holds.add(hold);
      else awaited.holds.delete(hold);
      if (awaited.count === 0) this.awaited.delete(target);
    }
  }

  /** Follows a change in the state of a hold's targets. Returns true if its letters have become stranded, or ceased to be. */
  classify(hold: TargetHold): boolean {
    if (hold.isStranded === this.owner.strands(hold.targets)) return false;
    hold.isStranded = !hold.isStranded;
    const sign = hold.isStranded ? 1 : -1;
    this.stranded.count += sign * hold.count;
    this.stranded.bytes += sign * hold.bytes;
    return true;
  }

  /** Begins a round if one is due, and returns its letters. */
  advance(nowMs: number): Hold | null {
    const { last, owner } = this;
    if (last === null || this.round !== null) return null;
    const routes = owner.routes();
    const isChanged = ROUTE_FIELDS.some((field) => routes[field] !== last.routes[field]);
    const isDue = isChanged || (routes.generation !== null && nowMs >= last.atMs + UNCHANGED_RETRY_MS);
    // The first route usually follows the declaration of its exchange, and need not wait for the rest after that round.
    const isFirstRoute = last.routes.generation === null && routes.generation !== null;
    if (!owner.isShedding && !isFirstRoute && !(isDue && nowMs >= this.restsUntilMs)) return null;
    this.last = { atMs: nowMs, routes };
    this.round = this.unrouted;
    this.round.room = Number.POSITIVE_INFINITY;
    this.unrouted = new RouteHold();
    return this.round;
  }

  private endRound(): void {
    const nowMs = this.clock.monotonicMs();
    const { count } = this.unrouted;
    this.restsUntilMs = nowMs + Math.min(REST_FACTOR * (nowMs - this.last!.atMs), REST_MS_PER_LETTER_MAX * count);
    this.round = null;
    if (count === 0) this.last = this.missingRoute = null;
  }
}
