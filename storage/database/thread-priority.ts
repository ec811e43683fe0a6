/**
 * Lowers the priority of one thread of this process. Only Linux has priorities and ids of threads.
 */
import { getPriority, setPriority } from 'node:os';

const NICE_MAX = 19;

/**
 * Lowers the priority of the thread `id`.
 * @param more increase of the thread's nice value
 * @returns false if the system refused it, as a container may
 */
export function lowerThread(id: number, more: number): boolean {
  try {
    setPriority(id, Math.min(NICE_MAX, getPriority(id) + more));
    return true;
  } catch {
    return false; // the system refused; the node works without a lower priority
  }
}
