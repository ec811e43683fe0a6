/**
 * Follows a message through exchanges and bindings as the router does, and records each step. Nothing is
 * published, and the marks that the router leaves on exchanges and queues are not touched.
 */
import type { Message } from '../../../../proto/entry/message.ts';
import type { Binding, QueueDestination } from '../../../broker/exchange/binding.ts';
import type { Exchange } from '../../../broker/exchange/exchange.ts';
import { Matches } from '../../../broker/exchange/matches.ts';
import { forgedKeyProblem } from '../../../broker/topology/literal-binding.ts';
import type { Vhost } from '../../../broker/topology/vhost.ts';
import type { StoreOptions } from '../../../plugin-api/exchange.ts';
import type { RouteStep, RouteWalk, StepBinding } from '../walk-types.ts';

/** Maximum number of matching bindings that are listed for each exchange. Further ones are only counted. */
const RECORDED_MAX = 100;

/** Collects the matching bindings, for one exchange at a time. */
class Recorder extends Matches {
  readonly recorded: StepBinding[] = [];
  readonly queueNames = new Set<string>();
  readonly nextExchanges: Exchange[] = [];
  stored: RouteStep['stored'] = null;
  isStoredAgain = false;
  /** True if the exchange also stores a mandatory message that has no route. */
  isKept = false;
  readonly taken = new Set<Binding>();
  private readonly ownerBySkipped = new Map<Binding, string>();
  private isSecondPass = false;

  /** Leaves out the bindings that another key of the message has taken. */
  get separated(): RouteStep['separated'] {
    const skipped = [...this.ownerBySkipped].filter(([binding]) => !this.taken.has(binding));
    return skipped.map(([{ definition }, owner]) => ({ binding: definition, owner }));
  }

  override onSeparated(binding: Binding, owner: string): void {
    this.ownerBySkipped.set(binding, owner);
  }

  override get isExplaining(): boolean {
    return true;
  }

  override get isFromTask(): boolean {
    return this.isSecondPass;
  }

  /** Asks again if the exchange stores the message, as its task does when it publishes the message. */
  override ask(exchange: Exchange, routingKey: string, extraRoutingKeys: readonly string[]): void {
    super.ask(exchange, routingKey, extraRoutingKeys);
    this.isSecondPass = this.stored === 'message';
    if (this.isSecondPass) this.askTable(exchange.table, routingKey, extraRoutingKeys);
  }

  override store(_queue: string, { isCopy, purpose = 'keep' }: StoreOptions): void {
    this.isStoredAgain = this.isSecondPass;
    this.isKept ||= purpose === 'keep';
    if (this.stored !== 'message') this.stored = isCopy === true ? 'copy' : 'message';
  }

  override take(binding: Binding): void {
    if (this.taken.has(binding)) return; // the binding matches several keys
    this.taken.add(binding);
    this.found++;
    const { destination, definition } = binding;
    this.record({ kind: destination.kind, destination: definition.destination, routingKey: definition.routingKey });
    if (destination.kind === 'queue') this.queueNames.add(definition.destination);
    else this.nextExchanges.push(destination);
  }

  /** Called by the default exchange, which has no bindings. */
  override takeQueue({ queue }: QueueDestination): void {
    const { name } = queue.definition;
    this.record({ kind: 'queue', destination: name, routingKey: name });
    this.queueNames.add(name);
  }

  override takeReply(): void {}

  override walkLater(): void {}

  private record(binding: StepBinding): void {
    if (this.recorded.length < RECORDED_MAX) this.recorded.push(binding);
  }
}

export function walkRoute(vhost: Vhost, first: Exchange, routingKey: string, message: Message | null): RouteWalk {
  const steps: RouteStep[] = [];
  const queues = new Set<string>();
  const visited = new Set<Exchange>();
  const waiting: Exchange[] = [first];
  const extraKeys = message?.extraRoutingKeys ?? [];
  let isKept = false;
  let isRandom = false;
  let isRefused = false;
  let fault: string | null = null;
  for (let exchange = waiting.shift(); exchange !== undefined; exchange = waiting.shift()) {
    if (visited.has(exchange) || exchange.isGone) continue;
    visited.add(exchange);
    const recorder = new Recorder();
    recorder.rights = vhost.guards.rights;
    recorder.begin(exchange, message);
    const problem =
      exchange !== first && extraKeys.length > 0 && exchange.hasTopicPermissions
        ? forgedKeyProblem(exchange, [...visited], [routingKey, ...extraKeys], vhost.guards.mayCarry)
        : null;
    if (problem === null) recorder.ask(exchange, routingKey, extraKeys);
    else recorder.refuse(problem);
    const withheld = new Recorder();
    withheld.begin(exchange, message);
    if (exchange.suspendedTable) withheld.askTable(exchange.suspendedTable, routingKey, extraKeys);
    isKept ||= recorder.isKept;
    isRandom ||= recorder.isRandom;
    isRefused ||= fault === null && recorder.isRefused;
    fault ??= recorder.fault;
    for (const name of recorder.queueNames) queues.add(name);
    waiting.push(...recorder.nextExchanges);
    const isLeftToTask = recorder.isStoredAgain && recorder.found === 0 && exchange.bindingsFrom.size > 0;
    const alternate = recorder.found === 0 && !isLeftToTask ? exchange.alternateExchange : null;
    const next = alternate === null ? undefined : vhost.exchanges.get(alternate);
    if (next !== undefined) waiting.push(next);
    steps.push({
      exchange: exchange.definition.name,
      type: exchange.definition.type,
      bindings: recorder.recorded,
      matchCount: recorder.fault === null ? recorder.found : 0,
      suspended: Array.from(withheld.taken, ({ definition }) => definition),
      separated: recorder.separated,
      boundCount: exchange.bindingsFrom.size,
      alternate,
      isAlternateMissing: alternate !== null && next === undefined,
      stored: recorder.stored,
      isLeftToTask,
    });
  }
  for (const [i, step] of queues.size > 0 || isKept ? [] : steps.entries()) {
    if (step.stored !== null && !step.isLeftToTask) steps[i] = { ...step, stored: 'unless-mandatory' };
  }
  return { steps, queues: fault === null ? [...queues] : [], isRandom, fault, isRefused };
}

/** Returns the steps whose exchange stores the message or a copy. Such a message counts as routed. */
export function storingSteps({ steps, fault }: RouteWalk): readonly RouteStep[] {
  return fault === null ? steps.filter(({ stored }) => stored !== null) : [];
}
