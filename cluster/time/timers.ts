/** The periodic timers that the owner of a driver provides. */

export interface Timers {
  /**
   * Calls `run` every `intervalMs` until the returned function is called. While the node rests (`Pace`), one call
   * stands for several, and `times` is their number.
   */
  every(intervalMs: number, run: (times?: number) => void): () => void;
}
