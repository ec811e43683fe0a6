/** One run of a task on its owner. It contains the faults of the plugin, and permits effects only while it may act. */
import { setMaxListeners } from 'node:events';
import type { Socket } from 'node:net';
import { errorText } from '../../../proto/base/text/error-text.ts';
import { resourceText } from '../../../proto/base/text/resource-text.ts';
import type * as api from '../../plugin-api/index.ts';
import { contentOf } from '../listener/values.ts';
import type { TaskContext } from './context.ts';
import { askDemand } from './demand.ts';
import { Effects } from './effects.ts';
import { TaskConsumer } from './task-consumer.ts';
import { TaskWriter } from './task-writer.ts';

const FIGURE_NAME = /^[a-z][a-z0-9_]{0,63}$/;
const FIGURES_MAX = 32;
/** Limit of the unsettled messages from a queue of clients. */
const CONSUMED_BYTES_MAX = 32 * 1024 * 1024;
export const PAUSE_MS_MIN = 250;
export const PAUSE_MS_MAX = 30_000;

/** What the gauges of a run show of each of its flows. */
export interface FlowFigures {
  readonly unconfirmedCount: number;
  readonly oldestUnconfirmedMs: number;
  readonly isBlocked: boolean;
}

export interface RunOwner {
  /** See `TaskPlan.retryMs`. */
  readonly retryMs?: number | undefined;
  readonly counters: Map<string, number>;
  /** True if no other node can be running the task. */
  mayAct(): boolean;
  onProblem(problem: unknown, isFailure: boolean): void;
}

type PlannedName = api.TaskName & { readonly plugin?: string | undefined };

export class TaskRun implements api.Task {
  readonly kind: string;
  readonly vhost: string;
  readonly name: string;
  /** Null unless a planner has returned the task. */
  readonly plugin: string | null;
  readonly context: TaskContext;
  readonly gauges = new Map<string, () => Promise<number> | number>();
  answer: ((request: api.Json) => Promise<api.Json> | api.Json) | null = null;
  readonly blockedEffects = new Set<Effects>();
  private readonly owner: RunOwner;
  private readonly ending = new AbortController();
  readonly signal: AbortSignal = this.ending.signal;
  private readonly stops = new Set<() => void>();
  private readonly effects = new Effects(this);
  readonly flows = new Set<FlowFigures>();
  isOver = false;
  hasOutage = false;
  detail: api.TaskDetail = {};

  constructor(context: TaskContext, { kind, vhost, name, plugin }: PlannedName, owner: RunOwner) {
    this.context = context;
    this.kind = kind;
    this.vhost = vhost;
    this.name = name;
    this.plugin = plugin ?? null;
    this.owner = owner;
    setMaxListeners(0, this.signal);
  }

  get isBlocked(): boolean {
    return this.blockedEffects.size > 0 || [...this.flows].some((flow) => flow.isBlocked);
  }

  readonly mayAct = (): boolean => !this.isOver && this.owner.mayAct();

  /** Executes an effect after the earlier ones, when the run may act. */
  act(effect: () => void): void {
    this.effects.add(this.mayAct, effect);
  }

  /** Calls code of the plugin, unless the run is over. */
  guard(code: () => unknown): void {
    if (this.isOver) return;
    try {
      const result = code();
      if (result instanceof Promise) result.catch(this.fail);
    } catch (fault) {
      this.fail(fault);
    }
  }

  /** Returns a promise that settles like `promise`, unless the run is over by then. */
  whileRunning<Result>(promise: Promise<Result>): Promise<Result> {
    return promise.finally(() => (this.isOver ? new Promise(() => {}) : null));
  }

  /** Returns a function that withdraws `stop`. */
  onEnd(stop: () => void): () => void {
    if (this.isOver) stop();
    else this.stops.add(stop);
    return () => this.stops.delete(stop);
  }

  end(): void {
    if (this.isOver) return;
    this.isOver = true;
    for (const stop of this.stops) stop();
    this.stops.clear();
    this.ending.abort();
  }

  readonly fail = (error: unknown): void => {
    if (this.isOver) return;
    this.end();
    this.owner.onProblem(error, true);
  };

  warn(text: string): void {
    if (!this.isOver) this.owner.onProblem(text, false);
  }

  setOutage(text: string | null): void {
    this.hasOutage = text !== null;
    if (text === null || this.isOver) return;
    this.count('failures');
    this.warn(text);
  }

  /** Reports an outage, and calls `retry` after the pause that a failed run would get. */
  retryLater(fault: unknown, earlierCount: number, retry: () => Promise<void>): void {
    const pauseMs = this.owner.retryMs ?? Math.min(PAUSE_MS_MIN * 2 ** earlierCount, PAUSE_MS_MAX);
    if (pauseMs === Number.POSITIVE_INFINITY) return void this.fail(fault);
    this.setOutage(errorText(fault));
    this.after(pauseMs, retry);
  }

  count(name: string, by = 1): void {
    const { counters } = this.owner;
    if (!(by >= 0 && by < Infinity)) throw new Error(`counter ${name}: expected a number that is not negative`);
    counters.set(checkedName(counters, name), (counters.get(name) ?? 0) + by);
  }

  gauge(name: string, read: () => Promise<number> | number): void {
    this.gauges.set(checkedName(this.gauges, name), read);
  }

  nowMs(): number {
    return this.context.time.nowMs();
  }

  after(delayMs: number, run: () => Promise<void> | void): () => void {
    const timer = this.context.timers.after(delayMs, () => {
      this.stops.delete(cancel);
      this.guard(run);
    });
    const cancel = (): void => {
      this.stops.delete(cancel);
      timer.cancel();
    };
    this.stops.add(cancel);
    return cancel;
  }

  whenOwner(): Promise<void> {
    return new Promise((resolve) => this.act(resolve));
  }

  async connect(address: api.OutboundAddress): Promise<Socket> {
    await this.whenOwner();
    return this.whileRunning(this.context.connect(address, this.signal));
  }

  async openBroker(options: api.BrokerOptions): Promise<api.Broker> {
    return this.whileRunning((await this.context.links()).open(this, options));
  }

  /** Returns a new writer for a flow. */
  linkWriter(): TaskWriter {
    return new TaskWriter(this, 'mover');
  }

  async watchBindings(exchange: string, listener: api.BindingsListener): Promise<void> {
    return (await this.whileRunning(this.context.links())).watchBindings(this, exchange, listener);
  }

  hasDemand(queue: string): Promise<boolean> {
    return this.whileRunning(askDemand(this.context, this.vhost, queue));
  }

  describe(detail: api.TaskDetail): void {
    this.detail = { ...this.detail, ...detail };
  }

  consume(...[queue, { prefetch }, onDelivery]: Parameters<api.Task['consume']>): void {
    const destination = this.context.broker.topology.vhosts.get(this.vhost)?.queues.get(queue);
    const what = resourceText('queue', queue, this.vhost);
    if (destination === undefined) throw new Error(`no ${what}`);
    if (destination.queue.definition.isExclusive) throw new Error(`${what} is exclusive`);
    new TaskConsumer(this, { prefetch, bytesMax: CONSUMED_BYTES_MAX }, ({ message, epoch: _, ...rest }) =>
      onDelivery({ ...contentOf(message), ...rest }),
    ).subscribe(destination);
  }

  onRequest(answer: NonNullable<TaskRun['answer']>): void {
    this.answer = answer;
  }
}

function checkedName(figures: ReadonlyMap<string, unknown>, name: string): string {
  if (figures.has(name) || (FIGURE_NAME.test(name) && figures.size < FIGURES_MAX)) return name;
  throw new Error(`'${name}': expected up to ${FIGURES_MAX} names of lower-case words with underscores`);
}
