/**
 * The files of a standby in the data directory of one node:
 *
 *   standby/ID/            the database of the copy. ID is in the metadata, so an earlier copy is never taken for it
 *   standby/ID.cursors     what the copy had at the takeover. The old site needs it to find its unsent messages
 */
import { mkdir, readdir, rm } from 'node:fs/promises';
import { join } from 'node:path';
import type { CursorRows } from '../../../../proto/standby/calls.ts';
import { LevelDatabase } from '../../../../storage/database/level-database.ts';
import { readText, writeFileSynced } from '../../../../storage/database/synced-file.ts';
import { STANDBY_FOLDER } from '../../../../storage/directory/data-layout.ts';
import { Copy } from '../copy/copy.ts';

const WRITE_BUFFER_BYTES = 32 * 1024 * 1024;

/** What the copy had at the takeover. */
export interface FinalCursors {
  readonly visits: number;
  readonly cursors: CursorRows;
}

export class CopyFolder {
  private readonly path: string;
  private opening: Promise<{ readonly copy: Copy; readonly database: LevelDatabase }> | null = null;
  private closing: Promise<unknown> = Promise.resolve();

  constructor(dataDir: string) {
    this.path = join(dataDir, STANDBY_FOLDER);
  }

  /** Opens or creates a copy, and deletes all others. @throws an error of the disk or the database */
  async open(id: string): Promise<Copy> {
    this.opening ??= this.load(id).catch((error: unknown) => {
      this.opening = null;
      throw error;
    });
    return (await this.opening).copy;
  }

  async close(): Promise<void> {
    const { opening } = this;
    this.opening = null;
    // A fault of `open` has gone to its caller, and the next `open` finds one of `close`.
    const close = async ({ database }: Awaited<typeof opening & object>) => new Promise((done) => database.close(done));
    if (opening !== null) this.closing = opening.then(close, () => {});
    await this.closing;
  }

  async deleteCopy(id: string): Promise<void> {
    await this.close();
    await rm(join(this.path, id), { recursive: true, force: true });
  }

  saveCursors(id: string, cursors: FinalCursors): Promise<void> {
    return writeFileSynced(join(this.path, `${id}.cursors`), JSON.stringify(cursors));
  }

  async cursors(id: string): Promise<FinalCursors | null> {
    return JSON.parse((await readText(join(this.path, `${id}.cursors`))) ?? 'null');
  }

  private async load(id: string) {
    await this.closing;
    await mkdir(this.path, { recursive: true, mode: 0o700 });
    for (const name of await readdir(this.path)) {
      if (!name.startsWith(id)) await rm(join(this.path, name), { recursive: true, force: true });
    }
    const options = { writeBufferBytes: WRITE_BUFFER_BYTES, createIfMissing: true, isSmall: true };
    const database = await LevelDatabase.open(join(this.path, id), options);
    try {
      return { copy: await Copy.open(database), database };
    } catch (error) {
      await new Promise((done) => database.close(done));
      throw error;
    }
  }
}
