// Measures a node: memory, open files and processor time from /proc (Linux), the files of its data directory, and its
// heap from warrenctl if this script started it. A figure that is not available is NaN.
import { readdirSync, readFileSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { readMemory } from '../support/memory.mjs';

const ticksPerSecond = 100;

/** Returns the figures of a node by their names. Files whose names differ only in numbers are added up. */
export function figuresOf(broker, node) {
  const figures = {
    'memory in use, bytes': broker.inUseBytes(node),
    'private memory, bytes': memoryOf(node.pid),
    'open files': unlessGone(() => readdirSync(`/proc/${node.pid}/fd`).length, Number.NaN),
  };
  for (const [path, bytes] of node.dataDir === null ? [] : filesIn(node.dataDir)) {
    const name = `file ${path.replace(/\d+/g, 'N')}`;
    figures[`${name}, bytes`] = (figures[`${name}, bytes`] ?? 0) + bytes;
    figures[`${name}, count`] = (figures[`${name}, count`] ?? 0) + 1;
  }
  return figures;
}

/** Returns the resident bytes without mapped files. */
export function memoryOf(pid) {
  return (readMemory(pid).anonKib ?? Number.NaN) * 1024;
}

export function processorSeconds(pid) {
  const fields = statOf(pid);
  return (Number(fields[11]) + Number(fields[12])) / ticksPerSecond;
}

/** Returns the letter of the process state, such as T for stopped. */
export function stateOf(pid) {
  return statOf(pid)[0];
}

function statOf(pid) {
  return unlessGone(() => readFileSync(`/proc/${pid}/stat`, 'latin1').split(') ')[1].split(' '), []);
}

/** Returns the size of each file below a folder, by its relative path. */
export function filesIn(folder) {
  const sizes = new Map();
  for (const path of readdirSync(folder, { recursive: true })) {
    const found = statSync(join(folder, path), { throwIfNoEntry: false });
    if (found?.isFile()) sizes.set(path, found.size);
  }
  return sizes;
}

/** Returns the used bytes of V8's heap in the first node of the own cluster. */
export function heapOf(cluster) {
  const heapIn = (status) => JSON.parse(status).memory.total.heap;
  return cluster.command(0, '--formatter', 'json', 'status').then(heapIn, () => Number.NaN);
}

export function percentile(values, share) {
  if (values.length === 0) return Number.NaN;
  const sorted = Float64Array.from(values).sort();
  return sorted[Math.min(sorted.length - 1, Math.floor(sorted.length * share))];
}

function unlessGone(read, fallback) {
  try {
    return read();
  } catch {
    return fallback; // expected: the process is unknown or has ended, or the system is not Linux
  }
}
