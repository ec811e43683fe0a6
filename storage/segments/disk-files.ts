/**
 * The files of streams in a folder of the data directory. The files that were used last stay open, up to a limit, so
 * the number of streams does not depend on the limit of file descriptors.
 */
import { randomBytes } from 'node:crypto';
import { closeSync, openSync, readdirSync, readSync, statSync } from 'node:fs';
import { type FileHandle, open, unlink } from 'node:fs/promises';
import { join } from 'node:path';
import { asError } from '../../proto/base/text/error-text.ts';
import { type Folder, openFolder, renameOver } from '../database/file-names.ts';
import type { Done, Files } from './files.ts';
import { ReadBuffers } from './read-buffers.ts';

/** Maximum number of open files, if the process has enough descriptors. */
const OPEN_FILES_MAX = 64;

interface OpenFile {
  readonly handle: Promise<FileHandle>;
  /** The result of `handle`. With it, a read starts before the sockets of this turn are written, and overlaps with that. */
  ready?: FileHandle;
  users: number;
}

export class DiskFiles implements Files {
  readonly path: string;
  readonly buffers = new ReadBuffers();
  /** A write waits for this call, and fails with its error. */
  beforeWrite = async (_name: string, _bytes: number): Promise<void> => {};
  private readonly folder: Folder;
  private readonly openMax: number;
  /** In the order of their last use. */
  private readonly opened = new Map<string, OpenFile>();

  private constructor(path: string, folder: Folder, openMax: number) {
    this.path = path;
    this.folder = folder;
    this.openMax = openMax;
  }

  /**
   * Opens an existing folder, and syncs it: a killed process may have left names that are not durable.
   * @param descriptors the share of the reserved descriptors that open files may take
   */
  static async open(path: string, descriptors = OPEN_FILES_MAX): Promise<DiskFiles> {
    const folder = await openFolder(path);
    await folder.sync();
    return new DiskFiles(path, folder, Math.max(1, Math.min(descriptors, OPEN_FILES_MAX)));
  }

  list(): ReadonlyMap<string, number> {
    const files = readdirSync(this.path, { withFileTypes: true }).filter((entry) => !entry.isDirectory());
    return new Map(files.map(({ name }) => [name, statSync(join(this.path, name)).size]));
  }

  readNow(name: string, at: number, bytes: number): Buffer | Error {
    let descriptor = -1;
    try {
      descriptor = openSync(join(this.path, name), 'r');
      const buffer = Buffer.allocUnsafe(bytes);
      return buffer.subarray(0, readSync(descriptor, buffer, 0, bytes, at));
    } catch (error) {
      return asError(error); // a fault
    } finally {
      if (descriptor >= 0) closeSync(descriptor);
    }
  }

  read(name: string, at: number, bytes: number, done: (result: Buffer | Error) => void): void {
    const reading = this.use(name, 'r+', async (handle) => {
      const { buffer, bytesRead } = await handle.read(this.buffers.take(bytes), 0, bytes, at);
      return buffer.subarray(0, bytesRead);
    });
    reading.then(done, (error: unknown) => done(asError(error)));
  }

  write(name: string, at: number, buffers: readonly Buffer[], done: Done): void {
    if (at === 0) this.forget(name);
    const total = buffers.reduce((sum, buffer) => sum + buffer.length, 0);
    const writing = this.use(name, at === 0 ? 'w+' : 'r+', async (handle) => {
      await this.beforeWrite(name, total);
      await writeAll(handle, at, buffers, total);
    });
    finish(writing, done);
  }

  sync(name: string | null, done: Done): void {
    finish(name === null ? this.folder.sync() : this.use(name, 'r+', (handle) => handle.datasync()), done);
  }

  move(name: string, to: string | null, done: Done): void {
    const path = join(this.path, name);
    this.forget(name);
    finish(to === null ? unlink(path) : renameOver(path, join(this.path, to), () => this.forget(to)), (error) => {
      this.forget(to ?? name); // a read may have opened the former file meanwhile
      done(error !== null && 'code' in error && error.code === 'ENOENT' ? null : error);
    });
  }

  newMarker(): number {
    return randomBytes(6).readUIntBE(0, 6);
  }

  async close(): Promise<void> {
    const files = [...this.opened.values()];
    this.opened.clear();
    await Promise.all([...files.map(closeFile), this.folder.close()]);
  }

  private async use<T>(name: string, flags: string, work: (handle: FileHandle) => Promise<T>): Promise<T> {
    const file = this.opened.get(name) ?? { handle: open(join(this.path, name), flags, 0o600), users: 0 };
    this.opened.delete(name);
    this.opened.set(name, file);
    file.users++;
    if (this.opened.size > this.openMax) this.forget(this.opened.keys().next().value!);
    try {
      file.ready ??= await file.handle;
      return await work(file.ready);
    } catch (error) {
      if (this.opened.get(name) === file) this.opened.delete(name); // a fault: the next call opens the file again
      throw error;
    } finally {
      if (--file.users === 0 && this.opened.get(name) !== file) void closeFile(file);
    }
  }

  /** Closes the file, at once or when its last user has finished. */
  forget(name: string): void {
    const file = this.opened.get(name);
    this.opened.delete(name);
    if (file?.users === 0) void closeFile(file);
  }
}

async function writeAll(handle: FileHandle, at: number, buffers: readonly Buffer[], total: number): Promise<void> {
  for (let written = 0; written < total;) {
    // After a short write, the next one reports the reason.
    const rest = written === 0 ? buffers : [Buffer.concat(buffers).subarray(written)];
    written += (await handle.writev(rest, at + written)).bytesWritten;
  }
}

/** Ignores faults: the user of the file has seen a failed open, and a sync reports failed writes. */
function closeFile(file: OpenFile): Promise<void> {
  return file.handle.then((handle) => handle.close()).catch(() => {});
}

function finish(work: Promise<void>, done: Done): void {
  work.then(
    () => done(null),
    (error: unknown) => done(asError(error)),
  );
}
