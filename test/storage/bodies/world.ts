/**
 * A message database in a real data directory, and a model of its contents. Closing it writes nothing, and so equals a
 * crash of the process. Power failures, full disks and the repair of replicas are in test/crash and test/clustered.
 */
import assert from 'node:assert/strict';
import { hash, randomBytes } from 'node:crypto';
import { readdirSync } from 'node:fs';
import { join } from 'node:path';
import type { TestContext } from 'node:test';
import { convertSpool } from '../../../node/upgrade/old-spool.ts';
import { PART_LANE } from '../../../proto/entry/part-entry.ts';
import { sealValue } from '../../../storage/database/checksum.ts';
import { WriteBatch, type WriteDone } from '../../../storage/database/key-value.ts';
import { LevelDatabase } from '../../../storage/database/level-database.ts';
import { KeySpace, Prefix, QUEUE_KEY_BYTES, queueIdOf } from '../../../storage/database/message-keys.ts';
import { readAll } from '../../../storage/database/read-all.ts';
import { called } from '../../../storage/database/steps.ts';
import { writeNow } from '../../../storage/database/write-now.ts';
import { type DataDir, openDataDir } from '../../../storage/directory/data-dir.ts';
import { type Finding, scrub } from '../../../storage/directory/scrub.ts';
import { identifier } from '../../support/storage/sharing-database.ts';
import { temporaryFolder } from '../../support/temporary-folder.ts';

export const [KIB, MIB] = [1024, 1024 * 1024];
export const MESSAGES = { from: Buffer.of(Prefix.records), until: Buffer.of(Prefix.parts + 1) };
export const ON_LINUX = { skip: process.platform !== 'linux' && 'only Linux uses the journal and body files' };
export const INTERRUPTED = new Error('interrupted');

/** Where the piece begins in the record of a replica. */
export const PIECE_AT = 48;

/** Null deletes. */
export type Change = readonly [key: Buffer, value: Buffer | null];

export const record = (position: number, queueId = 1) => KeySpace.persistent(Prefix.records, queueId, 0).key(position);
export const part = (position: number, queueId = 1) =>
  KeySpace.persistent(Prefix.parts, queueId, 0).partKey(position, 0);
export const noise = (bytes = 10 * KIB): Buffer => randomBytes(bytes).fill(1, 0, 1);

export function batchOf(changes: readonly Change[], backlogBytes = 100 * MIB): WriteBatch {
  const batch = new WriteBatch();
  batch.hollow = [];
  batch.put(Buffer.from('c'), noise(20));
  for (const [key, value] of changes) {
    batch.noteBacklog(queueIdOf(key), backlogBytes);
    if (value === null) batch.delete(key);
    else if (key[0] !== Prefix.records || key[QUEUE_KEY_BYTES] !== PART_LANE) batch.put(key, value);
    else {
      sealValue(key, value);
      const hollow = Buffer.from(value).fill(0, PIECE_AT);
      batch.putWithPiece(key, hollow, value.subarray(PIECE_AT));
    }
  }
  return batch;
}

export class World {
  readonly path = join(temporaryFolder('bodies'), 'data');
  /** The expected values, by their keys in hexadecimal. */
  readonly model = new Map<string, Buffer>();
  dataDir: DataDir | null = null;
  private writeBufferBytes = 0;

  static async open(context: TestContext, { writeBufferBytes = 8 * MIB } = {}): Promise<World> {
    const world = new World();
    world.writeBufferBytes = writeBufferBytes;
    await world.restart();
    context.after(() => world.crash());
    await world.write([]); // the first commit of a run is a checkpoint
    return world;
  }

  get kv(): DataDir['messages'] {
    return this.dataDir!.messages;
  }

  /** The paths of the body files, the oldest first. */
  get files(): string[] {
    const folder = join(this.path, 'messages');
    const names = readdirSync(folder).filter((name) => name.endsWith('.bodies'));
    return names.sort().map((name) => join(folder, name));
  }

  async crash(): Promise<void> {
    if (this.dataDir === null) return;
    for (const database of [this.kv, this.dataDir.raft]) await called((done) => database.close(done));
    await this.dataDir.unlock();
    this.dataDir = null;
  }

  async restart(acceptDamage = false): Promise<void> {
    await this.crash();
    this.dataDir = await openDataDir(this.path, { writeBufferBytes: this.writeBufferBytes, acceptDamage });
    this.kv.pieces.identify = identifier();
    await convertSpool(this.dataDir, acceptDamage, () => {});
  }

  async write(changes: readonly Change[], isSync = true, batch = batchOf(changes)): Promise<void> {
    await called((done) => this.kv.write(batch, isSync, done));
    for (const [key, value] of changes) {
      if (value === null) this.model.delete(key.toString('hex'));
      else this.model.set(key.toString('hex'), value);
    }
  }

  checkpoint(): Promise<void> {
    return called((done) => this.kv.compact(Buffer.of(0), Buffer.of(0), done));
  }

  /** Rewrites each file that has a deleted value. */
  async rewrite(): Promise<void> {
    for (const file of this.kv.sharedSpace!.filesWith(0)) {
      await file.prepareRewrite();
      await this.write([]);
    }
  }

  /** Changes a row below the journal. */
  async damage([key, value]: Change): Promise<void> {
    await this.checkpoint();
    const batch = new WriteBatch();
    batch.add(key, value);
    await writeNow(this.kv.level, batch);
  }

  async rowCount(prefix: Prefix = Prefix.referenceCopies): Promise<number> {
    return (await readAll(this.kv.journaled, Buffer.of(prefix), Buffer.of(prefix + 1), true)).length;
  }

  async findings(): Promise<Finding[]> {
    const findings: Finding[] = [];
    await scrub(this.kv, { onRead: async () => {}, onFinding: (finding) => findings.push(finding) });
    return findings;
  }

  async assertValues(): Promise<void> {
    const pairs = await readAll(this.kv, MESSAGES.from, MESSAGES.until);
    // The report of a difference between the values themselves would take minutes.
    assert.deepEqual(
      new Map(pairs.map(({ key, value }) => [key.toString('hex'), hash('sha256', value)])),
      new Map([...this.model].map(([key, value]) => [key, hash('sha256', value)])),
    );
  }

  /** Compares all values with the model. Then it deletes them, which must leave no file. */
  async assertIntact(): Promise<void> {
    await this.assertValues();
    assert.deepEqual(await this.findings(), []);
    await this.write([...this.model.keys()].map((key) => [Buffer.from(key, 'hex'), null]));
    for (const prefix of [Prefix.referenceCopies, Prefix.shareCopies, Prefix.pieces, Prefix.pieceCounts])
      assert.equal(await this.rowCount(prefix), 0);
    await this.rewrite();
    await this.crash();
    assert.deepEqual(this.files, []);
  }
}

/** Lets all writes to LevelDB fail after the first ones. The result ends that, and returns whether none has failed. */
export function failWrites(t: TestContext, writeCount: number, fault: Error): () => boolean {
  const { write } = LevelDatabase.prototype;
  let left = writeCount;
  const { mock } = t.mock.method(
    LevelDatabase.prototype,
    'write',
    function (this: LevelDatabase, batch: WriteBatch, isSync: boolean, done: WriteDone) {
      if (left-- > 0) write.call(this, batch, isSync, done);
      else setImmediate(done, fault);
    },
  );
  return () => {
    mock.restore();
    return left >= 0;
  };
}

/** Interrupts a repair at each of its writes. No ordinary start may succeed before a repair has ended. */
export async function interruptRepairs(t: TestContext, damaged: () => Promise<World>, error: RegExp): Promise<void> {
  for (let writeCount = 0, isFinished = false; !isFinished; writeCount++) {
    const world = await damaged();
    const endFaults = failWrites(t, writeCount, INTERRUPTED);
    await world.restart(true).catch((error) => assert.equal(error, INTERRUPTED));
    isFinished = endFaults();
    if (!isFinished) {
      const isMarked = writeCount > 0 && world.dataDir === null; // the conversion of a spool follows the opening
      await assert.rejects(world.restart(), isMarked ? /repair .* was interrupted/ : error);
      await world.restart(true);
    }
    await world.restart();
    await world.assertIntact();
  }
}
