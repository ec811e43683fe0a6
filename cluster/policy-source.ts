/**
 * Finds the policy that applies to a queue or exchange. It keeps one compiled matcher for each vhost, creates
 * it at the first request, and drops it when a policy of that vhost changes.
 */

import type { Change, ExchangeDefinition, PolicyDefinition, QueueDefinition } from './metadata/definitions.ts';
import { type EffectivePolicy as MatchedPolicies, PolicyMatcher, type PolicySubject } from './metadata/policy-match.ts';
import { settingsWithTtlTime } from './metadata/policy-ttl.ts';
import { withBehaviour } from './metadata/quorum-behaviour.ts';
import type { MetadataListener, MetadataView } from './metadata-client.ts';

/** The combined policies of a queue or exchange. Null: none applies. */
type EffectivePolicy = Readonly<Record<string, unknown>> | null;

export class MetadataPolicySource implements MetadataListener {
  private readonly view: MetadataView;
  private readonly onNote: (text: string) => void;
  private readonly matchers = new Map<string, PolicyMatcher>();

  /** Subscribe this object to the metadata before the broker, because the broker uses it when it handles a change. */
  constructor(view: MetadataView, onNote: (text: string) => void) {
    this.view = view;
    this.onNote = onNote;
  }

  onChanges(changes: readonly Change[]): void {
    for (const change of changes) {
      if (change.table === 'policies' || change.table === 'operatorPolicies') {
        const vhost = (change.after ?? change.before)?.vhost;
        if (vhost !== undefined) this.matchers.delete(vhost);
      } else if (change.table === 'vhosts' && change.after === null) {
        this.matchers.delete(change.key);
      }
    }
  }

  ofQueue(definition: QueueDefinition): EffectivePolicy {
    const { vhost, type, name } = definition;
    return withBehaviour(this.find(vhost, { kind: 'queue', type, name }), definition, this.view);
  }

  ofExchange(definition: ExchangeDefinition): EffectivePolicy {
    return this.find(definition.vhost, { kind: 'exchange', name: definition.name });
  }

  /** Returns the names of the policies that apply, and their combined definition, for display. */
  namesOfQueue({ vhost, type, name }: QueueDefinition): MatchedPolicies {
    return this.matcher(vhost).effectivePolicy({ kind: 'queue', type, name });
  }

  namesOfExchange({ vhost, name }: ExchangeDefinition): MatchedPolicies {
    return this.matcher(vhost).effectivePolicy({ kind: 'exchange', name });
  }

  private find(vhost: string, subject: PolicySubject): EffectivePolicy {
    const found = this.matcher(vhost).effectivePolicy(subject);
    for (const name of found.tooComplex) {
      this.onNote(
        `policy '${name}' in vhost '${vhost}' is not applied to '${subject.name}': its pattern takes too many steps`,
      );
    }
    return found.policy === null && found.operatorPolicy === null ? null : settingsWithTtlTime(found);
  }

  private matcher(vhost: string): PolicyMatcher {
    let matcher = this.matchers.get(vhost);
    if (matcher === undefined) {
      matcher = new PolicyMatcher(this.of('policies', vhost), this.of('operatorPolicies', vhost));
      this.matchers.set(vhost, matcher);
    }
    return matcher;
  }

  private of(table: 'policies' | 'operatorPolicies', vhost: string): PolicyDefinition[] {
    return [...this.view.rows(table)].filter((policy) => policy.vhost === vhost);
  }
}
