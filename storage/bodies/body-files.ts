/**
 * Reads and writes the body files of a database. A file only grows, until it is deleted.
 *
 *   NUMBER.bodies   entry entry ...
 *   entry           [key bytes u16][value bytes u32] key value
 *
 * A value has the bytes that LevelDB would store under its key, so it has a checksum and may be compressed. Only a rewrite
 * and a repair read the keys. This module does not know which values are live.
 */
import { constants } from 'node:fs';
import { type FileHandle, open, readdir, readFile, rm, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { syncFolder } from '../database/file-names.ts';
import type { KeyValue } from '../database/key-value.ts';
import type { FileReference } from './references.ts';

const ENTRY_HEAD_BYTES = 6;
const NAME = /^\d+\.bodies$/;
const APPEND_FLAGS = constants.O_WRONLY | constants.O_CREAT | constants.O_DSYNC;

export interface Entry extends KeyValue {
  /** That of the value in its file. */
  readonly offset: number;
}

export interface NewEntry extends KeyValue {
  /** The end of a hollow value. */
  readonly piece?: Buffer | undefined;
}

export function entryBytes(key: Buffer, storedBytes: number): number {
  return ENTRY_HEAD_BYTES + key.length + storedBytes;
}

export class BodyFiles {
  private readonly folder: string;
  /** The files that are open for `append`. */
  private readonly handles = new Map<number, FileHandle>();

  constructor(folder: string) {
    this.folder = folder;
  }

  pathOf(file: number): string {
    return join(this.folder, `${String(file).padStart(6, '0')}.bodies`);
  }

  /** Returns the size of each file, in the order of their numbers. */
  async sizes(): Promise<Map<number, number>> {
    const names = (await readdir(this.folder)).filter((name) => NAME.test(name));
    const files = names.map((name) => Number.parseInt(name, 10)).sort((a, b) => a - b);
    return new Map(await Promise.all(files.map(async (file) => [file, (await stat(this.pathOf(file))).size] as const)));
  }

  /** Resolves when the entries and the name of the file are on disk. @throws the error of the system */
  async append(file: number, at: number, entries: readonly NewEntry[]): Promise<void> {
    const handle = this.handles.get(file) ?? (await open(this.pathOf(file), APPEND_FLAGS, 0o600));
    this.handles.set(file, handle);
    try {
      await writeAll(handle, entries.flatMap(buffersOf), at);
      if (at === 0) await syncFolder(this.folder);
    } catch (error) {
      await handle.truncate(at); // a fault. A full disk needs the space
      throw error;
    }
  }

  /** Returns the stored bytes of each reference, or null if they are missing or the disk cannot read them. */
  async read(references: readonly FileReference[]): Promise<(Buffer | null)[]> {
    const handles = new Map<number, Promise<FileHandle>>();
    const readOne = async ({ file, offset, storedBytes }: FileReference): Promise<Buffer | null> => {
      if (!handles.has(file)) handles.set(file, open(this.pathOf(file), 'r'));
      const handle = await handles.get(file)!;
      const { buffer, bytesRead } = await handle.read(Buffer.allocUnsafeSlow(storedBytes), 0, storedBytes, offset);
      return bytesRead === storedBytes ? buffer : null;
    };
    try {
      return await Promise.all(references.map((reference) => readOne(reference).catch(nullIfLost)));
    } finally {
      await Promise.allSettled([...handles.values()].map(async (handle) => (await handle).close()));
    }
  }

  /** Returns the entries of a file, or none if it is lost. */
  async entriesOf(file: number): Promise<Entry[]> {
    const bytes = await readFile(this.pathOf(file)).catch(nullIfLost);
    return bytes === null ? [] : entriesIn(bytes);
  }

  /** Closes a file that gets no more entries. */
  async finish(file: number): Promise<void> {
    const handle = this.handles.get(file);
    this.handles.delete(file);
    await handle?.close();
  }

  async remove(file: number): Promise<void> {
    await this.finish(file);
    await rm(this.pathOf(file), { force: true });
  }

  async close(): Promise<void> {
    for (const file of [...this.handles.keys()]) await this.finish(file);
  }
}

/** After a damaged length, the remaining entries are missing or have wrong keys. */
export function entriesIn(bytes: Buffer): Entry[] {
  const entries: Entry[] = [];
  for (let at = 0; at + ENTRY_HEAD_BYTES <= bytes.length;) {
    const offset = at + ENTRY_HEAD_BYTES + bytes.readUInt16BE(at);
    const end = offset + bytes.readUInt32BE(at + 2);
    if (end === offset || end > bytes.length) break;
    entries.push({ key: bytes.subarray(at + ENTRY_HEAD_BYTES, offset), value: bytes.subarray(offset, end), offset });
    at = end;
  }
  return entries;
}

function buffersOf({ key, value, piece }: NewEntry): Buffer[] {
  const head = Buffer.allocUnsafe(ENTRY_HEAD_BYTES + key.length);
  head.set(key, head.writeUInt32BE(value.length, head.writeUInt16BE(key.length)));
  return piece === undefined ? [head, value] : [head, value.subarray(0, -piece.length), piece];
}

/** A write that fills the disk ends early without an error. The next one reports it. */
async function writeAll(handle: FileHandle, pieces: Buffer[], at: number): Promise<void> {
  while (pieces.length > 0) {
    let { bytesWritten } = await handle.writev(pieces, at);
    at += bytesWritten;
    while (pieces.length > 0 && bytesWritten >= pieces[0]!.length) bytesWritten -= pieces.shift()!.length;
    if (bytesWritten > 0) pieces[0] = pieces[0]!.subarray(bytesWritten);
  }
}

function nullIfLost(error: unknown): null {
  if (error instanceof Error && 'code' in error && (error.code === 'ENOENT' || error.code === 'EIO')) return null;
  throw error; // a fault that says nothing about the file, such as a lack of descriptors
}
