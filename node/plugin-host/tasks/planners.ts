/**
 * Calls the planners of plugins when the definitions change, and keeps the planned tasks equal to their results. It adds a
 * task for each queue that an ended link has left.
 */
import type {
  Change,
  ExchangeDefinition,
  ParameterDefinition,
  QueueDefinition,
} from '../../../cluster/metadata/definitions.ts';
import { CLUSTER_KEY } from '../../../cluster/metadata/keys.ts';
import type { EffectivePolicy } from '../../../cluster/metadata/policy-match.ts';
import { isCorePolicyKey } from '../../../cluster/metadata/policy-rules.ts';
import type { MetadataView } from '../../../cluster/metadata-client.ts';
import { compilePattern } from '../../../proto/base/patterns/pattern.ts';
import type { NodeParts } from '../../admin/node-parts.ts';
import type { ParameterCheck } from '../../admin/parameters/parameter-operations.ts';
import { KEPT_NAME, LINK_QUEUE, LINK_STATE } from '../../admin/parameters/stored-parameters.ts';
import type { LeftQueueFacts } from '../../admin/task-operations.ts';
import { Slices } from '../../base/slices.ts';
import type { Stop } from '../../base/stops.ts';
import { publicExchange } from '../../broker/exchange/plugin-type.ts';
import type * as api from '../../plugin-api/index.ts';
import { type LinkQueue, leftQueues, linkQueueState, linkQueuesIn, watchOf } from '../link-queues.ts';
import { LinkState } from '../link-state.ts';
import { parseUri } from '../links/uri.ts';
import { thrownText } from '../plugin-run.ts';
import { taskKey } from '../task-key.ts';
import type { TaskRun } from './task-run.ts';

/** Collects changes, because each call of a planner reads all its definitions. */
const DELAY_MS = 100;
/** Policies that keep changing delay the planners only by this many passes over the objects. */
const PASSES_MAX = 3;
const REVOKED =
  "paused: its author's login was revoked, or an earlier release stored it without effect; set the parameter again to start it";
const HELD = "paused: it was restored from the backup of another cluster; 'warrenctl start_links' starts it";

interface Planned {
  readonly plan: api.TaskPlan;
  readonly config: string;
  readonly remove: (isDeleted?: boolean) => void;
}

interface Planner {
  readonly plugin: string;
  readonly plan: api.TaskPlanner;
  readonly onFault: (reason: string) => void;
  /** By the key of the task. */
  readonly tasks: Map<string, Planned>;
}

export class Planners {
  /** The components of parameters that plugins have added. */
  readonly components = new Map<string, ParameterCheck>();
  private readonly addTask: (plan: api.TaskPlan, plugin?: string) => (isDeleted?: boolean) => void;
  private readonly planners = new Set<Planner>();
  /** The tasks of left queues, by their keys. */
  private readonly watches = new Map<string, Planned>();
  private node: NodeParts | null = null;
  private timer: NodeJS.Timeout | null = null;
  /** True if a policy has a key that a planner has asked for. */
  private dependsOnObjects = false;
  private hasNewPolicies = true;

  constructor(addTask: Planners['addTask']) {
    this.addTask = addTask;
  }

  add(plugin: string, plan: api.TaskPlanner, onFault: Planner['onFault']): Stop {
    const planner = { plugin, plan, onFault, tasks: new Map() };
    this.planners.add(planner);
    this.schedule();
    return () => {
      this.planners.delete(planner);
      for (const { remove } of planner.tasks.values()) remove();
    };
  }

  start(node: NodeParts): void {
    this.node = node;
    node.metadata.subscribe(this);
    this.schedule();
  }

  stop(): void {
    this.node = null;
  }

  onChanges(changes: readonly Change[]): void {
    for (const { table, before, after } of changes) {
      if (table === 'policies' || table === 'operatorPolicies') this.hasNewPolicies = true;
      if (table === 'vhosts' && after === null) this.removeTasksOf(before!.name);
      const row = table === 'parameters' ? (after ?? before) : null;
      if (row?.component === LINK_STATE && ![KEPT_NAME, LINK_QUEUE].some((it) => row.name.startsWith(it))) continue;
      const isObject = table === 'exchanges' || (table === 'queues' && before?.id !== after?.id);
      if (isObject ? this.dependsOnObjects : ['parameters', 'policies', 'cluster'].includes(table)) this.schedule();
    }
  }

  /** This does not wait for the planners, because the tasks could act in a new vhost with the same name meanwhile. */
  private removeTasksOf(vhost: string): void {
    for (const { tasks } of this.planners) {
      for (const [key, { plan, remove }] of tasks) if (plan.vhost === vhost && tasks.delete(key)) remove(true);
    }
    this.schedule();
  }

  private schedule(): void {
    this.timer ??= setTimeout(() => this.prepareAndFlush(), DELAY_MS).unref();
  }

  /**
   * A planner gets all its objects in one step. So their policies are matched in slices before, and the source of the
   * policies keeps the results that took long.
   */
  private async prepareAndFlush(): Promise<void> {
    const { node } = this;
    for (let passCount = 0; node !== null && this.hasNewPolicies && passCount < PASSES_MAX; passCount++) {
      this.hasNewPolicies = false;
      const { view } = node.metadata;
      const slices = new Slices();
      for (const vhost of vhostsWith(view, (key) => !isCorePolicyKey(key))) {
        for (const row of [...view.exchangesOf(vhost), ...view.queuesOf(vhost)]) {
          policiesOf(row, node);
          if (slices.isOver) await slices.pause();
        }
      }
    }
    this.flush();
  }

  /** Applies the changes that are waiting. */
  flush(): void {
    if (this.timer === null) return;
    clearTimeout(this.timer);
    this.timer = null;
    if (this.node === null) return;
    this.dependsOnObjects = false;
    const { metadata } = this.node;
    const queues = linkQueuesIn(metadata.view);
    const definitions = this.definitionsOf(this.node, queues);
    const byPlugin = new Map<string, readonly api.TaskPlan[]>();
    for (const planner of this.planners) {
      try {
        const { plugin, tasks } = planner;
        const plans = planner.plan(definitions);
        this.follow(tasks, plans, plugin);
        byPlugin.set(plugin, plans.concat(byPlugin.get(plugin) ?? []));
      } catch (fault) {
        planner.onFault(`planTasks: ${thrownText(fault)}`);
      }
    }
    const watches = leftQueues(queues, byPlugin).map((queue) => watchPlanOf(metadata, queue));
    this.follow(this.watches, watches);
  }

  private follow(tasks: Planner['tasks'], list: readonly api.TaskPlan[], plugin?: string): void {
    const plans = new Map(list.map((plan) => [taskKey(plan), plan]));
    for (const [key, { remove }] of tasks) if (!plans.has(key) && tasks.delete(key)) remove(true);
    for (const [key, plan] of plans) {
      if (tasks.get(key)?.plan === plan) continue;
      const config = JSON.stringify(plan.config ?? null);
      if (tasks.get(key)?.config === config) continue;
      tasks.get(key)?.remove();
      tasks.set(key, { plan, config, remove: this.addTask(plan, plugin) });
    }
  }

  private definitionsOf(node: NodeParts, queues: readonly LinkQueue[]): api.Definitions {
    const { view } = node.metadata;
    // A planner may ask the same for each of its objects.
    const verdicts = new Map<string, boolean>();
    const clusterName = view.get('cluster', CLUSTER_KEY)?.name ?? '';
    // A link that returns has lost its kept name, but its queue has not.
    const queueNames = new Map(queues.map(({ link, keptClusterName }) => [taskKey(link), keptClusterName]));
    return {
      clusterName,
      keptClusterName: (task) =>
        LinkState.keptNameOf(node.metadata, task).value ?? queueNames.get(taskKey(task)) ?? clusterName,
      clusterId: view.get('cluster', CLUSTER_KEY)?.clusterId ?? '',
      parameters: (component) =>
        [...view.rows('parameters')].filter((row) => row.component === component).map(publicParameter),
      withPolicy: (keys) => this.withPolicy(node, keys),
      problemOf: (parameter) => {
        // The login checks the user.
        const user =
          parameter.user === null ? null : { name: parameter.user, mayEnter: () => true, loginProblem: null };
        return this.components.get(parameter.component)?.(parameter, user) ?? null;
      },
      uri: (text) => {
        const { shown, vhost } = parseUri(text);
        return { shown, vhost };
      },
      matches: (pattern, text) => {
        const key = JSON.stringify([pattern, text]);
        return verdicts.getOrInsertComputed(key, () => isMatch(pattern, text));
      },
    };
  }

  private withPolicy(node: NodeParts, keys: readonly string[]): api.PolicyObject[] {
    const { view } = node.metadata;
    const hasKey = ({ definition }: { definition: object }): boolean => keys.some((key) => key in definition);
    const vhosts = vhostsWith(view, (key) => keys.includes(key));
    this.dependsOnObjects ||= vhosts.size > 0;
    const objects: api.PolicyObject[] = [];
    for (const vhost of vhosts) {
      for (const row of [...view.exchangesOf(vhost), ...view.queuesOf(vhost)]) {
        const isExchange = 'isInternal' in row;
        if (isExchange ? row.isInternal || row.name === '' : row.isExclusive) continue;
        const { policy } = policiesOf(row, node);
        if (policy === null || !hasKey(policy)) continue;
        const { type, isDurable, isAutoDelete } = row;
        const kind = isExchange ? 'exchange' : 'queue';
        const object = publicExchange(row, () => policy.definition);
        objects.push({ ...object, kind, type, isDurable, isAutoDelete, policyName: policy.name });
      }
    }
    return objects;
  }
}

function watchPlanOf(metadata: NodeParts['metadata'], queue: LinkQueue): api.TaskPlan {
  const { id, link, source, destination } = queue;
  const state = linkQueueState(metadata, id);
  return {
    ...watchOf(queue),
    source,
    detail: { id, link_kind: link.kind, link_name: link.name, destination } satisfies LeftQueueFacts,
    run: async (task) => (await import('../links/left-queue.ts')).watchLeftQueue(task as TaskRun, id),
    // The link has returned. Even if it cannot connect, its next end begins a new hour.
    cleanUp: async () => {
      if (state.value?.idle === undefined) return;
      const { idle: _, ...used } = state.value;
      await state.store(used);
    },
  };
}

function publicParameter({ user, isHeld, ...row }: ParameterDefinition): api.Parameter {
  const parameter = { ...row, value: row.value as api.Json };
  if (user !== undefined && isHeld !== true) return { ...parameter, user: user || null, isPaused: false };
  return { ...parameter, user: '', isPaused: true, pauseReason: user === undefined ? REVOKED : HELD };
}

function vhostsWith(view: MetadataView, isWanted: (policyKey: string) => boolean): Set<string> {
  const policies = [...view.rows('policies')].filter(({ definition }) => Object.keys(definition).some(isWanted));
  return new Set(policies.map(({ vhost }) => vhost));
}

function policiesOf(row: ExchangeDefinition | QueueDefinition, { policies }: NodeParts): EffectivePolicy {
  return 'isInternal' in row ? policies.namesOfExchange(row) : policies.namesOfQueue(row);
}

function isMatch(pattern: string, text: string): boolean {
  const compiled = compilePattern(pattern);
  if (compiled.type === 'error') throw new Error(`invalid regular expression: ${compiled.message}`);
  return compiled.test(text) === 'match';
}
