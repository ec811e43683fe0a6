/**
 * Operations on selected queues, exchanges, bindings, connections, channels and consumers. `TableOperations` lists all
 * objects of a kind; the operations here read only the objects of one page.
 */

import type { ExchangeDefinition, PolicyDefinition, QueueDefinition } from '../../../cluster/metadata/definitions.ts';
import { hasFeature, needsFeature } from '../../../cluster/metadata/features.ts';
import { isInternalQueue } from '../../../cluster/metadata/internal-queue.ts';
import type { MetadataView } from '../../../cluster/metadata-client.ts';
import { AdminRefusal } from '../../base/admin-refusal.ts';
import { patternSlices, Slices } from '../../base/slices.ts';
import type { ExchangeTypes } from '../../broker/exchange/registry.ts';
import type { CopiedVhosts } from '../../broker/topology/copied-vhost.ts';
import type { LossGuard } from '../actor.ts';
import { ClusterSurvey } from './cluster-survey.ts';
import { countLoss, guardProblem, type Loss } from './counted-loss.ts';
import type { ObjectParts } from './object-parts.ts';
import { byVhostAndName } from './order.ts';
import type { Destruction } from './queue-operations.ts';

const COUNTED_TABLES: readonly string[] = ['queues', 'policies', 'operatorPolicies'];

export class ObjectOperations {
  readonly parts: ObjectParts;
  /** The sorted queues, cached until a queue changes. Sorting 10,000 names costs more than the rest of a page. */
  private sorted: Promise<readonly QueueDefinition[]> | null = null;
  /** Cached until a queue or a policy changes. */
  private counts: Promise<ReadonlyMap<PolicyDefinition, number>> | null = null;

  constructor(parts: ObjectParts) {
    this.parts = parts;
    parts.metadata.subscribe({
      onChanges: (changes) => {
        if (this.sorted !== null && changes.some(({ table }) => table === 'queues')) this.sorted = null;
        if (this.counts !== null && changes.some(({ table }) => COUNTED_TABLES.includes(table))) this.counts = null;
      },
    });
  }

  /** The exchange types of this node. */
  get exchangeTypes(): ExchangeTypes {
    return this.parts.broker.topology.exchangeTypes;
  }

  /** The definitions, which every node has. */
  get declared(): MetadataView {
    return this.parts.metadata.view;
  }

  get copiedVhosts(): CopiedVhosts {
    return this.parts.broker.copiedVhosts;
  }

  /** Call it before a change of a queue, exchange or binding. @throws AdminRefusal unavailable in a copied vhost */
  checkServed(vhost: string): void {
    const copy = this.copiedVhosts.get(vhost);
    if (copy === undefined) return;
    throw new AdminRefusal('unavailable', `make this change on the broker that serves the clients: ${copy.reason}`);
  }

  /** Returns all queues, sorted by virtual host and name. */
  sortedQueues(): Promise<readonly QueueDefinition[]> {
    this.sorted ??= new Slices().sorted([...this.declared.rows('queues')], byVhostAndName);
    return this.sorted;
  }

  /** Returns the name of the policy that applies, or null. */
  policyOf(exchange: ExchangeDefinition): string | null {
    return this.parts.policies.namesOfExchange(exchange).policy?.name ?? null;
  }

  /** Returns the number of queues to which each policy and operator policy applies. */
  queueCountsOfPolicies(): Promise<ReadonlyMap<PolicyDefinition, number>> {
    this.counts ??= this.countQueuesOfPolicies();
    return this.counts;
  }

  private async countQueuesOfPolicies(): Promise<ReadonlyMap<PolicyDefinition, number>> {
    const counts = new Map<PolicyDefinition, number>();
    const slices = await patternSlices();
    for (const queue of [...this.declared.rows('queues')]) {
      if (isInternalQueue(queue)) continue;
      const { policy, operatorPolicy } = this.parts.policies.namesOfQueue(queue);
      for (const each of [policy, operatorPolicy]) if (each !== null) counts.set(each, (counts.get(each) ?? 0) + 1);
      if (slices.isOver) await slices.pause();
    }
    return counts;
  }

  /** Begins to read the state of objects from their nodes. Use one survey for each request. */
  survey(): ClusterSurvey {
    return new ClusterSurvey(this.parts);
  }

  /** Returns the loss that a guard allows, or null without a guard. @throws AdminRefusal changed */
  async checkLoss(step: Destruction, { countMax, until }: LossGuard): Promise<Loss | null> {
    if (countMax === null && until === null) return null;
    const isMarkedPurge = until !== null && step.type === 'purge-queue';
    if (isMarkedPurge && !hasFeature(this.declared, 'message_marks'))
      throw new AdminRefusal('changed', `until ${needsFeature('message_marks')}`);
    const loss = await countLoss(this.declared, this.survey(), step);
    if (loss.unknownCount > 0)
      throw new AdminRefusal('changed', 'the messages cannot be counted, because their node is down');
    if (isMarkedPurge) return loss; // only the leader can count the marked messages
    const problem = guardProblem(loss.count, countMax, until !== null && until !== loss.mark);
    if (problem !== null) throw new AdminRefusal('changed', problem);
    return loss;
  }
}
