/**
 * CPU time and resident memory of the broker's processes, read from Linux's /proc. A process that has ended
 * counts as 0, as does any process on another operating system.
 *
 * Source: proc(5).
 */
import { readFileSync } from 'node:fs';

export interface ProcessFigures {
  readonly cpuSeconds: number;
  readonly residentKb: number;
}

/** USER_HZ, which is 100 wherever Node.js runs on Linux. */
const ticksPerSecond = 100;

export function processFigures(pids: readonly number[]): ProcessFigures {
  let ticks = 0;
  let residentKb = 0;
  for (const pid of pids) {
    // Drop the command name, which may contain blanks. The next field, the state, is field 3; user and system
    // time are fields 14 and 15.
    const fields = readOrEmpty(`/proc/${pid}/stat`)
      .replace(/^.*\)\s*/s, '')
      .split(' ');
    ticks += Number(fields[11] ?? 0) + Number(fields[12] ?? 0);
    residentKb += Number(/^VmRSS:\s+(\d+) kB/m.exec(readOrEmpty(`/proc/${pid}/status`))?.[1] ?? 0);
  }
  return { cpuSeconds: ticks / ticksPerSecond, residentKb };
}

export function ownCpuSeconds(): number {
  const { user, system } = process.cpuUsage();
  return (user + system) / 1e6;
}

function readOrEmpty(path: string): string {
  try {
    return readFileSync(path, 'utf8');
  } catch {
    return ''; // a fault: the process ended, or there is no /proc. Missing figures must not fail the run
  }
}
