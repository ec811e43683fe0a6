/**
 * The current warnings of a node. `status` and `cluster_status` show them, and the log records when each one begins
 * and ends. Unlike memory and disk alarms, warnings block no publisher and fail no health check.
 *
 * The code that detects a problem raises and clears its warning under a unique name. A warning that names a faulty node
 * also becomes a metric and the first finding of `explain`.
 */
import { SICKNESSES } from '../../proto/peer/member-frames.ts';
import type { Log } from '../plugin-api/log.ts';

/** What can be wrong with a node, the most urgent cause first. */
export const FAULT_CAUSES = ['other-cluster', 'lost-disk', 'memory-alarm', ...SICKNESSES, 'clock'] as const;

export interface NodeFault {
  /** The name of the faulty node, which may be another one than the node that warns. */
  readonly node: string;
  readonly cause: (typeof FAULT_CAUSES)[number];
  readonly text: string;
}

export class Warnings {
  private readonly log: Log;
  private readonly texts = new Map<string, string>();
  private readonly faultByName = new Map<string, NodeFault>();

  constructor(log: Log) {
    this.log = log;
  }

  /**
   * Raises a warning, replacing any earlier warning with this name.
   * @param text a sentence for the operator: what is wrong and what to do
   */
  raise(name: string, text: string, fault: Omit<NodeFault, 'text'> | null = null): void {
    if (this.texts.get(name) === text) return;
    this.texts.set(name, text);
    if (fault === null) this.faultByName.delete(name);
    else this.faultByName.set(name, { ...fault, text });
    this.log.warn(text, { warning: name });
  }

  /** Clears a warning. Does nothing if no warning has this name. */
  clear(name: string): void {
    this.faultByName.delete(name);
    if (this.texts.delete(name)) this.log.info('a warning no longer applies', { warning: name });
  }

  /** Returns the texts, oldest first. */
  list(): readonly string[] {
    return [...this.texts.values()];
  }

  /** Returns the warnings that name a faulty node, one for each node and cause. */
  faults(): readonly NodeFault[] {
    const faults = [...this.faultByName.values()];
    return [...new Map(faults.map((fault) => [`${fault.cause} ${fault.node}`, fault])).values()];
  }
}
