/** The tasks of one node's plugins. Plugins can add them before the broker has loaded; they run after `start`. */
import type { NodeParts } from '../../admin/node-parts.ts';
import { OnDemand } from '../../base/on-demand.ts';
import type { Stops } from '../../base/stops.ts';
import { SystemTimers } from '../../base/timers.ts';
import type { OutboundAddress, TaskPlan } from '../../plugin-api/index.ts';
import type { OutboundRules } from '../outbound-rules.ts';
import { taskKey } from '../task-key.ts';
import type { Outbound } from './outbound.ts';
import { type Plan, taskText } from './owned-task.ts';
import { Planners } from './planners.ts';
import { TaskOwner } from './task-owner.ts';
import { TaskReports } from './task-reports.ts';

/** Names with `x-` are those of exchange types. */
const KIND = /^(?!x-)[a-z][a-z0-9_-]{0,63}$/;

export class Tasks {
  readonly planners = new Planners((plan, plugin) => this.add(plan, plugin));
  private readonly plans = new Map<string, Plan>();
  private owner: TaskOwner | null = null;
  private startedReports: TaskReports | null = null;

  /** Returns a function that removes the task. @throws Error if it is invalid, or exists */
  add(plan: TaskPlan, plugin?: string): (isDeleted?: boolean) => void {
    const { kind, vhost, name } = plan;
    if (
      [kind, vhost, name].some((text) => typeof text !== 'string') ||
      !KIND.test(kind) ||
      typeof plan.run !== 'function'
    ) {
      throw new Error('task: expected a lower-case word as kind, a vhost, a name and the function run');
    }
    const key = taskKey(plan);
    if (this.plans.has(key)) throw new Error(`${taskText(plan)} exists already`);
    const own: Plan = { ...plan, kind, vhost, name, plugin, exchange: null, run: (task) => plan.run(task) };
    this.plans.set(key, own);
    this.owner?.wake();
    return (isDeleted = false) => {
      own.isDeleted = isDeleted;
      this.plans.delete(key);
      this.owner?.wake();
    };
  }

  start(node: NodeParts, rules: OutboundRules, stops: Stops): void {
    const { clusterNodeTimeoutMs: nodeTimeoutMs, maxMessageBytes } = node.config.values;
    const isLeaseCurrent = (): boolean => node.peers?.isLeaseCurrent() ?? true;
    const isDiskStalled = (nodeId: string): boolean => node.peers?.isDiskStalled(nodeId) === true;
    const timers = new SystemTimers();
    let outbound: Outbound | null = null;
    const connect = async (address: OutboundAddress, signal: AbortSignal) => {
      const { Outbound, networkOf } = await import('./outbound.ts');
      outbound ??= new Outbound(rules, networkOf(node), timers);
      return outbound.connect(address, signal);
    };
    const links = new OnDemand(async () => new (await import('../links/links.ts')).Links(node)).get;
    const context = { ...node, timers, nodeTimeoutMs, maxMessageBytes, isLeaseCurrent, isDiskStalled, connect, links };
    this.owner = stops.own(new TaskOwner(context, this.plans));
    this.startedReports = new TaskReports(this.owner, () => this.planners.flush());
    stops.own(this.planners).start(node);
  }

  get reports(): TaskReports {
    if (this.startedReports === null) throw new Error('tasks run only after the node has started');
    return this.startedReports;
  }
}
