/**
 * Goal: a power failure while LevelDB writes its MANIFEST does not prevent a start, whichever part of the
 * write is on disk. A synced edit is never mistaken for such an incomplete write.
 *
 * Method: the last edit of a MANIFEST is appended again in every incomplete form, and the directory is opened
 * as the node does it.
 */
import assert from 'node:assert/strict';
import { cp, readFile, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { before, test } from 'node:test';
import { DamageError, WriteBatch } from '../../../storage/database/key-value.ts';
import { readAll } from '../../../storage/database/read-all.ts';
import { writeNow } from '../../../storage/database/write-now.ts';
import { DATA_DIR_DEFAULTS, type DataDir, openDataDir } from '../../../storage/directory/data-dir.ts';
import { scanLog } from '../../../storage/level-files/log-scan.ts';
import { temporaryFolder } from '../../support/temporary-folder.ts';

const OPTIONS = DATA_DIR_DEFAULTS;
const KEY = Buffer.from('kept');
const VALUE = Buffer.from('value');
/** Offsets in a record at which a page of the file may end: in its header, after it, and in its data. */
const CUTS = [1, 4, 6, 7, 8, 20, -1];
const BLOCK_BYTES = 32 * 1024;

const base = temporaryFolder('manifest');
const original = join(base, 'original');

before(async () => {
  const directory = await openDataDir(original, OPTIONS);
  const batch = new WriteBatch();
  batch.put(KEY, VALUE);
  await writeNow(directory.messages, batch);
  await close(directory);
  // After reopening, the log has become a table, and the old log is deleted.
  await close(await openDataDir(original, OPTIONS));
});

async function close(directory: DataDir): Promise<void> {
  for (const database of [directory.messages, directory.raft]) {
    await new Promise<void>((resolve) => database.close(() => resolve()));
  }
  await directory.unlock();
}

/** Opens a copy of the directory in which `change` was applied to the MANIFEST of the messages. */
async function openChanged(change: (manifest: Buffer) => Buffer): Promise<Buffer | null> {
  const path = join(base, 'changed');
  await cp(original, path, { recursive: true });
  try {
    const manifest = join(path, 'messages', (await readFile(join(path, 'messages/CURRENT'), 'utf8')).trim());
    await writeFile(manifest, change(await readFile(manifest)));
    const directory = await openDataDir(path, OPTIONS);
    const pairs = await readAll(directory.messages, KEY, Buffer.from([0xff]));
    await close(directory);
    return pairs[0]?.value ?? null;
  } finally {
    await rm(path, { recursive: true });
  }
}

function lastEdit(manifest: Buffer): Buffer {
  const { records } = scanLog(manifest, Infinity);
  const { at, end } = records.at(-1)!;
  return manifest.subarray(at, end);
}

const TORN: readonly (readonly [name: string, tail: (edit: Buffer) => Buffer])[] = [
  ...CUTS.flatMap((cut) => [
    [`nothing after ${cut} bytes`, (edit: Buffer) => edit.subarray(0, cut)] as const,
    [`zeros after ${cut} bytes`, (edit: Buffer) => filledFrom(edit, cut, 0)] as const,
    [`garbage after ${cut} bytes`, (edit: Buffer) => filledFrom(edit, cut, 0xa5)] as const,
  ]),
  ['nothing but zeros, over the edge of a block', () => Buffer.alloc(BLOCK_BYTES)],
  ['nothing but garbage, over the edge of a block', () => Buffer.alloc(BLOCK_BYTES + 100, 0xa5)],
];

function filledFrom(edit: Buffer, start: number, byte: number): Buffer {
  return Buffer.from(edit).fill(byte, start < 0 ? edit.length + start : start);
}

for (const [name, tail] of TORN) {
  test(`a MANIFEST with an incomplete last write is not damaged: ${name}`, async () => {
    const value = await openChanged((manifest) => Buffer.concat([manifest, tail(lastEdit(manifest))]));
    assert.deepEqual(value, VALUE);
  });
}

test('a damaged last edit of a MANIFEST is reported if the files that it replaced are already deleted', async () => {
  const isDamage = (error: unknown): boolean => error instanceof DamageError && /MANIFEST|table/.test(error.message);
  for (const byte of [0, 0xa5]) {
    const damaged = openChanged((manifest) => {
      const edit = lastEdit(manifest);
      return Buffer.concat([manifest.subarray(0, -edit.length), filledFrom(edit, 7, byte)]);
    });
    await assert.rejects(damaged, isDamage);
  }
});

test('damage in a MANIFEST is reported if intact data follows it', async () => {
  const damaged = openChanged((manifest) => Buffer.concat([manifest, Buffer.alloc(50, 0xa5), lastEdit(manifest)]));
  await assert.rejects(damaged, (error) => error instanceof DamageError && /damaged at byte/.test(error.message));
});
