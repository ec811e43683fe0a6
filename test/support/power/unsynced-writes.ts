/**
 * Makes a broker that only pretends to sync. It is loaded before the broker's code (`node --import`). Writes
 * of the database that WARREN_UNSYNCED names (`messages`, its `journal`, or `raft`) are reported as synced, but are not.
 * Tests of power failures use it to prove that they would notice this.
 */
import { basename } from 'node:path';
import { Journal } from '../../../storage/database/journal.ts';
import { LevelDatabase } from '../../../storage/database/level-database.ts';

const unsynced = process.env['WARREN_UNSYNCED'];
const write = LevelDatabase.prototype.write;

LevelDatabase.prototype.write = function (this: LevelDatabase, batch, isSync, done): void {
  write.call(this, batch, isSync && basename(this.path) !== unsynced, done);
};

const append = Journal.prototype.append;

Journal.prototype.append = function (this: Journal, stamp, batch, isSync, done): void {
  append.call(this, stamp, batch, isSync && unsynced === 'raft', done);
};
