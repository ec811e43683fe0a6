/**
 * Finds table files that were truncated while their database is open. LevelDB maps its tables into memory, so a read
 * beyond the end of a file ends the process with SIGBUS, without a message (decision 0039).
 *
 * The check runs before reads and writes, so an idle database costs nothing. It is synchronous, which keeps the order
 * of these calls.
 */
import { statSync } from 'node:fs';
import { join } from 'node:path';
import { DamageError } from './key-value.ts';

/** A table that belongs to an open database. */
export interface LiveTable {
  readonly path: string;
  /** The size with which it was written. */
  readonly bytes: number;
}

/** Maximum number of files in one check. A larger database is checked in rounds. */
const TABLES_PER_CHECK = 128;
/** Pause after a check: this time, and a millisecond for each file. */
const PAUSE_MS = 20;
/**
 * Additional pause before a write checks the sizes. Listing the tables waits for a lock that busy writes often hold, and a
 * write reaches tables only through a compaction.
 */
const WRITE_PAUSE_MS = 1000;

/** @param listing LevelDB's property `leveldb.sstables`, which has a line ` number:bytes[keys]` for each table */
export function tablesOf(databasePath: string, listing: string): LiveTable[] {
  return [...listing.matchAll(/^ (\d+):(\d+)\[/gm)].map(([, number, bytes]) => ({
    path: join(databasePath, `${number!.padStart(6, '0')}.ldb`),
    bytes: Number(bytes),
  }));
}

export class TableSizes {
  private readonly list: () => LiveTable[];
  /** The tables that the current round has not checked yet. */
  private unchecked: LiveTable[] = [];
  private dueAtMs = Number.NEGATIVE_INFINITY;
  private damage: DamageError | null = null;

  constructor(list: () => LiveTable[]) {
    this.list = list;
  }

  /** @throws DamageError that names the file, in this call and all later ones */
  check(nowMs: number, isWrite = false): void {
    if (this.damage === null && nowMs >= this.dueAtMs + (isWrite ? WRITE_PAUSE_MS : 0)) {
      if (this.unchecked.length === 0) this.unchecked = this.list();
      const tables = this.unchecked.splice(-TABLES_PER_CHECK);
      this.dueAtMs = nowMs + PAUSE_MS + tables.length;
      for (const table of tables) this.damage ??= truncationOf(table);
    }
    if (this.damage !== null) throw this.damage;
  }
}

function truncationOf({ path, bytes }: LiveTable): DamageError | null {
  let size: number;
  try {
    size = statSync(path).size;
  } catch {
    return null; // expected: a compaction has deleted it. LevelDB reports other errors when it opens the file
  }
  return size < bytes ? new DamageError(`table ${path} has ${size} bytes, ${bytes} were written`) : null;
}
