/** Explains a task of a plugin: why it does not run, and whether it loses messages. Pure. */
import { duration } from '../../base/words.ts';
import { shownState, TASK_RECENT_MS, type TaskStatus } from '../task-operations.ts';
import { type Finding, note, problem, warning } from './finding.ts';

/** The kind of such a task is the exchange type. Other tasks cannot have that prefix. */
export function isOfExchange({ kind }: TaskStatus): boolean {
  return kind.startsWith('x-');
}

export function explainTask(task: TaskStatus, wallMs: number): Finding[] {
  const subject = `The ${task.kind} task of '${task.name}'`;
  const state = explainState(subject, task, Math.max(0, wallMs - (task.lastErrorAtMs ?? 0)));
  if (!task.isDropping) return [state];
  const text = `${subject} has missed messages in the last ${duration(TASK_RECENT_MS)}, because its queue was full.`;
  const advice =
    'Check the system that the task writes to, or raise the limit in the settings of its plugin. Bound queues still get the messages.';
  return [state, problem('task-dropping', text, [`dropped so far: ${task.counters.dropped}`], advice)];
}

function explainState(subject: string, task: TaskStatus, errorAgeMs: number): Finding {
  const { node, lastError } = task;
  const state = shownState(task);
  if (state === 'unassigned') {
    const advice = 'A task needs a node that has its plugin enabled, is not drained, and reaches the majority.';
    return problem('task-unassigned', `${subject} runs on no node: ${lastError}.`, [], advice);
  }
  if (state === 'waiting') {
    const advice = 'This takes a few seconds after a failover. If it lasts, check the links between the nodes.';
    return warning('task-waiting', `${subject} waits on node '${node}': ${lastError}.`, [], advice);
  }
  const evidence = lastError === null ? [] : [`last error, ${duration(errorAgeMs)} ago: ${lastError}`];
  if (state === 'failed') {
    const advice = 'Check its settings and the system that it connects to. The task keeps retrying.';
    return problem('task-failed', `${subject} has failed on node '${node}'.`, evidence, advice);
  }
  if (state === 'blocked') {
    const advice = 'Look for an alarm, or for a full or unavailable queue among its destinations.';
    return problem('task-blocked', `${subject} cannot pass on its messages on node '${node}'.`, evidence, advice);
  }
  const text = `${subject} is ${state} on node '${node}'`;
  if (lastError === null || errorAgeMs >= TASK_RECENT_MS) return note('task', `${text}.`, evidence);
  return warning('task-error', `${text}, but had an error.`, evidence, 'The log of that node has earlier errors.');
}
