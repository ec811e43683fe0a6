/** Prepares and damages the table files of a real LevelDB. */
import assert from 'node:assert/strict';
import { closeSync, openSync, readdirSync, readFileSync, writeSync } from 'node:fs';
import { join } from 'node:path';
import { JournaledDatabase } from '../../../storage/database/journaled-database.ts';
import { LevelDatabase } from '../../../storage/database/level-database.ts';

const FLIPPED_BIT = 0x10;

/** Moves all data of a closed database from the write-ahead log into tables, as further writes would. */
export async function intoTables(path: string): Promise<void> {
  const level = await LevelDatabase.open(path, { writeBufferBytes: 4 * 1024 * 1024, createIfMissing: false });
  const database = await JournaledDatabase.open(level, path, Infinity, { acceptDamage: false, onLoss() {} });
  await new Promise<void>((resolve) => database.compact(Buffer.from([0]), Buffer.from([255]), () => resolve()));
  await new Promise<void>((resolve) => database.close(() => resolve()));
}

function findTable(path: string, text: string): string | undefined {
  const tables = readdirSync(path).filter((name) => name.endsWith('.ldb'));
  return tables.find((name) => readFileSync(join(path, name)).includes(text));
}

/** Returns the path of the table that contains `text`. */
export function tableWith(path: string, text: string): string {
  const found = findTable(path, text);
  assert.ok(found !== undefined, `no table of ${path} contains '${text}'`);
  return join(path, found);
}

/** Changes one bit of `text` in its table, which may be in use. @returns the path of the table */
export function flipText(path: string, text: string): string {
  const table = tableWith(path, text);
  const bytes = readFileSync(table);
  const at = bytes.indexOf(text);
  const file = openSync(table, 'r+');
  writeSync(file, Buffer.of(bytes[at]! ^ FLIPPED_BIT), 0, 1, at);
  closeSync(file);
  return table;
}

/** Returns whether a table still contains the damage that `flipText` has done to `text`. */
export function hasFlippedText(path: string, text: string): boolean {
  return findTable(path, String.fromCharCode(text.charCodeAt(0) ^ FLIPPED_BIT) + text.slice(1)) !== undefined;
}
