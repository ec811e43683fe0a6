/**
 * Returns how much processor time this process may use, which a container may limit (control groups, version 2 or 1).
 * Source: Linux, admin-guide/cgroup-v2 (cpu.max) and scheduler/sched-bwc (cpu.cfs_quota_us).
 */
import { groupFolders, type MemoryFiles, systemMemoryFiles } from './total-memory.ts';

/** One core, because one event loop does most of the work. */
const MILLICORES_MAX = 1000;

/** Returns thousandths of a core. */
export function processorLimit(files: Pick<MemoryFiles, 'readText'> = systemMemoryFiles): number {
  let millicores = MILLICORES_MAX;
  for (const folder of groupFolders(files, 'cpu')) {
    const read = (name: string): string | undefined => files.readText(`${folder}/cpu.${name}`)?.trim();
    const [quota, period] = read('max')?.split(' ') ?? [read('cfs_quota_us'), read('cfs_period_us')];
    // Without a limit, the quota is "max" or -1.
    const limit = Math.ceil((1000 * Number(quota)) / Number(period));
    if (limit > 0 && limit < millicores) millicores = limit;
  }
  return millicores;
}
