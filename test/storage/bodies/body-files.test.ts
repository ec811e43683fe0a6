/** Large values in body files: when they go there, how their space returns, and what a crash or a full disk leaves. */
import assert from 'node:assert/strict';
import { readFileSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, test } from 'node:test';
import { SeededRandom } from '../../../proto/base/random/seeded-random.ts';
import { BodyFiles } from '../../../storage/bodies/body-files.ts';
import type { WriteBatch, WriteDone } from '../../../storage/database/key-value.ts';
import { KeySpace, Prefix } from '../../../storage/database/message-keys.ts';
import { readAll, readRange } from '../../../storage/database/read-all.ts';
import { called } from '../../../storage/database/steps.ts';
import { writeNow } from '../../../storage/database/write-now.ts';
import { waitFor } from '../../support/wait-for.ts';
import { batchOf, type Change, KIB, MESSAGES, MIB, noise, ON_LINUX, part, record, World } from './world.ts';

const NO_SPACE = new Error('No space left on device');

const records = (first: number, count: number, bytes?: number): Change[] =>
  Array.from({ length: count }, (_, i) => [record(first + i), noise(bytes)]);
const deletions = (changes: readonly Change[]): Change[] => changes.map(([key]) => [key, null]);
const bytesOf = ({ files }: World): number =>
  files.reduce((sum, file) => sum + (statSync(file, { throwIfNoEntry: false })?.size ?? 0), 0);

describe('body files', ON_LINUX, () => {
  for (const [name, count, options] of [
    ['a record of 8 KiB in a backlog', 1, {}],
    ['a body part', 1, { key: part(0) }],
    ['a smaller record', 0, { bytes: 8 * KIB - 1 }],
    ['a transient record', 0, { key: KeySpace.transient(Prefix.transientRecords, 1, 1, 0, 0).key(0) }],
    ['a record of a queue with 8 MiB', 0, { backlogBytes: 8 * MIB }],
    ['a part that fills an eighth of the journal', 1, { key: part(0), bytes: MIB, backlogBytes: 0 }],
    ['a record that fills an eighth of the journal', 0, { bytes: MIB, backlogBytes: 0 }],
    ['a record that fills half of the journal', 1, { bytes: 4 * MIB, backlogBytes: 0 }],
    ['a record without a sync', 0, { isSync: false }],
  ] as const) {
    test(`${name} goes to ${count === 0 ? 'no' : 'a'} file`, async (t) => {
      const usual = { key: record(0), bytes: 8 * KIB, backlogBytes: 8 * MIB + 1, isSync: true };
      const { key, bytes, backlogBytes, isSync } = { ...usual, ...options };
      const world = await World.open(t);
      const changes: Change[] = [[key, noise(bytes)]];
      await world.write(changes, isSync, batchOf(changes, backlogBytes));
      assert.deepEqual([world.files.length, await world.rowCount(Prefix.bodyFiles)], [count, 2 * count]);
    });
  }

  test('a part avoids the last quarter of a journal that has grown, but a record does not', async (t) => {
    const world = await World.open(t, { writeBufferBytes: MIB });
    const write = (...changes: Change[]) => world.write(changes, true, batchOf(changes, 0));
    await write([part(0), noise(80 * KIB)]); // so much live data lets the journal grow
    for (let i = 0; i < 155; i++) await write([record(0), noise(20 * KIB)]);
    assert.equal(await world.rowCount(), 0);
    await write([part(2), noise(10 * KIB)]);
    assert.equal(await world.rowCount(), 1);
    await world.assertIntact();
  });

  for (const seed of [1, 2, 3]) {
    test(`reads see what was written, within their limits, across rewrites and crashes (seed ${seed})`, async (t) => {
      const world = await World.open(t, { writeBufferBytes: 256 * KIB });
      const random = new SeededRandom(seed);
      const oneIn = (count: number): boolean => random.below(count) === 0;
      const anyKey = (): Buffer => (oneIn(4) ? part : record)(random.below(12), 1 + random.below(2));
      const anyChange = (): Change => [anyKey(), oneIn(3) ? null : noise(10 + random.below(30 * KIB))];
      for (let step = 0; step < 200; step++) {
        if (oneIn(8)) await world.kv.sharedSpace!.filesWith(0)[0]?.prepareRewrite();
        await world.write(Array.from({ length: 1 + random.below(6) }, anyChange), !oneIn(6));
        if (oneIn(40)) await world.restart(oneIn(3));
        const limits = { countMax: 1 + random.below(20), bytesMax: 1 + random.below(100 * KIB) };
        const range = { ...MESSAGES, ...limits, from: anyKey(), isReverse: oneIn(3), isKeysOnly: false };
        const { pairs, isEnd } = await readRange(world.kv, range);
        const keys = [...world.model.keys()].filter((key) => key >= range.from.toString('hex')).sort();
        const expected = (range.isReverse ? keys.reverse() : keys).slice(0, isEnd ? Infinity : pairs.length || 1);
        assert.deepEqual(
          pairs,
          expected.map((key) => ({ key: Buffer.from(key, 'hex'), value: world.model.get(key) })),
        );
        const bytes = pairs.slice(0, -1).reduce((sum, { value }) => sum + value.length, 0);
        assert.ok(pairs.length <= range.countMax && bytes <= range.bytesMax);
      }
      assert.ok((await world.rowCount()) > 5);
      await world.assertIntact();
    });
  }

  test('a large commit is split over files, and a file is deleted with its last value', async (t) => {
    const world = await World.open(t);
    const changes = records(0, 20, MIB);
    await world.write(changes);
    const [first, second] = world.files;
    await world.write(deletions(changes.slice(0, 15)));
    await world.restart();
    assert.deepEqual(world.files, [first, second]);
    await world.write(deletions(changes.slice(15, 16)));
    await waitFor(() => world.files.length === 1);
    await world.assertIntact();
  });

  test('values are compressed when more than 64 MiB are live', async (t) => {
    const world = await World.open(t);
    const text = (position: number): Change => [record(position), Buffer.alloc(MIB, noise(99))];
    for (let position = 0; position < 70; position++) await world.write([text(position)]);
    assert.equal(Math.floor(bytesOf(world) / MIB), 64);
    await world.assertIntact();
  });

  test('a commit that deletes a value is synced, so no power failure restores a reference to a deleted file', async (t) => {
    const world = await World.open(t);
    await world.write(records(0, 1));
    const write = t.mock.method(world.kv.journaled, 'write');
    await world.write([[record(0), null]], false);
    await world.write([[record(1), null]], false);
    assert.deepEqual(
      write.mock.calls.map(({ arguments: [, isSync] }) => isSync),
      [true, false],
    );
  });

  test('the commits of other queues look nothing up', async (t) => {
    const world = await World.open(t);
    await world.write(records(5, 1));
    const get = t.mock.method(world.kv.level, 'get');
    await world.write([
      [record(0, 2), null],
      [record(1, 2), noise(100)],
    ]);
    assert.equal(get.mock.callCount(), 0);
  });

  for (const step of ['file', 'journal'] as const) {
    for (const next of ['a crash', 'a checkpoint and a crash', 'a second attempt'] as const) {
      test(`a commit that fails at the ${step} is invisible, and complete or absent after ${next}`, async (t) => {
        const world = await World.open(t);
        await world.write(records(0, 1));
        await world.restart();
        const fail = (_batch: WriteBatch, _isSync: boolean, done: WriteDone) => void setImmediate(done, NO_SPACE);
        if (step === 'journal') t.mock.method(world.kv.journaled, 'write', fail, { times: 1 });
        else t.mock.method(BodyFiles.prototype, 'append', () => Promise.reject(NO_SPACE), { times: 1 });
        const changes: Change[] = [[record(0), null], ...records(1, 1)];
        const batch = batchOf(changes);
        await assert.rejects(world.write(changes, true, batch), NO_SPACE);
        const pairs = await readAll(world.kv, MESSAGES.from, MESSAGES.until);
        assert.deepEqual(pairs, [{ key: record(0), value: world.model.get(record(0).toString('hex')) }]);
        if (next === 'a checkpoint and a crash') await world.checkpoint();
        if (next === 'a second attempt') {
          await called((done) => world.kv.reopen(done));
          await world.write(changes, true, batch);
        }
        await world.restart();
        await world.write(records(2, 2));
        await world.restart();
        await world.assertIntact();
      });
    }
  }

  test('a commit that fills the disk with its second file gives back the space of the first', async (t) => {
    const world = await World.open(t);
    const { mock } = t.mock.method(BodyFiles.prototype, 'append');
    mock.mockImplementationOnce(() => Promise.reject(NO_SPACE), 1);
    const changes = records(0, 20, MIB);
    await assert.rejects(world.write(changes), NO_SPACE);
    assert.equal(bytesOf(world), 0);
    await world.write(changes);
    await world.restart();
    await world.assertIntact();
  });

  test('a rewrite that finds the disk full does not delay its commit', async (t) => {
    const world = await World.open(t);
    await world.write(records(0, 3));
    await world.write([[record(0), null]]);
    await world.kv.sharedSpace!.filesWith(0)[0]!.prepareRewrite();
    const { mock } = t.mock.method(BodyFiles.prototype, 'append', () => Promise.reject(NO_SPACE), { times: 1 });
    await world.write([[record(1), null]]);
    assert.equal(mock.callCount(), 1);
    await world.rewrite();
    await world.restart();
    assert.ok(bytesOf(world) < 11 * KIB);
    await world.assertIntact();
  });

  test('the values of a commit that did not reach the journal stay invisible, even to a later repair', async (t) => {
    const world = await World.open(t);
    await world.write(records(0, 1));
    const file = join(world.kv.path, 'journal');
    const before = readFileSync(file);
    await writeNow(world.kv, batchOf(records(1, 2)));
    await world.crash();
    writeFileSync(file, before);
    await world.restart();
    await world.write([]);
    await world.restart(true);
    await world.assertIntact();
  });

  for (const acceptsDamage of [false, true]) {
    test(`a deleted file that a power failure brings back is deleted again${acceptsDamage ? ' by a repair' : ''}`, async (t) => {
      const world = await World.open(t);
      await world.write(records(0, 1));
      await world.restart();
      const [file, bytes] = [world.files[0]!, readFileSync(world.files[0]!)];
      await world.write([[record(0), null]]);
      await world.crash();
      writeFileSync(file, bytes, { flag: 'wx' });
      await world.restart(acceptsDamage);
      await world.assertIntact();
    });
  }

  for (const change of ['deleted', 'moved'] as const) {
    test(`a value that is ${change} between the two steps of a read is not taken for damage`, async (t) => {
      const world = await World.open(t);
      await world.write(records(0, 2));
      await world.restart();
      const [file] = world.files;
      const { mock } = t.mock.method(BodyFiles.prototype, 'read', async function (this: BodyFiles, references: never) {
        mock.restore();
        await world.write(deletions(records(0, change === 'moved' ? 1 : 2)));
        await world.rewrite();
        await waitFor(() => !world.files.includes(file!));
        return this.read(references);
      });
      await world.assertIntact();
    });
  }

  test('a read that has begun before a full disk ends without an error', async (t) => {
    const world = await World.open(t);
    await world.write(records(0, 1));
    const reading = readAll(world.kv, MESSAGES.from, MESSAGES.until);
    await called((done) => world.kv.reopen(done));
    assert.deepEqual(
      (await reading).map(({ value }) => value),
      [...world.model.values()],
    );
  });
});
