/** Lists the tasks of all nodes, and passes requests to the node that runs a task. */

import { isOwnerUp } from '../../../cluster/metadata/apply-task.ts';
import { byVhostAndName } from '../../admin/objects/order.ts';
import { REPORT_TIMEOUT_MS } from '../../admin/peers/peer-questions.ts';
import {
  type LocalTaskStatus,
  TASK_RECENT_MS,
  type TaskOperations,
  type TaskQuery,
  type TaskStatus,
} from '../../admin/task-operations.ts';
import { AdminRefusal } from '../../base/admin-refusal.ts';
import { delay } from '../../base/timers.ts';
import { within } from '../../base/within.ts';
import type { Json, TaskName } from '../../plugin-api/index.ts';
import { thrownText } from '../plugin-run.ts';
import { taskKey } from '../task-key.ts';
import { type DemandQuestion, ledDemand } from './demand.ts';
import { taskText } from './owned-task.ts';
import { ledPage, type PageQuestion } from './pages.ts';
import type { TaskOwner } from './task-owner.ts';

const GAUGE_MS = 1000;
/** A request waits for a task that is starting or moving: this many times, for this long. */
const ATTEMPTS_MAX = 100;
const RETRY_MS = 50;

type Request = { readonly request: Json; readonly isRestart?: true };
type Answer = { readonly result: Json } | { readonly error: string } | { readonly isAway: true };

export class TaskReports implements TaskOperations {
  private readonly tasks: TaskOwner;
  private readonly replan: () => void;

  /** @param replan brings the plans up to date */
  constructor(tasks: TaskOwner, replan: () => void) {
    this.tasks = tasks;
    this.replan = replan;
    const { questions, broker } = tasks.context;
    // Only this class asks these questions, so their types are known.
    const serve = <Question>(subject: string, answer: (question: Question) => Promise<unknown>): void =>
      questions?.serveAbout(subject, async (question) => JSON.stringify(await answer(question as Question)));
    serve<TaskQuery>('tasks', async (query) => ({ tasks: await this.listLocal(query) }));
    serve<Request & { key: string }>('task-request', (question) => this.answer(question.key, question));
    serve<DemandQuestion>('task-demand', async (question) => ledDemand(broker, question));
    serve<PageQuestion>('task-page', (question) => ledPage(broker, question));
  }

  async list(query: TaskQuery = {}): Promise<readonly TaskStatus[]> {
    const { metadata, questions, nodeId } = this.tasks.context;
    const lists = [...metadata.view.rows('nodes')].map(async (node) => {
      if (node.nodeId === nodeId) return this.listLocal(query);
      if (node.isUp === false || questions?.isLinked(node.nodeId) !== true) return [];
      const answer = await questions.ask(node.nodeId, { ...query, about: 'tasks' });
      return (answer?.tasks ?? []) as readonly TaskStatus[];
    });
    const all = new Map<string, TaskStatus>();
    for (const status of (await Promise.all(lists)).flat()) {
      const other = all.get(taskKey(status));
      all.set(taskKey(status), other === undefined ? status : merged(status, other));
    }
    return [...all.values()].sort((a, b) => byVhostAndName(a, b) || (a.kind < b.kind ? -1 : 1));
  }

  listLocal(query: TaskQuery = {}): Promise<readonly LocalTaskStatus[]> {
    this.replan();
    const tasks = [...new Map([...this.withoutPlugin(), ...this.tasks.plans])].filter(([, task]) =>
      (['kind', 'vhost', 'name'] as const).every((field) => (query[field] ?? task[field]) === task[field]),
    );
    return Promise.all(
      tasks.map(async ([key, task]) => this.statusOf(key, task, query.skipsGauges ? {} : await this.gaugesOf(key))),
    );
  }

  async restart(task: TaskName): Promise<void> {
    await this.ask(task, { request: null, isRestart: true }).catch((error: Error) => {
      throw new AdminRefusal('unavailable', error.message);
    });
  }

  /** See `Host.askTask`. */
  async ask(task: TaskName, request: Request): Promise<Json> {
    this.replan();
    const { metadata, questions, nodeId, timers } = this.tasks.context;
    const key = taskKey(task);
    for (let attempt = 0; attempt < ATTEMPTS_MAX; attempt++) {
      const owner = metadata.view.get('tasks', key)?.nodeId;
      if (owner === undefined && !this.tasks.plans.has(key)) throw new Error(`no ${taskText(task)}`);
      const answer =
        owner !== undefined && owner !== nodeId && questions?.isLinked(owner) === true
          ? ((await questions.ask(owner, { about: 'task-request', key, ...request })) as Answer | null)
          : await this.answer(key, request);
      if (answer === null) throw new Error(`${taskText(task)} did not answer; the request may have taken effect`);
      if ('result' in answer) return answer.result;
      if ('error' in answer) throw new Error(answer.error);
      await delay(timers, RETRY_MS);
    }
    throw new Error(`${taskText(task)} is not running: see warrenctl list_tasks`);
  }

  private async answer(key: string, { request, isRestart }: Request): Promise<Answer | null> {
    const task = this.tasks.owned.get(key);
    if (isRestart && task !== undefined) {
      task.restart();
      return { result: null };
    }
    const run = task?.run ?? null;
    if (run === null || run.answer === null || !run.mayAct()) return { isAway: true };
    const answer = Promise.resolve(request)
      .then(run.answer)
      .then(
        (result) => ({ result: result ?? null }),
        (refusal: unknown) => ({ error: thrownText(refusal) }),
      );
    return within(REPORT_TIMEOUT_MS, answer);
  }

  /** Yields the tasks of exchanges whose type this node lacks. Only its queues show that such an exchange has a task. */
  private *withoutPlugin(): Iterable<readonly [string, TaskName]> {
    const { vhosts, exchangeTypes } = this.tasks.context.broker.topology;
    for (const { name: vhost, exchanges, internalQueues } of vhosts.values()) {
      for (const { queue } of internalQueues.values()) {
        const name = queue.definition.exchange;
        if (name === undefined) continue;
        const kind = exchanges.get(name)?.definition.type;
        if (kind === undefined || exchangeTypes.get(kind) !== null) continue;
        yield [taskKey({ kind, vhost, name }), { kind, vhost, name }];
      }
    }
  }

  private async gaugesOf(key: string): Promise<TaskStatus['gauges']> {
    const readings = [...(this.tasks.owned.get(key)?.run?.gauges ?? [])].map(async ([gauge, read]) => {
      const value = await within(GAUGE_MS, Promise.resolve().then(read)).catch(() => null); // a fault of the plugin
      return value !== null && Number.isFinite(value) ? [[gauge, value] as const] : [];
    });
    return Object.fromEntries((await Promise.all(readings)).flat());
  }

  private statusOf(key: string, { kind, vhost, name }: TaskName, gauges: TaskStatus['gauges']): LocalTaskStatus {
    const { metadata, broker } = this.tasks.context;
    const task = this.tasks.owned.get(key);
    const record = metadata.view.get('tasks', key);
    const inlets = [...(this.tasks.plans.get(key)?.exchange?.inlets?.values() ?? [])];
    const counters = Object.fromEntries(task?.counters ?? []);
    for (const { droppedCount } of inlets) {
      if (droppedCount > 0) counters.dropped = (counters.dropped ?? 0) + droppedCount;
    }
    const state = task?.state ?? 'unassigned';
    const error =
      state === 'unassigned' || state === 'waiting' ? { text: this.whyIdle(key), atMs: null } : task?.lastError;
    const node = task === undefined ? null : this.tasks.context.name;
    return {
      kind,
      vhost,
      name,
      state,
      node,
      changedAtMs: task?.changedAtMs,
      detail: { ...this.tasks.plans.get(key)?.detail, ...task?.run?.detail },
      source: this.tasks.plans.get(key)?.source ?? undefined,
      lastError: error?.text ?? null,
      lastErrorAtMs: error?.atMs ?? null,
      counters,
      gauges,
      isDropping: inlets.some(({ droppedAtMs }) => broker.clock.monotonicMs() - droppedAtMs < TASK_RECENT_MS),
      ...(task?.run?.isBlocked === true && { isBlocked: true }),
      isElsewhere: task === undefined && record !== null && isOwnerUp(metadata.view, record),
    };
  }

  private whyIdle(key: string): string {
    const { metadata, isLeaseCurrent } = this.tasks.context;
    const { view } = metadata;
    if (!isLeaseCurrent()) return 'the node has no contact with the majority of the cluster';
    if (this.tasks.owned.has(key)) return 'its former node may still be running it';
    const owner = view.get('nodes', view.get('tasks', key)?.nodeId ?? '');
    if (owner !== null) return `its node ${owner.name} does not answer`;
    if (!this.tasks.plans.has(key)) return 'the plugin of its exchange type is disabled or has failed';
    return 'no node has taken it; drained nodes take none';
  }
}

/** Combines the answers of two nodes. The owner knows the state, but each node drops the copies of its own publishers. */
function merged(a: TaskStatus, b: TaskStatus): TaskStatus {
  const best = b.node === null || a.state === 'running' ? a : b;
  const dropped = (a.counters.dropped ?? 0) + (b.counters.dropped ?? 0);
  if (dropped === 0) return best;
  return { ...best, counters: { ...best.counters, dropped }, isDropping: a.isDropping || b.isDropping };
}
