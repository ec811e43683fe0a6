/**
 * Lets a process run only a part of the time, by SIGSTOP and SIGCONT. This is what a processor quota, a starved
 * virtual machine or long garbage collections do to a node.
 */

export interface DutyCycle {
  readonly runMs: number;
  readonly pauseMs: number;
}

/** Like a quota of 20 % of a processor. Each pause is too short for a time-out. */
export const RUNS_A_FIFTH: DutyCycle = { runMs: 100, pauseMs: 400 };
/** Each pause is long enough for the other nodes to consider the node dead. */
export const PAUSES_3_OF_5_SECONDS: DutyCycle = { runMs: 2000, pauseMs: 3000 };

/**
 * Begins with a pause.
 * @returns a function that lets the process run freely again
 */
export function throttle(pid: number, { runMs, pauseMs }: DutyCycle): () => void {
  let timer: NodeJS.Timeout | undefined;
  const enter = (isPause: boolean): void => {
    if (signal(pid, isPause ? 'SIGSTOP' : 'SIGCONT')) timer = setTimeout(enter, isPause ? pauseMs : runMs, !isPause);
  };
  enter(true);
  return () => {
    clearTimeout(timer);
    signal(pid, 'SIGCONT');
  };
}

/** Returns false if the process has ended. */
function signal(pid: number, name: NodeJS.Signals): boolean {
  try {
    return process.kill(pid, name);
  } catch {
    return false;
  }
}
