/** The tasks of one node's plugins. Plugins can add them before the broker has loaded; they run after `start`. */
import type { NodeParts } from '../../admin/node-parts.ts';
import type { TaskOperations } from '../../admin/task-operations.ts';
import type { Stop, Stops } from '../../base/stops.ts';
import { SystemTimers } from '../../base/timers.ts';
import type { Json, OutboundAddress, TaskName, TaskPlan } from '../../plugin-api/index.ts';
import type { OutboundRules } from '../outbound-rules.ts';
import type { Outbound } from './outbound.ts';
import { type Plan, taskText } from './owned-task.ts';
import { TaskOwner, taskKey } from './task-owner.ts';
import { TaskReports } from './task-reports.ts';

/** Names with `x-` are those of exchange types. */
const KIND = /^(?!x-)[a-z][a-z0-9_-]{0,63}$/;

export class Tasks {
  private readonly plans = new Map<string, Plan>();
  private owner: TaskOwner | null = null;
  private reports: TaskReports | null = null;

  /** Returns a function that removes the task. @throws Error if it is invalid, or exists */
  add(plan: TaskPlan): Stop {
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
    this.plans.set(key, { kind, vhost, name, exchange: null, run: (task) => plan.run(task) });
    this.owner?.wake();
    return () => {
      this.plans.delete(key);
      this.owner?.wake();
    };
  }

  start(node: NodeParts, rules: OutboundRules, stops: Stops): TaskOperations {
    const { clusterNodeTimeoutMs: nodeTimeoutMs, maxMessageBytes } = node.config.values;
    const isLeaseCurrent = (): boolean => node.peers?.isLeaseCurrent() ?? true;
    const timers = new SystemTimers();
    let outbound: Outbound | null = null;
    const connect = async (address: OutboundAddress, signal: AbortSignal) => {
      const { Outbound, networkOf } = await import('./outbound.ts');
      outbound ??= new Outbound(rules, networkOf(node), timers);
      return outbound.connect(address, signal);
    };
    const context = { ...node, timers, nodeTimeoutMs, maxMessageBytes, isLeaseCurrent, connect };
    this.owner = stops.own(new TaskOwner(context, this.plans));
    this.reports = new TaskReports(this.owner);
    return this.reports;
  }

  async ask(task: TaskName, request: Json): Promise<Json> {
    if (this.reports === null) throw new Error('tasks run only after the node has started');
    return this.reports.ask(task, request);
  }
}
