/** What operators see of the tasks of plugins. `node/plugin-host/tasks` implements it. */
import type { TaskName } from '../plugin-api/index.ts';

/**
 * - unassigned: no running node owns the task
 * - waiting: its node must not act yet, because a former owner may still run, or it has no contact with the majority
 * - failed: the last run has failed, and the next one has not yet succeeded in starting
 */
export type TaskState = 'unassigned' | 'waiting' | 'starting' | 'running' | 'failed';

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
}

export interface TaskOperations {
  /** Lists the tasks of the cluster that have these fields, sorted. */
  list(filter?: Partial<TaskName>): Promise<readonly TaskStatus[]>;
  /** Asks no other node. A task that another node owns is `unassigned` here, and has only this node's `dropped`. */
  listLocal(filter?: Partial<TaskName>): Promise<readonly TaskStatus[]>;
}
