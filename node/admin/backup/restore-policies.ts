/**
 * Tries the saved policies of one kind, one by one, against those of the cluster. A queue that the backup lacks must keep its
 * settings, and the exchanges that fill it must keep theirs.
 *
 * A policy changes a queue in three ways: it begins to apply, it applies with other keys, or it stops applying. So the
 * settings are compared, not the patterns.
 */
import { isDeepStrictEqual } from 'node:util';
import { type PolicyDefinition, type QueueDefinition, rowKey } from '../../../cluster/metadata/definitions.ts';
import { type EffectivePolicy, PolicyMatcher, type PolicySubject } from '../../../cluster/metadata/policy-match.ts';
import type { MetadataView } from '../../../cluster/metadata-client.ts';
import { Slices } from '../../base/slices.ts';
import type { SavedQueue } from './header.ts';
import { federationOf, type Keys, keepsOnlyCopies } from './saved-policies.ts';

export type PolicyTable = 'policies' | 'operatorPolicies';

/** The policies of one kind in one vhost, as the restore would leave them so far. */
export class RestoredPolicies {
  private readonly otherQueues: readonly QueueDefinition[];
  private readonly isNew: boolean;
  private readonly exchanges: readonly string[];
  /** The exchanges to which `otherQueues` are bound. */
  private readonly sources: ReadonlySet<unknown>;
  private readonly slices = new Slices();
  private policies: readonly PolicyDefinition[];
  /** Compiled at its first use, because most policies concern no other queue. */
  private matcher: PolicyMatcher | null = null;

  /**
   * @param otherQueues the queues of the vhost that must not change
   * @param isNew true if the vhost has not had the policies of the backup
   */
  constructor(
    view: MetadataView,
    table: PolicyTable,
    vhost: string,
    otherQueues: readonly QueueDefinition[],
    isNew: boolean,
  ) {
    const inVhost = <Row extends { readonly vhost: string }>(rows: Iterable<Row>) =>
      [...rows].filter((row) => row.vhost === vhost);
    const others = new Set(otherQueues.map(({ name }) => rowKey('queue', name)));
    const bindings = others.size === 0 ? [] : inVhost(view.rows('bindings'));
    this.otherQueues = otherQueues;
    this.isNew = isNew;
    this.sources = new Set(
      bindings.filter((row) => others.has(rowKey(row.destinationKind, row.destination))).map(({ source }) => source),
    );
    this.exchanges = this.sources.size === 0 ? [] : inVhost(view.rows('exchanges')).map(({ name }) => name);
    this.policies = inVhost(view.rows(table));
  }

  of({ type, name }: SavedQueue): PolicyDefinition | null {
    return this.match({ kind: 'queue', type, name }).policy;
  }

  /** Adds or replaces a policy, unless it would change something. Resolves with that thing, or else with null. */
  async put(saved: PolicyDefinition): Promise<string | null> {
    const policies = [...this.policies.filter(({ name }) => name !== saved.name), saved];
    const versions = new PolicyMatcher([...this.policies.filter(({ name }) => name === saved.name), saved], []);
    let matcher: PolicyMatcher | null = null;
    const beforeAndAfter = (subject: PolicySubject): readonly [Keys, Keys] => {
      if (versions.effectivePolicy(subject).policy === null) return [{}, {}];
      matcher ??= new PolicyMatcher(policies, []);
      return [this.match(subject).definition, matcher.effectivePolicy(subject).definition];
    };
    for (const { type, name, isExclusive } of this.otherQueues) {
      const [before, after] = beforeAndAfter({ kind: 'queue', type, name });
      // Otherwise, the queue of a monitor would keep a policy for the replicas of all queues from a new cluster.
      const isHarmless = (this.isNew || isExclusive) && Object.keys(before).length === 0 && keepsOnlyCopies(after);
      if (!isHarmless && !isDeepStrictEqual(before, after)) return `queue '${name}'`;
      await this.slices.pause();
    }
    for (const name of this.exchanges) {
      const [before, after] = beforeAndAfter({ kind: 'exchange', name }).map((keys) => [
        this.sources.has(keys['alternate-exchange']) && keys['alternate-exchange'],
        this.sources.has(name) && federationOf(keys),
      ]);
      if (!isDeepStrictEqual(before, after)) return `the messages that exchange '${name}' passes on`;
      await this.slices.pause();
    }
    this.policies = policies;
    this.matcher = matcher;
    return null;
  }

  private match(subject: PolicySubject): EffectivePolicy {
    this.matcher ??= new PolicyMatcher(this.policies, []);
    return this.matcher.effectivePolicy(subject);
  }
}
