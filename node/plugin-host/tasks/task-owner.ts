/**
 * Decides which tasks this node runs. Every node plans the tasks of its own plugins, and claims those without an owner
 * in the metadata log. The rules T1 to T4 are in docs/decisions/0041-tasks.md.
 */
import { isOwnerUp } from '../../../cluster/metadata/apply-task.ts';
import type { Change, ExchangeDefinition } from '../../../cluster/metadata/definitions.ts';
import { siteOf } from '../../../cluster/metadata/site.ts';
import { MetadataUnavailable } from '../../../cluster/metadata-client.ts';
import { delay, type TimerHandle } from '../../base/timers.ts';
import { taskKey } from '../task-key.ts';
import type { TaskContext } from './context.ts';
import { ExchangeRun } from './exchange-run.ts';
import { OwnedTask, type Plan } from './owned-task.ts';

const STEP_MS = 100;
/** The other nodes leave a task to its preferred node for this long. That node may lack the plugin. */
const PREFERENCE_MS = 300;
const KEYS_PER_COMMAND_MAX = 200;
/** Longest time that a stopping node waits for the release of its tasks. */
const STOP_MS = 1000;

export class TaskOwner {
  readonly context: TaskContext;
  readonly plans: Map<string, Plan>;
  readonly owned = new Map<string, OwnedTask>();
  /** When this node first saw each task without an owner. */
  private vacancies = new Map<string, number>();
  private timer: TimerHandle | null = null;
  private isAwake = false;
  private proposal: Promise<void> | null = null;
  private isStopped = false;

  /** @param plans the tasks that belong to no exchange. Call `wake` after a change. */
  constructor(context: TaskContext, plans = new Map<string, Plan>()) {
    this.context = context;
    this.plans = plans;
    const planAll = (): void => {
      for (const exchange of context.metadata.view.rows('exchanges')) this.planExchange(exchange);
    };
    context.broker.topology.exchangeTypes.subscribe(planAll);
    context.metadata.subscribe(this);
    planAll();
    this.wake();
  }

  onChanges(changes: readonly Change[]): void {
    for (const { table, before, after } of changes) {
      if (table === 'exchanges') for (const row of [before, after]) if (row !== null) this.planExchange(row);
      if (table === 'tasks' || table === 'nodes' || table === 'policies') this.wake();
      if (this.owned.size === 0) continue;
      if (table === 'bindings') this.runOf((after ?? before)!.vhost, (after ?? before)!.source)?.onBindingsChanged();
      if (table === 'queues' && after?.exchange !== undefined)
        this.runOf(after.vhost, after.exchange)?.onQueueCreated();
    }
  }

  /** Takes the next step soon. */
  wake(): void {
    if (this.isAwake || this.isStopped) return;
    this.isAwake = true;
    this.timer?.cancel();
    this.timer = this.context.timers.after(0, () => this.step());
  }

  /** Ends all runs, and releases the tasks so that other nodes need not wait. */
  async stop(): Promise<void> {
    this.isStopped = true;
    this.timer?.cancel();
    this.proposal = null;
    if (this.owned.size === 0) return;
    this.step();
    await Promise.race([this.proposal, delay(this.context.timers, STOP_MS)]);
  }

  private exchangeOf(vhost: string, name: string) {
    return this.context.broker.topology.vhosts.get(vhost)?.exchanges.get(name);
  }

  private runOf(vhost: string, name: string): ExchangeRun | null {
    const type = this.exchangeOf(vhost, name)?.type;
    const run = type?.run === undefined ? null : this.owned.get(taskKey({ kind: type.name, vhost, name }))?.run;
    return run instanceof ExchangeRun ? run : null;
  }

  private planExchange({ vhost, name, type: kind }: ExchangeDefinition): void {
    if (!kind.startsWith('x-')) return;
    const key = taskKey({ kind, vhost, name });
    const exchange = this.exchangeOf(vhost, name);
    const run = exchange?.type.name === kind ? exchange.type.run : undefined;
    if (exchange === undefined || run === undefined) this.plans.delete(key);
    else if (this.plans.get(key)?.exchange !== exchange) this.plans.set(key, { kind, vhost, name, exchange, run });
    this.wake();
  }

  private step(): void {
    const { metadata, nodeId, incarnation, timers, broker } = this.context;
    const { view } = metadata;
    const nowMs = broker.clock.monotonicMs();
    const isWilling =
      !this.isStopped && siteOf(view).role === 'active' && view.get('nodes', nodeId)?.drain === undefined;
    this.isAwake = false;
    if (this.plans.size + this.owned.size + view.size('tasks') === 0) return;
    if (!this.isStopped) this.timer = timers.after(STEP_MS, () => this.step());
    for (const [key, task] of this.owned) {
      if (task.isCurrent) continue;
      task.abandon();
      this.owned.delete(key);
    }
    const stalled = this.stalledNodeIds();
    const released: { key: string; epoch: number }[] = [];
    const vacant = [...this.plans.keys()].filter((key) => view.get('tasks', key) === null);
    for (const record of view.rows('tasks')) {
      const { key, epoch } = record;
      if (record.nodeId !== nodeId || record.incarnation !== incarnation) {
        // This includes tasks that no node plans. Only an owner can delete their records.
        if (!isOwnerUp(view, record) || stalled.includes(record.nodeId)) vacant.push(key);
        continue;
      }
      const task = this.owned.getOrInsertComputed(key, () => new OwnedTask(this.context, record));
      const plan = isWilling && !task.isReleased ? (this.plans.get(key) ?? null) : null;
      task.follow(plan);
      if (this.isStopped) task.abandon();
      task.isReleased = plan === null && nowMs >= task.safeAtMs && !task.isCleaning;
      if (task.isReleased) released.push({ key, epoch });
    }
    const mayClaim = isWilling && !stalled.includes(nodeId);
    this.propose(released, this.choose(mayClaim ? vacant : [], nowMs), stalled);
  }

  /** Such a node applies no change of the metadata, so its tasks cannot act (T2). */
  private stalledNodeIds(): readonly string[] {
    const { view } = this.context.metadata;
    return [...view.rows('nodes')].map(({ nodeId }) => nodeId).filter((nodeId) => this.context.isDiskStalled(nodeId));
  }

  /** Returns the vacant tasks that this node claims now. Their keys spread them over the nodes. */
  private choose(vacant: readonly string[], nowMs: number): readonly string[] {
    const { metadata, nodeId } = this.context;
    this.vacancies = new Map(vacant.map((key) => [key, this.vacancies.get(key) ?? nowMs]));
    const nodes = [...metadata.view.rows('nodes')].filter(({ isUp, drain }) => isUp !== false && drain === undefined);
    const ids = nodes.map((node) => node.nodeId).sort();
    return vacant.filter((key) => {
      const waitedMs = nowMs - this.vacancies.get(key)!;
      if (!this.plans.has(key)) return waitedMs >= 10 * PREFERENCE_MS;
      return waitedMs >= PREFERENCE_MS || ids[Buffer.from(key).reduce((a, b) => a + b) % ids.length] === nodeId;
    });
  }

  private propose(
    allReleased: readonly { key: string; epoch: number }[],
    allClaimed: readonly string[],
    stalled: readonly string[],
  ): void {
    if (this.proposal !== null || allReleased.length + allClaimed.length === 0) return;
    const { metadata, nodeId, incarnation } = this.context;
    const released = allReleased.slice(0, KEYS_PER_COMMAND_MAX);
    const claimed = allClaimed.slice(0, KEYS_PER_COMMAND_MAX);
    this.proposal = metadata
      .propose({
        type: 'assign-tasks',
        nodeId,
        incarnation,
        released,
        claimed,
        ...(stalled.length > 0 ? { stalled } : {}),
      })
      .catch((fault: unknown) => {
        if (!(fault instanceof MetadataUnavailable)) throw fault; // otherwise, the next step tries again
      })
      .then(() => {
        this.proposal = null;
      });
  }
}
