/**
 * Creates and removes the vhosts, exchanges, bindings and queues of this node according to the metadata.
 *
 * `load` reads the whole metadata at the start, and `onChanges` applies each later command. Both may report the same
 * object, which is then created only once. A deleted exchange is removed immediately. Its bindings can be numerous, and
 * are removed as the log deletes them.
 *
 * Queues are started and ended only after the maps are updated, because they notify consumers, which may immediately
 * look something up.
 */

import type {
  BindingDefinition,
  Change,
  ExchangeDefinition,
  QueueDefinition,
  VhostDefinition,
} from '../../../cluster/metadata/definitions.ts';
import { bindingKey } from '../../../cluster/metadata/keys.ts';
import { POLICY_STEPS_PER_TURN } from '../../../cluster/metadata/policy-match.ts';
import { BEHAVIOUR_ROW_KEY } from '../../../cluster/metadata/quorum-behaviour.ts';
import type { MetadataListener, MetadataView } from '../../../cluster/metadata-client.ts';
import { invariant } from '../../../proto/base/invariant.ts';
import { hasMovableWork } from '../calls/movable-work.ts';
import { Binding, QueueDestination } from '../exchange/binding.ts';
import { DefaultTable } from '../exchange/default-exchange.ts';
import { type BindingTable, Exchange, type ExchangeType } from '../exchange/exchange.ts';
import type { ExchangeTypes } from '../exchange/registry.ts';
import { UnknownExchangeType } from '../exchange/unknown-type.ts';
import type { ReplyDirectory } from '../front-end/reply-to.ts';
import type { LiveQueue } from '../queue/live-queue.ts';
import type { EffectivePolicy } from '../queue/settings/arguments.ts';
import { alternateExchangeOf, type Policies } from './policies.ts';
import { type SuspensionParts, Suspensions } from './suspensions.ts';
import { type RouteGuards, Vhost } from './vhost.ts';

export interface TopologyParts extends SuspensionParts {
  readonly nodeId: string;
  readonly exchangeTypes: ExchangeTypes;
  readonly policies: Policies;
  readonly replies: ReplyDirectory;
  readonly guards: RouteGuards;
  makeQueue(definition: QueueDefinition, policy: EffectivePolicy): LiveQueue;
  /** Returns the replacement for a local queue that becomes replicated. Returns null if the queue object stays. */
  successorOf(queue: LiveQueue, definition: QueueDefinition, policy: EffectivePolicy): LiveQueue | null;
}

/** Creating a queue takes as long as creating this many bindings. */
const QUEUE_ROWS = 5;

export class Topology implements MetadataListener {
  readonly vhosts = new Map<string, Vhost>();
  readonly queuesById = new Map<number, QueueDestination>();
  private readonly view: MetadataView;
  private readonly parts: TopologyParts;
  private readonly suspensions: Suspensions;
  private currentGeneration = 1;
  private createdTables = 0;
  private readonly starting: LiveQueue[] = [];
  private readonly ending: LiveQueue[] = [];

  constructor(view: MetadataView, parts: TopologyParts) {
    this.view = view;
    this.parts = parts;
    this.suspensions = new Suspensions(parts, () => this.expireRoutes());
    parts.exchangeTypes.subscribe((name) => name !== null && this.replaceType(name));
    parts.exchangeTypes.policyOf = (definition) => {
      const live = this.vhosts.get(definition.vhost)?.exchanges.get(definition.name);
      return live === undefined ? parts.policies.ofExchange(definition) : live.policy;
    };
  }

  get exchangeTypes(): ExchangeTypes {
    return this.parts.exchangeTypes;
  }

  /** Increases with every change that can invalidate a cached route. */
  get generation(): number {
    return this.currentGeneration;
  }

  isSuspended(binding: BindingDefinition): boolean {
    return this.vhosts.get(binding.vhost)?.bindings.get(bindingKey(binding))?.isSuspended === true;
  }

  /** Invalidates all cached routes, after a change outside the metadata such as external permissions or a trace. */
  expireRoutes(): void {
    this.currentGeneration++;
  }

  /** Creates all objects of the metadata. Yields after `rowsPerSlice` rows, or costly patterns, so that the event loop can run. */
  *load(rowsPerSlice: number): Generator<number> {
    let rows = 0;
    const { policies } = this.parts;
    let stepsBefore = policies.stepCount;
    const endsSlice = (rowsMax: number): boolean => {
      if (++rows % rowsMax !== 0 && policies.stepCount - stepsBefore < POLICY_STEPS_PER_TURN) return false;
      stepsBefore = policies.stepCount;
      return true;
    };
    for (const vhost of this.view.rows('vhosts')) this.putVhost(vhost);
    for (const exchange of this.view.rows('exchanges')) {
      this.addExchange(exchange);
      if (endsSlice(rowsPerSlice)) yield rows;
    }
    for (const queue of this.view.rows('queues')) {
      this.putQueue(queue);
      if (endsSlice(Math.ceil(rowsPerSlice / QUEUE_ROWS))) yield rows;
    }
    for (const binding of this.view.rows('bindings')) {
      this.addBinding(bindingKey(binding), binding);
      if (endsSlice(rowsPerSlice)) yield rows;
    }
    this.suspensions.flush();
    this.currentGeneration++;
    this.startAndEnd();
  }

  onChanges(changes: readonly Change[]): void {
    let isRoutingChanged = false;
    let policyVhosts: Set<string> | null = null;
    for (const change of changes) {
      if (this.apply(change)) isRoutingChanged = true;
      if (concernsEveryQueue(change)) policyVhosts = new Set(this.vhosts.keys());
      if (change.table !== 'policies' && change.table !== 'operatorPolicies') continue;
      policyVhosts ??= new Set();
      policyVhosts.add((change.after ?? change.before)!.vhost);
    }
    this.suspensions.flush();
    if (isRoutingChanged) this.currentGeneration++;
    this.startAndEnd();
    if (policyVhosts !== null) for (const name of policyVhosts) this.refreshLater(name);
  }

  /** Gives a queue its current policy. */
  refreshQueue({ queue }: QueueDestination): void {
    queue.onDefinition(queue.definition, this.parts.policies.ofQueue(queue.definition));
  }

  refreshExchange(exchange: Exchange): void {
    const policy = this.parts.policies.ofExchange(exchange.definition);
    if (JSON.stringify(policy) === JSON.stringify(exchange.policy)) return;
    exchange.policy = policy;
    exchange.alternateExchange = alternateExchangeOf(exchange.definition, policy);
    this.currentGeneration++;
  }

  private refreshLater(vhostName: string): void {
    const vhost = this.vhosts.get(vhostName);
    if (vhost !== undefined) this.parts.policies.refresh(vhost, this);
  }

  /** Applies one change. Returns true if the change may invalidate a cached route. */
  private apply(change: Change): boolean {
    switch (change.table) {
      case 'vhosts':
        if (change.after !== null) this.putVhost(change.after);
        else this.removeVhost(change.key);
        return true;
      case 'exchanges':
        if (change.before !== null) this.removeExchange(change.before, change.after);
        if (change.after !== null) this.addExchange(change.after);
        return true;
      case 'queues':
        if (change.before !== null && change.before.id !== change.after?.id) this.removeQueue(change.before);
        if (change.after !== null) this.putQueue(change.after);
        return true;
      case 'bindings':
        if (change.before !== null) this.removeBinding(change.key, change.before);
        if (change.after !== null) this.addBinding(change.key, change.after);
        return true;
      case 'topicPermissions': {
        const { vhost, user, exchange } = (change.after ?? change.before)!;
        const source = this.vhosts.get(vhost)?.exchanges.get(exchange);
        if (source !== undefined) this.suspensions.onPermissionChanged(source, user);
        return true;
      }
      case 'users':
      case 'permissions':
      case 'policies':
      case 'operatorPolicies':
        return true;
      default:
        return false;
    }
  }

  private putVhost(definition: VhostDefinition): void {
    const vhost = this.vhosts.get(definition.name);
    if (vhost === undefined) this.vhosts.set(definition.name, new Vhost(definition, this.parts.guards));
    else vhost.definition = definition;
  }

  private removeVhost(name: string): void {
    const vhost = this.vhosts.get(name);
    if (vhost === undefined) return;
    this.vhosts.delete(name);
    for (const exchange of vhost.exchanges.values()) exchange.onDeleted();
    for (const destination of vhost.queues.values()) this.endQueue(destination);
    for (const destination of vhost.internalQueues.values()) this.endQueue(destination);
  }

  private addExchange(definition: ExchangeDefinition): void {
    const vhost = this.vhosts.get(definition.vhost);
    if (vhost === undefined || vhost.exchanges.has(definition.name)) return;
    const type = this.typeNamed(definition.type);
    const isDefault = definition.name === '';
    const table = isDefault ? new DefaultTable(vhost.queues, this.parts.replies) : this.createTable(type, definition);
    const exchange = new Exchange(definition, type, table);
    exchange.policy = this.parts.policies.ofExchange(definition);
    exchange.alternateExchange = alternateExchangeOf(definition, exchange.policy);
    vhost.exchanges.set(definition.name, exchange);
    this.bindDangling(vhost);
  }

  private typeNamed(name: string): ExchangeType {
    return this.exchangeTypes.get(name) ?? new UnknownExchangeType(name);
  }

  private createTable(type: ExchangeType, exchange: ExchangeDefinition): BindingTable {
    return type.createTable({ exchange, seed: this.parts.seed + this.createdTables++, nodeId: this.parts.nodeId });
  }

  /** Gives the exchanges of a type new tables, after a plugin has added or removed the type. */
  private replaceType(name: string): void {
    const type = this.typeNamed(name);
    for (const vhost of this.vhosts.values()) {
      for (const exchange of vhost.exchanges.values()) {
        if (exchange.definition.type === name) exchange.type = type;
        else if (exchange.type.hasBase !== true) continue;
        exchange.table = this.createTable(exchange.type, exchange.definition);
        exchange.suspendedTable = null;
        for (const binding of exchange.bindingsFrom) binding.bucketIndex = -1; // its bucket ends with the former table
        for (const binding of exchange.bindingsFrom) this.suspensions.add(binding);
      }
    }
    this.suspensions.flush();
    this.currentGeneration++;
  }

  /**
   * Removes an exchange.
   * @param next a new exchange with the same name, which must not inherit the bindings
   */
  private removeExchange(definition: ExchangeDefinition, next: ExchangeDefinition | null): void {
    const vhost = this.vhosts.get(definition.vhost);
    const exchange = vhost?.exchanges.get(definition.name);
    if (vhost === undefined || exchange === undefined) return;
    vhost.exchanges.delete(definition.name);
    exchange.onDeleted();
    if (next === null) return;
    this.dropBindings(vhost, exchange.bindingsFrom);
    this.dropBindings(vhost, exchange.bindingsTo);
  }

  private putQueue(definition: QueueDefinition): void {
    const vhost = this.vhosts.get(definition.vhost);
    if (vhost === undefined) return;
    const present = vhost.queuesLike(definition).get(definition.name);
    const policy = this.parts.policies.ofQueue(definition);
    if (present !== undefined && present.queue.id === definition.id) {
      if (present.queue.definition !== definition) this.changeQueue(present, definition, policy);
      return;
    }
    const queue = this.parts.makeQueue(definition, policy);
    const destination = new QueueDestination(queue);
    vhost.queuesLike(definition).set(definition.name, destination);
    this.queuesById.set(definition.id, destination);
    this.starting.push(queue);
    this.bindDangling(vhost);
  }

  private changeQueue(present: QueueDestination, definition: QueueDefinition, policy: EffectivePolicy): void {
    const successor = this.parts.successorOf(present.queue, definition, policy);
    if (successor === null) present.queue.onDefinition(definition, policy);
    else {
      present.queue = successor;
      this.starting.push(successor);
    }
  }

  private removeQueue(definition: QueueDefinition): void {
    const vhost = this.vhosts.get(definition.vhost);
    const destination = vhost?.queuesLike(definition).get(definition.name);
    if (vhost === undefined || destination === undefined || destination.queue.id !== definition.id) return;
    this.dropBindings(vhost, destination.bindingsTo);
    vhost.queuesLike(definition).delete(definition.name);
    // Operators delete such a queue to declare it again, for example if its node is lost.
    const isLasting = definition.isDurable && definition.owner === null && !definition.isAutoDelete;
    if (isLasting && !hasMovableWork(definition) && destination.queue.settings.expiresMs === null) {
      destination.findHeir = () =>
        this.vhosts.get(vhost.name) === vhost ? (vhost.queues.get(definition.name) ?? 'awaited') : null;
    }
    this.endQueue(destination);
  }

  private endQueue(destination: QueueDestination): void {
    destination.isGone = true;
    this.queuesById.delete(destination.queue.id);
    this.ending.push(destination.queue);
  }

  private addBinding(key: string, definition: BindingDefinition): void {
    const vhost = this.vhosts.get(definition.vhost);
    if (vhost === undefined || vhost.bindings.has(key)) return;
    const source = vhost.exchanges.get(definition.source);
    const destinations = definition.destinationKind === 'queue' ? vhost.queues : vhost.exchanges;
    const destination = destinations.get(definition.destination);
    if (source === undefined || destination === undefined) {
      vhost.danglingBindings.set(key, definition);
      return;
    }
    if (definition.source === '' || (destination.kind === 'exchange' && definition.destination === '')) return;
    const binding = new Binding(definition, source, destination);
    this.suspensions.add(binding);
    source.bindingsFrom.add(binding);
    source.bindingOrder = Math.max(source.bindingOrder, binding.definition.order ?? 0);
    destination.bindingsTo.add(binding);
    if (destination.kind === 'queue') destination.countBinding(definition, 1);
    vhost.bindings.set(key, binding);
  }

  /** Retries the bindings whose exchange or queue was missing. */
  private bindDangling(vhost: Vhost): void {
    if (vhost.danglingBindings.size === 0) return;
    const dangling = [...vhost.danglingBindings];
    vhost.danglingBindings.clear();
    for (const [key, definition] of dangling) this.addBinding(key, definition);
  }

  private removeBinding(key: string, definition: BindingDefinition): void {
    const vhost = this.vhosts.get(definition.vhost);
    vhost?.danglingBindings.delete(key);
    const binding = vhost?.bindings.get(key);
    if (vhost === undefined || binding === undefined) return;
    vhost.bindings.delete(key);
    this.suspensions.remove(binding);
    binding.source.bindingsFrom.delete(binding);
    binding.destination.bindingsTo.delete(binding);
    if (binding.destination.kind === 'queue') binding.destination.countBinding(binding.definition, -1);
  }

  /** Removes bindings before the log deletes them. The later deletion then has no effect. */
  private dropBindings(vhost: Vhost, bindings: Exchange['bindingsTo'] | QueueDestination['bindingsTo']): void {
    for (const binding of [...bindings.values()])
      this.removeBinding(bindingKey(binding.definition), binding.definition);
    invariant(bindings.size === 0, `no binding is left over in vhost '${vhost.name}'`);
  }

  private startAndEnd(): void {
    for (const queue of this.ending.splice(0)) queue.onDeleted();
    for (const queue of this.starting.splice(0)) queue.start();
  }
}

function concernsEveryQueue(change: Change): boolean {
  return change.table === 'parameters' && change.key === BEHAVIOUR_ROW_KEY;
}
