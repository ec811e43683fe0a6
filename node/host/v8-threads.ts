/**
 * Lowers the priority of V8's background threads, which compile and collect garbage.
 *
 * Linux may run such a thread on the core of the event loop for several milliseconds, even while another core is idle.
 * That raises the tail latency, above all in the first seconds after a start, when V8 compiles a lot.
 *
 * Parallel collection of the young generation is turned off too, because the event loop would have to wait for the
 * low-priority threads. `young-generation.ts` keeps those collections short.
 *
 * Node does not expose the ids of V8's threads. They are the first threads that it starts, and Linux lists threads in
 * the order of their creation. Only the thread of jemalloc can be older.
 */
import { opendirSync, readFileSync } from 'node:fs';
import { setFlagsFromString } from 'node:v8';
import { lowerThread } from '../../storage/database/thread-priority.ts';

/** Number of V8 threads: the default of `--v8-pool-size`, plus the scheduler of delayed tasks. */
const V8_THREADS = 4 + 1;
/**
 * Added to the nice value of the threads, which gives them a ninth of the processor time of a competing thread. A value
 * of 5 has too little effect. A value of 19 stalls the event loop on a busy machine, because the event loop sometimes
 * waits for one of these threads.
 */
const NICE_MORE = 10;

/**
 * Lowers the priorities and returns the ids of the threads. Does nothing outside Linux, or if `--v8-pool-size` is set.
 * It affects the whole process, so an embedded broker must not call it.
 */
export function lowerV8Threads(): readonly number[] {
  const flags = [...process.execArgv, process.env.NODE_OPTIONS ?? ''].join(' ');
  if (/v8[-_]pool[-_]size/.test(flags)) return [];
  const threads = threadsInOrder()
    .filter((id) => id !== process.pid && !isOfJemalloc(id))
    .slice(0, V8_THREADS);
  if (threads.length < V8_THREADS) return [];
  if (!threads.every((id) => lowerThread(id, NICE_MORE))) return [];
  setFlagsFromString('--no-parallel-scavenge');
  return threads;
}

function isOfJemalloc(id: number): boolean {
  try {
    return readFileSync(`/proc/self/task/${id}/comm`, 'latin1').startsWith('jemalloc');
  } catch {
    return false; // expected: the thread has ended
  }
}

function threadsInOrder(): number[] {
  const ids: number[] = [];
  try {
    const folder = opendirSync('/proc/self/task'); // readdir would sort as text: "999" after "1000"
    for (let entry = folder.readSync(); entry !== null; entry = folder.readSync()) ids.push(Number(entry.name));
    folder.closeSync();
  } catch {
    return []; // expected outside Linux
  }
  return ids;
}
