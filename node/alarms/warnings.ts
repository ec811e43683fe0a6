/**
 * The current warnings of a node. `status` and `cluster_status` show them, and the log records when each one begins
 * and ends. Unlike memory and disk alarms, warnings block no publisher and fail no health check.
 *
 * The code that detects a problem raises and clears its warning under a unique name.
 */
import type { Log } from '../plugin-api/log.ts';

export class Warnings {
  private readonly log: Log;
  private readonly texts = new Map<string, string>();

  constructor(log: Log) {
    this.log = log;
  }

  /**
   * Raises a warning, replacing any earlier warning with this name.
   * @param text a sentence for the operator: what is wrong and what to do
   */
  raise(name: string, text: string): void {
    if (this.texts.get(name) === text) return;
    this.texts.set(name, text);
    this.log.warn(text, { warning: name });
  }

  /** Clears a warning. Does nothing if no warning has this name. */
  clear(name: string): void {
    if (this.texts.delete(name)) this.log.info('a warning no longer applies', { warning: name });
  }

  /** Returns the texts, oldest first. */
  list(): readonly string[] {
    return [...this.texts.values()];
  }
}
