// Limits running processes as a container would: each gets a control group of its own, below the group of this process.
// That usually needs root. Source: Linux, admin-guide/cgroup-v2 (cpu.max) and scheduler/sched-bwc (cpu.cfs_quota_us).
import { existsSync, mkdirSync, rmdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { groupFolders, systemMemoryFiles } from '../../node/alarms/total-memory.ts';

/** The default period of both versions. A quota of the same length is one core. */
const PERIOD_US = '100000';

/** Returns a function that ends the limits. @throws the error of the system */
export function limitToOneCore(pids) {
  const parent = [...groupFolders(systemMemoryFiles, 'cpu')].find((folder) => existsSync(join(folder, 'cgroup.procs')));
  if (parent === undefined) throw new Error('this process is in no control group');
  const groups = new Map();
  const end = () => {
    process.off('exit', end);
    for (const [pid, group] of groups) {
      if (existsSync(`/proc/${pid}`)) writeFileSync(join(parent, 'cgroup.procs'), String(pid));
      rmdirSync(group);
    }
  };
  process.on('exit', end);
  try {
    for (const pid of pids) {
      const group = join(parent, `warren-bench-${pid}`);
      mkdirSync(group);
      groups.set(pid, group);
      writeFileSync(join(group, existsSync(join(group, 'cpu.max')) ? 'cpu.max' : 'cpu.cfs_quota_us'), PERIOD_US);
      writeFileSync(join(group, 'cgroup.procs'), String(pid));
    }
  } catch (error) {
    end();
    throw error;
  }
  return end;
}

/** Returns null if limits can be set here. */
export function whyNoLimit() {
  try {
    limitToOneCore([process.pid])();
    return null;
  } catch (error) {
    return error.message; // expected without root
  }
}
