/**
 * Creates a control group with a memory limit in which a broker can be started. The group is created by systemd or,
 * with root privileges, directly below the group of this process. Both cgroup v2 and v1 work.
 *
 * Source: Linux, admin-guide/cgroup-v2 and cgroup-v1/memory; systemd-run(1).
 */
import { spawnSync } from 'node:child_process';
import { existsSync, mkdirSync, readFileSync, rmdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';

const ROOT = '/sys/fs/cgroup';
/** The shell moves itself into the group and then becomes the program. */
const ENTER = 'echo $$ > "$0/cgroup.procs" && exec "$@"';

export interface Group {
  /** Command prefix that runs a program in the group. */
  readonly launcher: readonly string[];
  /** Removes the group. Call it when no process is left in it. */
  remove(): void;
}

export interface NoGroup {
  readonly reason: string;
}

export function memoryGroup(limitBytes: number): Group | NoGroup {
  const reasons: string[] = [];
  for (const make of [bySystemd, byHand]) {
    try {
      const group = make(limitBytes);
      const [program = '', ...words] = [...group.launcher, 'true'];
      const { status, error, stderr } = spawnSync(program, words, { encoding: 'utf8', timeout: 5000 });
      if (status === 0) return group;
      group.remove();
      reasons.push(error?.message ?? stderr.trim());
    } catch (error) {
      reasons.push(String(error)); // expected: no such group, or not allowed
    }
  }
  return { reason: `no group can be made here: ${reasons.join('; ')}` };
}

function bySystemd(limitBytes: number): Group {
  const user = process.getuid?.() === 0 ? [] : ['--user'];
  const limits = ['-p', `MemoryMax=${limitBytes}`, '-p', 'MemorySwapMax=0'];
  return { launcher: ['systemd-run', '--scope', '--quiet', ...user, ...limits], remove: () => {} };
}

function byHand(limitBytes: number): Group {
  const { parent, limitFile } = ownGroup();
  const path = join(parent, `warren-test-${process.pid}`);
  mkdirSync(path);
  const remove = (): void => rmdirSync(path);
  try {
    writeFileSync(join(path, limitFile), String(limitBytes));
  } catch (error) {
    remove();
    throw error;
  }
  return { launcher: ['sh', '-c', ENTER, path], remove };
}

/**
 * Returns the control group of this process, or the nearest visible one above it: a container may not see its
 * own.
 */
function ownGroup(): { readonly parent: string; readonly limitFile: string } {
  for (const line of readFileSync('/proc/self/cgroup', 'utf8').split('\n')) {
    const [, controllers = '-', path = '/'] = /^\d+:([^:]*):(.+)$/.exec(line) ?? [];
    const isFirst = controllers.split(',').includes('memory');
    const root = isFirst ? join(ROOT, 'memory') : ROOT;
    const limitFile = isFirst ? 'memory.limit_in_bytes' : 'memory.max';
    if (!isFirst && (controllers !== '' || !existsSync(join(ROOT, 'cgroup.controllers')))) continue;
    const own = join(root, path);
    return { parent: existsSync(own) ? own : root, limitFile };
  }
  throw new Error('this process is in no group that limits memory');
}
