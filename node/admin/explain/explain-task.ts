/** Explains a task of a plugin: why it does not run, whether it loses messages, and which queue waits for it. Pure. */
import { capital, duration } from '../../base/words.ts';
import { LEFT_QUEUE_KIND, shownState, TASK_RECENT_MS, type TaskStatus } from '../task-operations.ts';
import { explainLeftQueue, WITH_HOST } from './explain-left-queue.ts';
import { type Finding, note, problem, warning } from './finding.ts';

/** The longest reason in a sentence. The evidence has the whole text. */
const REASON_LENGTH_MAX = 200;

/** The kind of such a task is the exchange type. Other tasks cannot have that prefix. */
export function isOfExchange({ kind }: TaskStatus): boolean {
  return kind.startsWith('x-');
}

export function explainTask(task: TaskStatus, wallMs: number): Finding[] {
  if (task.kind === LEFT_QUEUE_KIND) return [explainLeftQueue(task, wallMs)];
  const subject = capital(nameOf(task));
  const state = explainState(subject, task, Math.max(0, wallMs - (task.lastErrorAtMs ?? 0)));
  if (!task.isDropping) return [state];
  const text = `${subject} has missed messages in the last ${duration(TASK_RECENT_MS)}, because its queue was full.`;
  const advice =
    'Check the system that the task writes to, or raise the limit in the settings of its plugin. Bound queues still get the messages.';
  return [problem('task-dropping', text, [`dropped so far: ${task.counters.dropped}`], advice), state];
}

/** Returns true for a finding of a queue that blames an application, although its consumer may be a task. */
export function blamesConsumer({ code }: Finding): boolean {
  return code === 'no-consumers' || code === 'prefetch';
}

/** Names the task that should consume the queue of a finding, if one is out of order. Its advice then applies. */
export function blameTask(
  finding: Finding,
  queue: { readonly vhost: string; readonly name: string },
  tasks: readonly TaskStatus[],
  wallMs: number,
): Finding {
  if (!blamesConsumer(finding)) return finding;
  const named = tasks.filter(({ source }) => source?.vhost === queue.vhost && source.queue === queue.name);
  if (named.some(({ kind, source }) => kind === LEFT_QUEUE_KIND && !WITH_HOST.test(source?.uri ?? ''))) {
    const advice = 'Restore the link. Otherwise, explain cluster has the commands that move or delete the messages.';
    return { ...finding, sentence: `${finding.sentence} Its link has ended.`, advice, fixes: [] };
  }
  const task = named.find((each) => {
    if (each.kind === LEFT_QUEUE_KIND) return false;
    return finding.code === 'prefetch' ? shownState(each) === 'blocked' : shownState(each) !== 'running';
  });
  if (task === undefined) return finding;
  const uri = task.source?.uri ?? '';
  const state = shownState(task);
  // Users of the queue's vhost may not see the errors and URIs of tasks in another one.
  const isVisible = task.vhost === queue.vhost;
  const place = isVisible ? `at ${uri}` : 'on some broker';
  const [role, repair] = WITH_HOST.test(uri)
    ? [`A queue with this name ${place} is`, 'If that is this cluster, repair']
    : ['It is', 'Repair'];
  const { sentence, advice } = explainState(capital(nameOf(task)), task, wallMs - (task.lastErrorAtMs ?? wallMs));
  return {
    ...finding,
    sentence: `${finding.sentence} ${role} the source of ${nameOf(task)}, which ${state === 'failed' ? 'has' : 'is'} ${state}.`,
    evidence: [isVisible ? sentence : 'list_tasks --global shows the reason', ...finding.evidence],
    advice: advice && `${repair} ${nameOf(task)}. ${advice}`,
    fixes: [],
  };
}

function nameOf({ kind, name }: TaskStatus): string {
  if (kind === 'shovel') return `the shovel '${name}'`;
  return kind === 'federation' ? `the federation link '${name}'` : `the ${kind} task of '${name}'`;
}

function explainState(subject: string, task: TaskStatus, errorAgeMs: number): Finding {
  const { node, lastError } = task;
  const state = shownState(task);
  if (state === 'unassigned') {
    const advice = 'A task needs a node that has its plugin enabled, is not drained, and reaches the majority.';
    return problem('task-unassigned', `${subject} is unassigned: ${lastError}.`, [], advice);
  }
  if (state === 'waiting') {
    const advice = 'This takes a few seconds after a failover. If it lasts, check the links between the nodes.';
    return warning('task-waiting', `${subject} is waiting on node '${node}': ${lastError}.`, [], advice);
  }
  const evidence = lastError === null ? [] : [`last error, ${duration(errorAgeMs)} ago: ${lastError}`];
  if (state === 'failed') {
    const error = lastError ?? 'no reason is known';
    const isLong = error.length > REASON_LENGTH_MAX;
    const advice =
      'Check its settings and the system that it connects to. It keeps retrying, unless that is turned off.';
    const text = `${subject} has failed: ${isLong ? `${error.slice(0, REASON_LENGTH_MAX)}…` : error.replace(/\.?$/, '.')}`;
    return problem(
      'task-failed',
      text,
      [`on node '${node}', ${duration(errorAgeMs)} ago`, ...(isLong ? [error] : [])],
      advice,
    );
  }
  if (state === 'blocked') {
    const advice =
      'Look for an alarm, or for a full or unavailable queue among its destinations. Use explain connection for its publisher.';
    return problem(
      'task-blocked',
      `${subject} is blocked on node '${node}': its destination takes no messages.`,
      evidence,
      advice,
    );
  }
  const text = `${subject} is ${state} on node '${node}'`;
  if (lastError === null || errorAgeMs >= TASK_RECENT_MS) return note('task', `${text}.`, evidence);
  return warning('task-error', `${text}, but had an error.`, evidence, 'The log of that node has earlier errors.');
}
