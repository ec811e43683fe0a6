/**
 * The file `last-commits` has the number of the latest synced commit of each database. A database that has lost its end
 * is consistent in itself, so only a record outside of it reveals the loss.
 *
 *   file   two slots of 4 KiB, each `crc32 JSON` and spaces. They are overwritten in place, which needs no free space
 *
 * The first slot follows the commits, without a sync. So it may be behind them, or torn by a power failure, but it is
 * never ahead. The second slot replaces a torn one. A start replaces the file. A stop syncs one slot after the other.
 */
import { write } from 'node:fs';
import { type FileHandle, open } from 'node:fs/promises';
import { join } from 'node:path';
import { crc32 } from 'node:zlib';
import type { CommitWitness } from '../database/commit-history.ts';
import { readOrNull, writeFileSynced } from '../database/synced-file.ts';
import { TIME_FILE } from './time-notes.ts';

export const LAST_COMMITS_FILE = 'last-commits';
const SLOT_BYTES = 4096;
const SUM_DIGITS = 10;
/** Delay between a synced commit and the write of its number. The commits of this time share one write. */
const WRITE_DELAY_MS = 1000;
/** Files that a node can start without. Their loss is worth a warning. */
const MINOR_FILES = ['node-name', TIME_FILE];

export interface CommitNote {
  readonly diskId: string;
  /** What the file `incarnation` may say. The two numbers differ while a start replaces that file. */
  readonly incarnationMin: number;
  readonly incarnationMax: number;
  readonly raft: number;
  readonly messages: number;
  /** The checksums of the minor files at a normal stop, by name. */
  readonly sums: Readonly<Record<string, number>>;
}

/** Returns null if the file is missing or damaged. */
export async function readCommitNote(dataDir: string): Promise<CommitNote | null> {
  const file = await readOrNull(join(dataDir, LAST_COMMITS_FILE));
  if (file?.length !== 2 * SLOT_BYTES) return null;
  return decode(file.subarray(0, SLOT_BYTES)) ?? decode(file.subarray(SLOT_BYTES));
}

/** Returns a sentence for each minor file that is not as the last stop has left it. */
export async function changedMinorFiles(dataDir: string, { sums }: CommitNote): Promise<string[]> {
  const found = await minorSums(dataDir);
  const changed = Object.keys(sums).filter((name) => found[name] !== sums[name]);
  return changed.map(
    (name) => `${join(dataDir, name)} was ${name in found ? 'changed' : 'deleted'} after the last stop`,
  );
}

export class LastCommits {
  private readonly dataDir: string;
  private readonly file: FileHandle;
  private readonly note: { -readonly [Field in keyof CommitNote]: CommitNote[Field] };
  private readonly slot = Buffer.alloc(SLOT_BYTES);
  /** Created once and restarted for each write. */
  private timer: NodeJS.Timeout | null = null;
  /** True from a commit until the write of its number begins. */
  private isBehind = false;
  private isWriting = false;
  private onIdle: (() => void) | null = null;
  private isClosed = false;

  private constructor(dataDir: string, file: FileHandle, note: CommitNote) {
    this.dataDir = dataDir;
    this.file = file;
    this.note = note;
  }

  /**
   * Writes and syncs `note`.
   * @param raise replaces the file `incarnation`
   * @throws the error of the system
   */
  static async begin(dataDir: string, note: CommitNote, raise: () => Promise<void>): Promise<LastCommits> {
    const path = join(dataDir, LAST_COMMITS_FILE);
    await writeFileSynced(path, Buffer.concat([encode(note), encode(note)]));
    await raise();
    return new LastCommits(dataDir, await open(path, 'r+'), { ...note, incarnationMin: note.incarnationMax });
  }

  /** @param lastSynced the number that the previous run has noted */
  witness(database: 'raft' | 'messages', lastSynced: number): CommitWitness {
    const files = database === 'raft' ? 'the newest .log file' : 'the journal or the newest .log file';
    return {
      lastSynced,
      cause: `${files} in ${join(this.dataDir, database)} is truncated or is an older copy`,
      onSynced: (number) => {
        this.note[database] = number;
        if (!this.isBehind && !this.isWriting) this.writeSoon();
        this.isBehind = true;
      },
    };
  }

  /** Writes the last numbers. Call it after both databases were closed. */
  async close(): Promise<void> {
    this.isClosed = true;
    if (this.timer !== null) clearTimeout(this.timer);
    if (this.isWriting) {
      await new Promise<void>((resolve) => {
        this.onIdle = resolve;
      });
    }
    try {
      const slot = encode({ ...this.note, sums: await minorSums(this.dataDir) });
      for (const at of [0, SLOT_BYTES]) {
        await this.file.write(slot, 0, SLOT_BYTES, at);
        await this.file.datasync();
      }
    } catch {
      // A fault, which must not prevent the stop: the earlier numbers stay valid.
    }
    await this.file.close();
  }

  private writeSoon(): void {
    if (this.isClosed) return;
    if (this.timer === null) this.timer = setTimeout(() => this.follow(), WRITE_DELAY_MS).unref();
    else this.timer.refresh();
  }

  private follow(): void {
    this.isBehind = false;
    this.isWriting = true;
    write(this.file.fd, encode(this.note, this.slot), 0, SLOT_BYTES, 0, this.onFollowed);
  }

  /** Ignores a fault of the write, after which the earlier numbers stay valid. */
  private readonly onFollowed = (): void => {
    this.isWriting = false;
    this.onIdle?.();
    if (this.isBehind) this.writeSoon();
  };
}

function encode(note: CommitNote, slot: Buffer = Buffer.alloc(SLOT_BYTES)): Buffer {
  const json = JSON.stringify(note);
  slot.fill(' ', slot.write(`${`${crc32(json)}`.padEnd(SUM_DIGITS)} ${json}`, 'latin1'));
  slot.write('\n', SLOT_BYTES - 1, 'latin1');
  return slot;
}

function decode(slot: Buffer): CommitNote | null {
  const json = slot.toString('latin1', SUM_DIGITS).trim();
  if (json === '' || Number(slot.toString('latin1', 0, SUM_DIGITS)) !== crc32(json)) return null;
  return JSON.parse(json) as CommitNote; // the checksum shows that `encode` wrote it
}

async function minorSums(dataDir: string): Promise<Record<string, number>> {
  const sums: Record<string, number> = {};
  for (const name of MINOR_FILES) {
    const file = await readOrNull(join(dataDir, name));
    if (file !== null) sums[name] = crc32(file);
  }
  return sums;
}
