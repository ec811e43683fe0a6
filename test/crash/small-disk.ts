/** A small file system in memory, which a test can fill. */
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { randomUUID } from 'node:crypto';
import { closeSync, openSync, statfsSync, statSync, writeFileSync, writeSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { RESERVE_BYTES } from '../../storage/directory/reserve.ts';
import { temporaryFolder } from '../support/temporary-folder.ts';

const RESERVE_WITHIN_MS = 60_000;
const LOOK_EVERY_MS = 20;

export function mountDisk(scope: { after(cleanUp: () => void): void }, diskMib: number, ballastMib: number): string {
  const disk = temporaryFolder('disk');
  execFileSync('mount', ['-t', 'tmpfs', '-o', `size=${diskMib}m`, 'tmpfs', disk]);
  scope.after(() => void execFileSync('umount', ['-l', disk]));
  writeFileSync(join(disk, 'ballast'), Buffer.alloc(ballastMib * 1024 * 1024));
  return disk;
}

/** Takes all free space with a new file, as another program would. */
export function fillDisk(disk: string): void {
  const file = openSync(join(disk, `ballast-${randomUUID()}`), 'w');
  const zeros = Buffer.alloc(1024 * 1024);
  assert.throws(() => {
    for (;;) writeSync(file, zeros);
  }, /ENOSPC/);
  closeSync(file);
}

export function freeMib(disk: string): number {
  const { bavail, bsize } = statfsSync(disk);
  return (bavail * bsize) / 2 ** 20;
}

/** Returns false if this machine can mount a tmpfs, otherwise the reason. */
export function reasonNotToMount(): string | false {
  if (process.env['WARREN_ORACLE'] === '1') return 'the data directory of the original is not ours to choose';
  const disk = temporaryFolder('disk');
  try {
    execFileSync('mount', ['-t', 'tmpfs', '-o', 'size=1m', 'tmpfs', disk], { stdio: 'ignore' });
    execFileSync('umount', [disk], { stdio: 'ignore' });
    return false;
  } catch {
    return 'mounting a tmpfs is not permitted here';
  }
}

/**
 * Waits for the reserve file, which a node writes one to two seconds after its start. If the disk is full before, the
 * node has no reserve to free.
 */
export async function reserveMade(file: string): Promise<void> {
  const until = performance.now() + RESERVE_WITHIN_MS;
  while (performance.now() < until) {
    if ((statSync(file, { throwIfNoEntry: false })?.size ?? 0) === RESERVE_BYTES) return;
    await delay(LOOK_EVERY_MS);
  }
  throw new Error(`${file}: not ${RESERVE_BYTES} bytes within ${RESERVE_WITHIN_MS} ms`);
}
