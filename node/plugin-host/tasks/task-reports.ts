/** Lists the tasks of all nodes, and passes requests to the node that runs a task. */
import { hasFeature } from '../../../cluster/metadata/features.ts';
import { REPORT_TIMEOUT_MS } from '../../admin/peers/peer-questions.ts';
import type { TaskOperations, TaskStatus } from '../../admin/task-operations.ts';
import { delay } from '../../base/timers.ts';
import { within } from '../../base/within.ts';
import type { Json, TaskName } from '../../plugin-api/index.ts';
import { thrownText } from '../plugin-run.ts';
import { type Plan, taskText } from './owned-task.ts';
import { ledPage, type PageQuestion } from './pages.ts';
import { type TaskOwner, taskKey } from './task-owner.ts';

const GAUGE_MS = 1000;
/** A request waits for a task that is starting or moving: this many times, for this long. */
const ATTEMPTS_MAX = 100;
const RETRY_MS = 50;

type Answer = { readonly result: Json } | { readonly error: string } | { readonly isAway: true };

export class TaskReports implements TaskOperations {
  private readonly tasks: TaskOwner;

  constructor(tasks: TaskOwner) {
    this.tasks = tasks;
    const { questions, broker } = tasks.context;
    // Only this class asks these questions, so their types are known.
    const serve = <Question>(subject: string, answer: (question: Question) => Promise<unknown>): void =>
      questions?.serveAbout(subject, async (question) => JSON.stringify(await answer(question as Question)));
    serve<Partial<TaskName>>('tasks', async (filter) => ({ tasks: await this.listLocal(filter) }));
    serve<{ key: string; request: Json }>('task-request', ({ key, request }) => this.answer(key, request));
    serve<PageQuestion>('task-page', (question) => ledPage(broker, question));
  }

  async list(filter: Partial<TaskName> = {}): Promise<readonly TaskStatus[]> {
    const { metadata, questions, nodeId } = this.tasks.context;
    const lists = [...metadata.view.rows('nodes')].map(async (node) => {
      if (node.nodeId === nodeId) return this.listLocal(filter);
      if (node.isUp === false || metadata.view.size('tasks') === 0) return [];
      const answer = await questions?.ask(node.nodeId, { ...filter, about: 'tasks' });
      return (answer?.tasks ?? []) as readonly TaskStatus[];
    });
    const merged = new Map<string, TaskStatus>();
    for (const status of (await Promise.all(lists)).flat()) {
      const key = taskKey(status);
      const other = merged.get(key);
      const best = other === undefined || other.node === null || status.state === 'running' ? status : other;
      const dropped = (status.counters.dropped ?? 0) + (other?.counters.dropped ?? 0);
      merged.set(key, dropped === 0 ? best : { ...best, counters: { ...best.counters, dropped } });
    }
    return [...merged].sort(([a], [b]) => (a < b ? -1 : 1)).map(([, status]) => status);
  }

  listLocal(filter: Partial<TaskName> = {}): Promise<readonly TaskStatus[]> {
    const plans = [...this.tasks.plans].filter(([, plan]) =>
      (['kind', 'vhost', 'name'] as const).every((field) => (filter[field] ?? plan[field]) === plan[field]),
    );
    return Promise.all(plans.map(([key, plan]) => this.statusOf(key, plan)));
  }

  /** See `Host.askTask`. */
  async ask(task: TaskName, request: Json): Promise<Json> {
    const { metadata, questions, nodeId, timers } = this.tasks.context;
    const key = taskKey(task);
    for (let attempt = 0; attempt < ATTEMPTS_MAX; attempt++) {
      const owner = metadata.view.get('tasks', key)?.nodeId;
      if (owner === undefined && !this.tasks.plans.has(key)) throw new Error(`no ${taskText(task)}`);
      const answer =
        owner !== undefined && owner !== nodeId && questions?.isLinked(owner) === true
          ? ((await questions.ask(owner, { about: 'task-request', key, request })) as Answer | null)
          : await this.answer(key, request);
      if (answer === null) throw new Error(`${taskText(task)} did not answer; the request may have taken effect`);
      if ('result' in answer) return answer.result;
      if ('error' in answer) throw new Error(answer.error);
      await delay(timers, RETRY_MS);
    }
    throw new Error(`${taskText(task)} is not running: see warrenctl list_tasks`);
  }

  private async answer(key: string, request: Json): Promise<Answer | null> {
    const run = this.tasks.owned.get(key)?.run ?? null;
    if (run === null || run.answer === null || !run.mayAct()) return { isAway: true };
    const answer = Promise.resolve(request)
      .then(run.answer)
      .then(
        (result) => ({ result: result ?? null }),
        (refusal: unknown) => ({ error: thrownText(refusal) }),
      );
    return within(REPORT_TIMEOUT_MS, answer);
  }

  private async statusOf(key: string, { kind, vhost, name, exchange }: Plan): Promise<TaskStatus> {
    const task = this.tasks.owned.get(key);
    const readings = [...(task?.run?.gauges ?? [])].map(async ([gauge, read]) => {
      const value = await within(GAUGE_MS, Promise.resolve().then(read)).catch(() => null); // a fault of the plugin
      return value !== null && Number.isFinite(value) ? [[gauge, value] as const] : [];
    });
    const gauges = Object.fromEntries((await Promise.all(readings)).flat());
    const counters = Object.fromEntries(task?.counters ?? []);
    for (const { droppedCount } of exchange?.inlets?.values() ?? []) {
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
      lastError: error?.text ?? null,
      lastErrorAtMs: error?.atMs ?? null,
      counters,
      gauges,
    };
  }

  private whyIdle(key: string): string {
    const { metadata, isLeaseCurrent } = this.tasks.context;
    const { view } = metadata;
    if (!hasFeature(view, 'plugin_tasks')) return 'it needs the feature plugin_tasks: upgrade all nodes';
    if (!isLeaseCurrent()) return 'the node has no contact with the majority of the cluster';
    if (this.tasks.owned.has(key)) return 'its former node may still be running it';
    const owner = view.get('nodes', view.get('tasks', key)?.nodeId ?? '');
    return owner === null ? 'no node has taken it; drained nodes take none' : `its node ${owner.name} does not answer`;
  }
}
