/**
 * Records synced writes from inside a broker. It is loaded before the broker's code (`node --import`). After
 * each synced write of LevelDB, it appends the synced size of the write-ahead log to the journal that
 * WARREN_SYNC_JOURNAL names, in the format of sync-journal.c.
 *
 * The size is exact because a database has only one write in progress: when that write ends, its sync has covered the
 * whole newest log.
 */
import { closeSync, fstatSync, openSync, readdirSync, writeSync } from 'node:fs';
import { join } from 'node:path';
import { LevelDatabase } from '../../../storage/database/level-database.ts';

const journal = openSync(process.env['WARREN_SYNC_JOURNAL'] ?? '', 'a');
const write = LevelDatabase.prototype.write;

LevelDatabase.prototype.write = function (this: LevelDatabase, batch, isSync, done): void {
  write.call(this, batch, isSync, (error) => {
    if (isSync && error === null) note(this.path);
    done(error);
  });
};

function note(database: string): void {
  const logs = readdirSync(database).filter((name) => name.endsWith('.log'));
  const newest = logs.sort((a, b) => Number.parseInt(a, 10) - Number.parseInt(b, 10)).at(-1);
  if (newest === undefined) throw new Error(`${database} has no write-ahead log after a synced write`);
  const file = openSync(join(database, newest), 'r');
  const { ino, size } = fstatSync(file);
  closeSync(file);
  writeSync(journal, `S\t${ino}\t${size}\n`);
}
