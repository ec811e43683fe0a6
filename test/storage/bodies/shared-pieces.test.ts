/** Pieces that several queues hold: when they are stored once, when they are freed, and what damage to them costs. */
import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, type TestContext, test } from 'node:test';
import { crc32 } from 'node:zlib';
import { SeededRandom } from '../../../proto/base/random/seeded-random.ts';
import { PART_LANE } from '../../../proto/entry/part-entry.ts';
import { BodyFiles } from '../../../storage/bodies/body-files.ts';
import { FanoutGuess } from '../../../storage/bodies/fanout-guess.ts';
import { fileKey } from '../../../storage/bodies/file-space.ts';
import { countKey, idOf, shareCopyKey } from '../../../storage/bodies/piece-rows.ts';
import type { WriteBatch, WriteDone } from '../../../storage/database/key-value.ts';
import { KeySpace, Prefix, queueIdOf } from '../../../storage/database/message-keys.ts';
import { readAll } from '../../../storage/database/read-all.ts';
import { called } from '../../../storage/database/steps.ts';
import { DATA_VERSION } from '../../../storage/directory/data-dir.ts';
import {
  batchOf,
  type Change,
  interruptRepairs,
  KIB,
  MESSAGES,
  noise,
  ON_LINUX,
  PIECE_AT,
  part,
  World,
} from './world.ts';

const NO_SPACE = new Error('No space left on device');
const PIECE_BYTES = 20 * KIB;

/** Even queues are replicas, whose parts are entries with a head of their own. */
const keyOf = (position: number, queueId: number): Buffer =>
  queueId % 2 === 0 ? KeySpace.persistent(Prefix.records, queueId, PART_LANE).key(position) : part(position, queueId);
const fanout = (position: number, queueIds: readonly number[], piece: Buffer): Change[] =>
  queueIds.map((id) => [keyOf(position, id), Buffer.concat([noise(id % 2 === 0 ? PIECE_AT : 5), piece])]);
const deletions = (position: number, queueIds: readonly number[]): Change[] =>
  queueIds.map((id) => [keyOf(position, id), null]);
const copyCount = ({ files }: World): number =>
  Math.floor(files.reduce((sum, file) => sum + statSync(file).size, 0) / PIECE_BYTES);
const damagedQueues = async (world: World) => (await world.findings()).flatMap(({ queueId }) => queueId ?? []).sort();

async function open(t: TestContext, options = {}): Promise<World> {
  const world = await World.open(t, options);
  await world.dataDir!.raiseVersion(DATA_VERSION);
  return world;
}

/** The queues 1 to 3 hold one piece. */
async function threeQueues(t: TestContext, piece: Buffer = randomBytes(PIECE_BYTES)): Promise<World> {
  const world = await open(t);
  await world.write(fanout(0, [1, 2, 3], piece));
  return world;
}

function flip(file: string): void {
  const bytes = readFileSync(file);
  bytes[5 * KIB]! ^= 0x10;
  writeFileSync(file, bytes);
}

describe('shared pieces', ON_LINUX, () => {
  for (const [name, commits, count] of [
    ['in one commit', [[1, 2, 3, 4]], 1],
    ['queue after queue', [[1], [2], [3], [4]], 2],
    ['again after a restart', [[1, 2], 'restart', [3, 4]], 1],
  ] as const) {
    test(`a piece that arrives ${name} is stored ${count === 1 ? 'once' : 'twice'}`, async (t) => {
      const [world, piece] = [await open(t), randomBytes(PIECE_BYTES)];
      for (const ids of commits) await (ids === 'restart' ? world.restart() : world.write(fanout(0, ids, piece)));
      assert.equal(copyCount(world), count);
      await world.assertIntact();
    });
  }

  test('queues that have shared a piece store the next one once, although it arrives queue after queue', async (t) => {
    const [world, piece] = [await threeQueues(t), randomBytes(PIECE_BYTES)];
    for (const id of [1, 2, 3]) await world.write(fanout(1, [id], piece));
    assert.equal(copyCount(world), 2);
    await world.assertIntact();
  });

  test('a directory that the previous release may open gets no shares', async (t) => {
    const world = await World.open(t);
    await world.write(fanout(0, [1, 2, 3], randomBytes(PIECE_BYTES)));
    assert.deepEqual([copyCount(world), await world.rowCount(Prefix.shareCopies)], [3, 0]);
  });

  test('a queue with bodies of its own needs no lookup of shares, even if it repeats them', async (t) => {
    const [world, piece] = [await threeQueues(t), randomBytes(PIECE_BYTES)];
    const share = t.mock.method(world.kv.pieces, 'share');
    for (const changes of [fanout(0, [4], piece), fanout(1, [4], piece), deletions(0, [4])]) await world.write(changes);
    assert.equal(share.mock.callCount(), 0);
  });

  test('a piece is freed with its last share, and stored again for a queue that comes later', async (t) => {
    const piece = randomBytes(PIECE_BYTES);
    const world = await threeQueues(t, piece);
    const pieceCounts: number[] = [];
    for (const changes of [deletions(0, [1, 2]), deletions(0, [1, 2]), deletions(0, [3]), fanout(0, [4], piece)]) {
      await world.write(changes);
      pieceCounts.push(await world.rowCount(Prefix.pieces));
    }
    assert.deepEqual(pieceCounts, [1, 1, 0, 1]);
    await world.assertIntact();
  });

  test('different pieces with the same id are not mixed up', async (t) => {
    // Bytes that end with their own CRC all have the same CRC.
    const start = randomBytes(PIECE_BYTES);
    const [one, other] = [1, 2].map((last) => {
      const piece = Buffer.concat([start, Buffer.of(last, 0, 0, 0, 0)]);
      piece.writeUInt32LE(crc32(piece.subarray(0, -4)), piece.length - 4);
      return piece;
    }) as [Buffer, Buffer];
    assert.equal(idOf(one, crc32(one)), idOf(other, crc32(other)));
    const world = await open(t);
    await world.write([...fanout(0, [1, 2], one), ...fanout(0, [3], other)]);
    await world.write(fanout(0, [4], other));
    assert.equal(await world.rowCount(Prefix.shareCopies), 2);
    // The id passes to the other piece, so the earlier comparison of the first one is void.
    for (const changes of [deletions(0, [1, 2]), fanout(1, [1, 3], other), fanout(2, [2], one)])
      await world.write(changes);
    await world.assertIntact();
  });

  test('further queues share a piece that the links know without reading it again', async (t) => {
    const [world, piece] = [await open(t), randomBytes(PIECE_BYTES)];
    await world.write(fanout(0, [2, 4], piece));
    const read = t.mock.method(BodyFiles.prototype, 'read');
    for (const id of [6, 8]) await world.write(fanout(0, [id], piece));
    assert.deepEqual([copyCount(world), read.mock.calls.flatMap((call) => call.arguments[0])], [1, []]);
    await world.assertIntact();
  });

  for (const seed of [1, 2, 3]) {
    test(`queues that drain at different speeds keep their bodies, across rewrites and crashes (seed ${seed})`, async (t) => {
      const world = await open(t, { writeBufferBytes: 256 * KIB });
      const random = new SeededRandom(seed);
      const oneIn = (count: number): boolean => random.below(count) === 0;
      const pieces = Array.from({ length: 12 }, () =>
        randomBytes(8 * KIB - 50 + random.below(2) * PIECE_BYTES + random.below(60)),
      );
      const anyChanges = (): Change[] => {
        const [position, queueIds] = [random.below(5), [1, 2, 3, 4].filter(() => oneIn(2))];
        if (!oneIn(3)) return deletions(position, queueIds.filter(oneIn));
        return fanout(
          position,
          queueIds,
          oneIn(6) ? noise(random.below(PIECE_BYTES)) : pieces[random.below(pieces.length)]!,
        );
      };
      let shareCountMax = 0;
      for (let step = 0; step < 120; step++) {
        if (oneIn(8)) await world.kv.sharedSpace!.filesWith(0)[0]?.prepareRewrite();
        await world.write(Array.from({ length: 1 + random.below(4) }, anyChanges).flat(), !oneIn(6));
        if (oneIn(30)) await world.restart(oneIn(3));
        await world.assertValues();
        shareCountMax = Math.max(shareCountMax, await world.rowCount(Prefix.shareCopies));
      }
      assert.ok(shareCountMax > 8);
      await world.assertIntact();
    });
  }

  test('a read finds no damage if its piece is deleted or moved meanwhile', async (t) => {
    const world = await threeQueues(t);
    await world.write(fanout(1, [1, 2], randomBytes(PIECE_BYTES)));
    const { read } = BodyFiles.prototype;
    const late = async function (this: BodyFiles, ...args: Parameters<typeof read>) {
      await world.write(deletions(0, [1, 2, 3]));
      const [file] = world.files;
      await world.rewrite();
      rmSync(file!, { force: true });
      return read.apply(this, args);
    };
    t.mock.method(BodyFiles.prototype, 'read', late, { times: 1 });
    await world.assertValues();
  });

  for (const step of ['lookup', 'file', 'journal'] as const) {
    test(`a commit that fails at the ${step} counts its shares once in the second attempt`, async (t) => {
      const piece = randomBytes(PIECE_BYTES);
      const world = await threeQueues(t, piece);
      const fail = (_batch: WriteBatch, _isSync: boolean, done: WriteDone) => void setImmediate(done, NO_SPACE);
      if (step === 'journal') t.mock.method(world.kv.journaled, 'write', fail, { times: 1 });
      else
        t.mock.method(BodyFiles.prototype, step === 'file' ? 'append' : 'read', () => Promise.reject(NO_SPACE), {
          times: 1,
        });
      const changes = [...deletions(0, [1, 2]), ...fanout(0, [4], piece), ...fanout(1, [1, 2], noise(PIECE_BYTES))];
      const batch = batchOf(changes);
      await assert.rejects(world.write(changes, true, batch), NO_SPACE);
      await world.assertValues();
      await called((done) => world.kv.reopen(done));
      await world.write(changes, true, batch);
      await world.write(deletions(0, [3]));
      await world.assertIntact();
    });
  }

  for (const when of ['at once', 'after a restart']) {
    test(`the scrub names each queue of a damaged piece, and a new copy for one of them repairs all ${when}`, async (t) => {
      const piece = randomBytes(PIECE_BYTES);
      const world = await threeQueues(t, piece);
      if (when !== 'at once') await world.restart(); // the node forgets the fanout
      flip(world.files[0]!);
      assert.deepEqual(await damagedQueues(world), [1, 2, 3]);
      await world.write(deletions(0, [2]));
      await world.write(fanout(0, [2], piece));
      await world.assertIntact();
    });
  }

  for (const [name, damage] of [
    ['damaged', flip],
    ['missing', (file: string) => rmSync(file)],
  ] as const) {
    test(`accepting a ${name} piece deletes its parts, and leaves its records to the repair of the queues`, async (t) => {
      const world = await threeQueues(t);
      damage(world.files[0]!);
      await world.restart(true);
      const left = await readAll(world.kv, MESSAGES.from, MESSAGES.until, true);
      assert.deepEqual([left.map(({ key }) => queueIdOf(key)), await damagedQueues(world)], [[2], [2]]);
      await world.write(deletions(0, [1, 2, 3]));
      await world.assertIntact();
    });
  }

  const piece = randomBytes(PIECE_BYTES);
  const counter = countKey(idOf(piece, crc32(piece)));
  for (const [name, change] of [
    ['a missing count', [counter, null]],
    ['a damaged count', [counter, noise(11)]],
    ['a missing copy of a share', [shareCopyKey(keyOf(0, 2)), null]],
    ['a damaged copy of a share', [shareCopyKey(keyOf(0, 2)), noise(40)]],
  ] as const) {
    test(`${name} costs no body, and a repair frees the piece`, async (t) => {
      const world = await threeQueues(t, piece);
      await world.damage(change);
      await world.write(fanout(0, [4], piece));
      for (const id of [4, 3, 2, 1]) {
        await world.write(deletions(0, [id]));
        await world.assertValues();
      }
      assert.equal(await world.rowCount(Prefix.pieces), 1);
      await world.restart(true);
      await world.assertIntact();
    });
  }

  test('a lost journal leaves no piece without a share', async (t) => {
    const world = await threeQueues(t);
    await world.checkpoint();
    await world.write(fanout(1, [1, 2], randomBytes(PIECE_BYTES)));
    await world.crash();
    rmSync(join(world.path, 'messages/journal'));
    await world.restart(true);
    for (const id of [1, 2]) world.model.delete(keyOf(1, id).toString('hex'));
    await world.assertIntact();
  });

  test('a repair restores lost shares and counts, even if it is interrupted at any write', async (t) => {
    const damaged = async (): Promise<World> => {
      const world = await threeQueues(t, piece);
      for (const key of [fileKey(1), keyOf(0, 1), counter]) await world.damage([key, null]);
      return world;
    };
    await interruptRepairs(t, damaged, /the counters of its body files are damaged/);
  });
});

test('a queue stops sharing 64 pieces after the last sign of a fanout', () => {
  const guess = new FanoutGuess();
  for (const queueId of [1, 2]) guess.note(queueId, 0xffff_ffff);
  assert.equal(Array.from({ length: 100 }, () => guess.take(1)).lastIndexOf(true), 63);
});

test('fewer than one in a hundred pieces are offered if no two queues have the same', () => {
  const [guess, random] = [new FanoutGuess(), new SeededRandom(1)];
  let count = 0;
  for (let i = 0; i < 390_000; i++) {
    guess.note(i % 10, random.below(2 ** 16) * 2 ** 16 + random.below(2 ** 16));
    if (guess.take(i % 10)) count++;
  }
  assert.ok(count < 3900, `${count} offers`);
});

test('the guess remembers 393,216 pieces, and then begins again', () => {
  const guess = new FanoutGuess();
  const checksumOf = (number: number): number => crc32(String(number));
  let count = 0;
  const isRemembered = (pieceCount: number, queueId: number): boolean => {
    while (count < pieceCount) guess.note(1, checksumOf(count++));
    guess.note(queueId, checksumOf(0));
    return guess.take(queueId);
  };
  assert.deepEqual([isRemembered(393_215, 2), isRemembered(394_000, 3)], [true, false]);
});
