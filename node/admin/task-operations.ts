/** What operators see of the tasks of plugins. `node/plugin-host/tasks` implements it. */
import type { TaskName } from '../plugin-api/index.ts';

/**
 * - unassigned: no running node owns the task
 * - waiting: its node must not act yet, because a former owner may still run, or it has no contact with the majority
 * - failed: the last run has failed and the next one has not started yet, or the current run reports an outage
 */
export const TASK_STATES = ['unassigned', 'waiting', 'starting', 'running', 'failed'] as const;
export type TaskState = (typeof TASK_STATES)[number];

/** For this long, an error or a dropped copy is reported as a current problem. */
export const TASK_RECENT_MS = 5 * 60_000;

export interface TaskQuery extends Partial<TaskName> {
  /** Leaves `gauges` empty. Reading one can cost requests to other nodes. */
  readonly skipsGauges?: boolean;
}

export interface TaskStatus extends TaskName {
  readonly state: TaskState;
  /** The name of the owner. */
  readonly node: string | null;
  /** For an unassigned or waiting task, the reason. */
  readonly lastError: string | null;
  /** Wall clock. */
  readonly lastErrorAtMs: number | null;
  /** Since the task came to its node. The host adds `failures`, and `dropped` if a full queue has refused copies. */
  readonly counters: Readonly<Record<string, number>>;
  readonly gauges: Readonly<Record<string, number>>;
  /** True if `dropped` has grown recently. */
  readonly isDropping: boolean;
}

export interface LocalTaskStatus extends TaskStatus {
  /** True if another running node owns the task. It is then `unassigned` here, and has only this node's `dropped`. */
  readonly isElsewhere: boolean;
}

export interface TaskOperations {
  /** Lists the tasks of the cluster that have these fields, sorted. */
  list(query?: TaskQuery): Promise<readonly TaskStatus[]>;
  /** Asks no other node. */
  listLocal(query?: TaskQuery): Promise<readonly LocalTaskStatus[]>;
}
