/** A task during one epoch of this node's ownership: starts its runs, restarts them, and keeps its status. */
import type { TaskRecord } from '../../../cluster/metadata/definitions.ts';
import { hasFeature } from '../../../cluster/metadata/features.ts';
import type { TaskState } from '../../admin/task-operations.ts';
import type { Exchange } from '../../broker/exchange/exchange.ts';
import type * as api from '../../plugin-api/index.ts';
import { ignoreUnavailable, LinkState } from '../link-state.ts';
import { thrownText } from '../plugin-run.ts';
import type { TaskContext } from './context.ts';
import { ExchangeRun } from './exchange-run.ts';
import { PAUSE_MS_MAX, PAUSE_MS_MIN, type RunOwner, TaskRun } from './task-run.ts';

/** The wait after a takeover, as a share of the node time-out. A lease lasts half of it; the rest is for clock drift. */
const TAKEOVER_SHARE = 0.6;
/** A run without the lease ends after this time. An election interrupts the lease for less. */
const WAITING_MS_MAX = 10_000;
/** After a run of this length, the pauses begin again with the shortest one. */
const HEALTHY_MS = 10_000;
const LOG_INTERVAL_MS = 10_000;
const CLEAN_UP_MS_MAX = 20_000;
const ERROR_CHARACTERS_MAX = 1000;

export type Plan = Omit<api.TaskPlan, 'run'> & {
  /** True if its planner has dropped the task, and not only stopped. */
  isDeleted?: boolean;
  /** The plugin whose planner has returned the task. */
  readonly plugin?: string | undefined;
} & (
    | { readonly exchange: null; run(task: api.Task): unknown }
    | { readonly exchange: Exchange; run(task: api.ExchangeTask): unknown }
  );

export class OwnedTask implements RunOwner {
  readonly record: TaskRecord;
  readonly counters = new Map([['failures', 0]]);
  /** Until this time, a former owner may still act. */
  readonly safeAtMs: number;
  /** Null while the task does not run. */
  run: TaskRun | null = null;
  lastError: { readonly text: string; readonly atMs: number } | null = null;
  /** True once the node has decided to give up the task. */
  isReleased = false;
  changedAtMs: number;
  private readonly context: TaskContext;
  /** The run of `cleanUp` of the previous plan. */
  private cleaning: TaskRun | null = null;
  /** Pending while the name of the cluster is being stored. */
  private keeping: Promise<void> | null = null;
  private plan: Plan | null = null;
  private policy: unknown = null;
  private phase: 'starting' | 'running' | 'failed' = 'starting';
  private pauseMs = PAUSE_MS_MIN;
  private startAtMs = 0;
  private runningSinceMs = 0;
  private leaseSeenAtMs = 0;
  private loggedAtMs = Number.NEGATIVE_INFINITY;

  constructor(context: TaskContext, record: TaskRecord) {
    this.context = context;
    this.record = record;
    this.changedAtMs = context.broker.clock.wallMs();
    const mustWait = record.isTakenOver && context.metadata.view.size('nodes') > 1;
    this.safeAtMs = this.nowMs + (mustWait ? context.nodeTimeoutMs * TAKEOVER_SHARE : 0);
  }

  get state(): TaskState {
    const isCutOff = !this.mayAct() && this.nowMs - this.leaseSeenAtMs > this.context.nodeTimeoutMs;
    if (this.nowMs < this.safeAtMs || isCutOff) return 'waiting';
    return this.run?.hasOutage === true ? 'failed' : this.phase;
  }

  get retryMs(): number | undefined {
    return this.plan?.retryMs;
  }

  get isCleaning(): boolean {
    return this.cleaning?.isOver === false;
  }

  get isCurrent(): boolean {
    return this.context.metadata.view.get('tasks', this.record.key)?.epoch === this.record.epoch;
  }

  private get nowMs(): number {
    return this.context.broker.clock.monotonicMs();
  }

  mayAct(): boolean {
    return this.context.isLeaseCurrent() && this.isCurrent;
  }

  /** Starts or ends a run as needed. @param plan null if the task must not run on this node */
  follow(plan: Plan | null): void {
    const { nowMs } = this;
    if (plan !== this.plan || plan?.exchange?.policy !== this.policy) {
      this.restart();
      if (this.plan?.isDeleted === true) this.forget(this.plan);
      if (this.plan !== null && (this.plan.isDeleted || plan !== null)) this.cleanUp(this.plan, plan);
      this.plan = plan;
      this.policy = plan?.exchange?.policy;
    }
    if (this.mayAct()) {
      this.leaseSeenAtMs = nowMs;
      const isDue = this.run === null && !this.isCleaning && nowMs >= this.startAtMs;
      if (plan !== null && this.keepName(plan) && isDue) this.start(plan);
    } else if (nowMs - this.leaseSeenAtMs > WAITING_MS_MAX) this.end();
  }

  restart(): void {
    this.end();
    this.pauseMs = PAUSE_MS_MIN;
    this.startAtMs = this.safeAtMs;
  }

  /** Ends everything, because the node stops or has lost the task. */
  abandon(): void {
    this.end();
    this.cleaning?.fail('the node has stopped running the task');
  }

  /**
   * Stores the name of the cluster that the plan uses, and returns whether the plan has the stored one. The previous release
   * ignores that name, so it would be outdated after a rollback.
   */
  private keepName(plan: Plan): boolean {
    const { metadata } = this.context;
    if (plan.keptClusterName === undefined || !hasFeature(metadata.view, 'kept_link_names')) return true;
    const kept = LinkState.keptNameOf(metadata, plan);
    if (kept.value !== null) return kept.value === plan.keptClusterName;
    this.keeping ??= kept
      .store(plan.keptClusterName)
      .catch(ignoreUnavailable) // the next step tries again
      .then(() => {
        this.keeping = null;
      });
    return false;
  }

  private forget(plan: Plan): void {
    const { metadata } = this.context;
    const kept = LinkState.keptNameOf(metadata, plan);
    if (kept.value !== null) kept.delete();
    LinkState.ofTask(metadata, plan).delete();
  }

  private cleanUp(plan: Plan, next: Plan | null): void {
    if (plan.cleanUp === undefined) return;
    const { source } = plan;
    const { broker, log } = this.context;
    const place = source ? `; check the queue '${source.queue}' at ${source.uri ?? 'this cluster'}` : '';
    const onProblem = (problem: unknown, isFailure: boolean): void => {
      const text = isFailure
        ? `has left something behind: ${shortText(problem)}${place}`
        : `cleans up: ${shortText(problem)}`;
      log.warn(`${taskText(plan)} ${text}`);
      if (isFailure) this.lastError = { text: `its former definition ${text}`, atMs: broker.clock.wallMs() };
    };
    const run = new TaskRun(this.context, plan, { counters: this.counters, mayAct: () => this.mayAct(), onProblem });
    this.cleaning?.fail('the task was changed again');
    this.cleaning = run;
    run.after(CLEAN_UP_MS_MAX, () => run.fail(`no end within ${CLEAN_UP_MS_MAX} ms`));
    run.guard(async () => {
      await plan.cleanUp?.(run, next?.config ?? null);
      run.end();
    });
  }

  onProblem(problem: unknown, isFailure: boolean): void {
    const { nowMs, plan } = this;
    const { broker, log } = this.context;
    const text = shortText(problem);
    this.lastError = { text, atMs: broker.clock.wallMs() };
    if (plan !== null && plan.exchange?.isGone !== true && nowMs - this.loggedAtMs >= LOG_INTERVAL_MS) {
      this.loggedAtMs = nowMs;
      log.warn(`${taskText(plan)}${isFailure ? ' has failed' : ''}: ${text}`);
    }
    if (!isFailure) return;
    if (this.phase === 'running' && nowMs - this.runningSinceMs >= HEALTHY_MS) this.pauseMs = PAUSE_MS_MIN;
    this.counters.set('failures', (this.counters.get('failures') ?? 0) + 1);
    this.run = null;
    this.phase = 'failed';
    this.changedAtMs = broker.clock.wallMs();
    this.startAtMs = nowMs + (plan?.retryMs ?? this.pauseMs);
    this.pauseMs = Math.min(this.pauseMs * 2, PAUSE_MS_MAX);
  }

  private start(plan: Plan): void {
    if (plan.exchange === null) this.begin(new TaskRun(this.context, plan, this), plan);
    else this.begin(new ExchangeRun(this.context, plan, this, plan.exchange), plan);
  }

  private begin<Run extends TaskRun>(run: Run, plan: { run(task: NoInfer<Run>): unknown }): void {
    this.run = run;
    run.guard(async () => {
      await plan.run(run);
      if (run.isOver) return;
      this.phase = 'running';
      this.runningSinceMs = this.nowMs;
      this.changedAtMs = this.context.broker.clock.wallMs();
    });
  }

  private end(): void {
    this.run?.end();
    this.run = null;
    this.phase = 'starting';
  }
}

function shortText(problem: unknown): string {
  return thrownText(problem)
    .slice(0, ERROR_CHARACTERS_MAX)
    .replace(/\p{Cc}+/gu, ' ');
}

export function taskText({ kind, name, vhost }: api.TaskName): string {
  return `task ${kind} '${name}' in vhost '${vhost}'`;
}
