/**
 * Returns how much memory this process may use: the memory of the machine, or the lower limit of a container (control
 * groups, version 2 or 1). `process.constrainedMemory()` misses the limit of a parent group, such as a slice of systemd,
 * and takes a soft limit for a hard one.
 * Source: Linux, admin-guide/cgroup-v2 (memory.max) and cgroup-v1/memory (memory.limit_in_bytes).
 */
import { readFileSync } from 'node:fs';
import { totalmem } from 'node:os';
import { posix } from 'node:path';

export interface MemoryFiles {
  /** Returns the text of a file, or null if it is missing or cannot be read. */
  readText(path: string): string | null;
  machineBytes(): number;
}

export const systemMemoryFiles: MemoryFiles = {
  readText: (path) => {
    try {
      return readFileSync(path, 'utf8');
    } catch {
      return null; // expected: no control groups, or another version of them
    }
  },
  machineBytes: totalmem,
};

/** No machine has 1 PiB. Larger figures mean "no limit". */
const MEMORY_BYTES_MAX = 2 ** 50;
/** The memory that is assumed if no source knows it, as in RabbitMQ. */
const UNKNOWN_BYTES = 2 ** 30;

export function totalMemoryBytes(files: MemoryFiles = systemMemoryFiles): number {
  const limits = groupFolders(files, 'memory').map((folder) =>
    Number(files.readText(`${folder}/memory.max`) ?? files.readText(`${folder}/memory.limit_in_bytes`)),
  );
  const known = [files.machineBytes(), ...limits].filter((bytes) => bytes > 0 && bytes < MEMORY_BYTES_MAX);
  return known.length === 0 ? UNKNOWN_BYTES : Math.min(...known);
}

/** Returns the folders of the control group of this process and its ancestors. The smallest limit applies. */
export function groupFolders(files: Pick<MemoryFiles, 'readText'>, controller: string): readonly string[] {
  const paths: string[] = [];
  for (const line of (files.readText('/proc/self/cgroup') ?? '').split('\n')) {
    const [, controllers, path] = /^\d+:([^:]*):(.+)$/.exec(line) ?? [];
    if (controllers === undefined || path === undefined) continue;
    if (controllers === '') paths.push(...upwards('/sys/fs/cgroup', path));
    if (controllers.split(',').includes(controller)) paths.push(...upwards(`/sys/fs/cgroup/${controller}`, path));
  }
  // Inside a container the root of the mount is the container's own group.
  paths.push('/sys/fs/cgroup', `/sys/fs/cgroup/${controller}`);
  return paths;
}

function upwards(root: string, group: string): readonly string[] {
  const paths: string[] = [];
  for (let path = posix.normalize(group); path !== '/' && path !== '.'; path = posix.dirname(path)) {
    paths.push(posix.join(root, path));
  }
  return paths;
}
