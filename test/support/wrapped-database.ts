/**
 * A database that passes all calls on to another one. Tests override single methods.
 */
import type {
  KeyRange,
  KeyValueDatabase,
  MeasureDone,
  ReadDone,
  WriteBatch,
  WriteDone,
} from '../../storage/database/key-value.ts';

export class WrappedDatabase implements KeyValueDatabase {
  private readonly database: KeyValueDatabase;

  constructor(database: KeyValueDatabase) {
    this.database = database;
  }

  get sharedSpace(): KeyValueDatabase['sharedSpace'] {
    return this.database.sharedSpace;
  }

  write(batch: WriteBatch, isSync: boolean, done: WriteDone): void {
    this.database.write(batch, isSync, done);
  }

  read(range: KeyRange, done: ReadDone): void {
    this.database.read(range, done);
  }

  measure(first: Buffer, last: Buffer, done: MeasureDone): void {
    this.database.measure(first, last, done);
  }

  compact(first: Buffer, last: Buffer, done: WriteDone): void {
    this.database.compact(first, last, done);
  }

  reopen(done: WriteDone): void {
    this.database.reopen(done);
  }

  close(done: WriteDone): void {
    this.database.close(done);
  }
}
