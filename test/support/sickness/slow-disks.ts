/**
 * Makes the disk of a real process slow, or lets it hang, while the process runs. A preloaded library (slow-disks.c)
 * delays each sync, so it works for any program. Reads and unsynced writes keep their speed, as with a page cache.
 * It needs Linux and a C compiler.
 */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { preloadedLibrary } from '../preloaded-library.ts';
import { temporaryFolder } from '../temporary-folder.ts';

const FOR_EVER_MS = 2 ** 31 - 1;

export class SlowDisks {
  /** Each process with these variables gets a disk of its own, which is healthy at first. Children inherit them. */
  readonly environment: Readonly<Record<string, string>>;
  private readonly folder: string;

  private constructor(library: string, folder: string) {
    this.folder = folder;
    // Calls through io_uring would bypass the library.
    this.environment = { LD_PRELOAD: library, SLOW_DISKS_FOLDER: folder, UV_USE_IO_URING: '0' };
  }

  /** Returns null if this machine cannot build the library. */
  static create(): SlowDisks | null {
    const folder = temporaryFolder('slow-disks');
    const library = preloadedLibrary('test/support/sickness/slow-disks.c', folder);
    return library === null ? null : new SlowDisks(library, folder);
  }

  /** @throws if the process was not started with `environment` */
  slow(pid: number, syncMs: number): void {
    writeFileSync(join(this.folder, String(pid)), Int32Array.of(syncMs), { flag: 'r+' });
  }

  hang(pid: number): void {
    this.slow(pid, FOR_EVER_MS);
  }

  /** Also ends the syncs that are waiting. */
  heal(pid: number): void {
    this.slow(pid, 0);
  }
}
