/** What operators see of the tasks of plugins. `node/plugin-host/tasks` implements it. */
import type { TaskName, TaskReport, TaskSource } from '../plugin-api/index.ts';

export const TASK_STATES = ['unassigned', 'waiting', 'starting', 'running', 'blocked', 'failed'] as const;
export type TaskState = TaskReport['state'];

/** For this long, an error or a dropped copy is reported as a current problem. */
export const TASK_RECENT_MS = 5 * 60_000;

/** The kind of the task that watches the queue of an ended link. */
export const LEFT_QUEUE_KIND = 'link-queue';
/** For this long, such a queue still gets messages. */
export const LEFT_QUEUE_MS = 3_600_000;

/** The `detail` of such a task. The optional fields are the result of its last check. */
export type LeftQueueFacts = {
  readonly id: string;
  readonly link_kind: string;
  readonly link_name: string;
  readonly destination: Readonly<Record<string, string>>;
  readonly messages?: number;
  readonly is_consumed?: boolean;
  /** Null once its bindings are removed. */
  readonly bound_until_ms?: number | null;
};

export interface TaskQuery extends Partial<TaskName> {
  /** Leaves `gauges` empty. Reading one can cost requests to other nodes. */
  readonly skipsGauges?: boolean;
}

export interface TaskStatus extends TaskReport {
  /** True if `dropped` has grown recently. */
  readonly isDropping: boolean;
  /** True while its destination takes no messages. */
  readonly isBlocked?: boolean;
  readonly source?: TaskSource | undefined;
}

/** Returns the state for operators. For plugins, and in the API of links as in RabbitMQ, a blocked task is `running`. */
export function shownState({ state, isBlocked }: TaskStatus): (typeof TASK_STATES)[number] {
  return state === 'running' && isBlocked === true ? 'blocked' : state;
}

export interface LocalTaskStatus extends TaskStatus {
  /** True if another running node owns the task. It is then `unassigned` here, and has only this node's `dropped`. */
  readonly isElsewhere: boolean;
}

export interface TaskOperations {
  /** Lists the tasks of the cluster that have these fields, sorted. */
  list(query?: TaskQuery): Promise<readonly TaskStatus[]>;
  /** See `Host.restartTask`. @throws AdminRefusal unavailable */
  restart(task: TaskName): Promise<void>;
  /** Asks no other node. */
  listLocal(query?: TaskQuery): Promise<readonly LocalTaskStatus[]>;
}
