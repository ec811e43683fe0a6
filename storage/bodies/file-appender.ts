/**
 * Appends values to one body file after the other, and returns their references. Each run of a node begins a new file.
 */
import { type BodyFiles, entryBytes, type NewEntry } from './body-files.ts';
import type { FileSpace } from './file-space.ts';
import type { FileReference } from './references.ts';

/** A file of this size gets no further commit. A rewrite reads a whole file, and copies its live values in one commit. */
const FILE_BYTES = 8 * 1024 * 1024;
/** A commit that makes its file larger than this continues in another one. */
const FILE_BYTES_MAX = 2 * FILE_BYTES;

/** `value` has the bytes to store. */
export type NewValue = NewEntry & Pick<FileReference, 'originalBytes' | 'checksum'>;

export class FileAppender {
  /** The file that is growing. */
  file: number | null = null;
  private bytes = 0;
  private readonly files: BodyFiles;
  private readonly space: FileSpace;

  constructor(files: BodyFiles, space: FileSpace) {
    this.files = files;
    this.space = space;
  }

  /** The values count as dead until the caller adds their references. @throws the error of the system */
  async append(values: readonly NewValue[]): Promise<FileReference[]> {
    const begun: number[] = [];
    try {
      return await this.appendAll(values, begun);
    } catch (error) {
      // A fault. On a full disk, each attempt of a large commit would otherwise leave more files.
      if (this.file !== null && begun.includes(this.file)) await this.finish();
      for (const file of begun) await this.files.remove(file);
      throw error;
    }
  }

  /** @param begun receives the new files */
  private async appendAll(values: readonly NewValue[], begun: number[]): Promise<FileReference[]> {
    const references: FileReference[] = [];
    while (references.length < values.length) {
      if (this.bytes >= FILE_BYTES) await this.finish();
      const file = (this.file ??= this.space.nextFile++);
      if (this.bytes === 0) begun.push(file);
      const first = references.length;
      let end = this.bytes;
      while (references.length < values.length && end < FILE_BYTES_MAX) {
        const { key, value, originalBytes, checksum } = values[references.length]!;
        const storedBytes = value.length;
        end += entryBytes(key, storedBytes);
        references.push({ file, offset: end - storedBytes, storedBytes, originalBytes, checksum });
      }
      const use = this.space.change(file);
      await this.files.append(file, this.bytes, values.slice(first, references.length));
      use.bytes = this.bytes = end;
    }
    return references;
  }

  /** Ends the growing file, so that it is deleted with its last value. */
  async finish(): Promise<void> {
    const { file } = this;
    if (file === null) return;
    this.file = null;
    this.bytes = 0;
    this.space.change(file);
    await this.files.finish(file);
  }
}
