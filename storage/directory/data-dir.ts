/**
 * Opens the data directory of a node, and checks that its parts belong together.
 *
 *   version        the newest format that the directory may contain. Written last at the first start, and raised with the
 *                  cluster's feature level (cluster/metadata/features.ts), so that older releases refuse the directory
 *   disk-id        128 random bits. Both databases contain them too, so that mixed-up directories are noticed
 *   incarnation    number of starts. Synced before anything else happens
 *   last-commits   the latest synced commit of each database, see last-commits.ts
 *   node-name      the node's name, written by node/base/node-name. Members are identified by disk id, so a name may change
 *   membership     the cluster that the node joins at its next start, see reset-data-dir.ts. Not part of the data
 *   message-time   message time and wall clock of the same moment, see time-notes.ts
 *   unfinished-runs  the latest starts without a stop, see unfinished-runs.ts. Not part of the data
 *   last-scrub     the time from which the next scrub is due, written by node/alarms/scrubber. Not part of the data
 *   waiting-events  events that waited for a queue at the last stop, written by node/plugins/events. Not part of the data
 *   reserve        64 MiB that are released when the disk is full, see reserve.ts
 *   lock/          an empty LevelDB. Its lock excludes a second process before anything is read or changed
 *   messages/      LevelDB, its journal and the body files: messages of durable queues
 *   raft/          LevelDB: the metadata log
 *   streams/       the segment files of streams, see segments/files.ts
 */
import { existsSync } from 'node:fs';
import { mkdir, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { BodyDatabase } from '../bodies/body-database.ts';
import { findBackgroundThread } from '../database/background-thread.ts';
import type { CommitWitness } from '../database/commit-history.ts';
import { type DamagePolicy, fatalDamage, lossEffect, reportDamage } from '../database/damage.ts';
import { JournaledDatabase } from '../database/journaled-database.ts';
import { DamageError, WriteBatch } from '../database/key-value.ts';
import { LevelDatabase } from '../database/level-database.ts';
import { keyAfter, readSlice } from '../database/read-all.ts';
import { readText, writeFileSynced } from '../database/synced-file.ts';
import { writeNow } from '../database/write-now.ts';
import { checkLevelFiles, type DamagedTable } from '../level-files/check-files.ts';
import { restoreCurrent } from '../level-files/current.ts';
import { removeOrphans } from '../level-files/orphans.ts';
import { mendTable } from '../level-files/table-mend.ts';
import { tidyManifest } from '../level-files/tidy-manifest.ts';
import { unusedAfter } from '../reclaim/key-runs.ts';
import { encodeList, LIST_NAME } from '../segments/stream-list.ts';
import { type DataLayout, readLayout, STREAMS_FOLDER } from './data-layout.ts';
import { type Closable, closeDatabase, lockDataDir } from './data-lock.ts';
import { DISK_ID_KEY, settleDiskId } from './disk-id.ts';
import { type CommitNote, changedMinorFiles, LAST_COMMITS_FILE, LastCommits, readCommitNote } from './last-commits.ts';
import { Reserve } from './reserve.ts';
import { finishReset } from './reset-data-dir.ts';
import { DiskSpaceWatch } from './space-watch.ts';
import { beginRun, endRun, isCrashLoop } from './unfinished-runs.ts';

/** The newest format that this release can read: `FEATURE_LEVEL`. */
export const DATA_VERSION = 22;
/** The format of a new directory. It may join a cluster that can still return to the previous release. */
const NEW_DATA_VERSION = 20;
/** The format with streams but without their list, whose absence shows the loss of the folder in later formats. */
const UNLISTED_STREAMS_VERSION = 8;
/** The first format that must have the file `last-commits`. Before it, an older release may have run since its last write. */
const LAST_COMMITS_VERSION = 9;
/** The first format with shared pieces: the level of the flag `shared_pieces`. */
const PIECES_VERSION = 21;
const FIRST_DATA_VERSION = 1;
const RAFT_WRITE_BUFFER_BYTES = 4 * 1024 * 1024;
/**
 * Size of LevelDB's write buffer. When the buffer is full, it is written as a table, and commits wait for the disk
 * meanwhile. A larger buffer makes these waits longer (docs/internals/storage.md).
 */
const WRITE_BUFFER_BYTES = 8 * 1024 * 1024;
const NO_COMMITS = { raft: 0, messages: 0 };
const AFTER_ALL = Buffer.alloc(32, 0xff);

type DamagedLayout = Extract<DataLayout, { type: 'damaged' }>;

export interface DataDirOptions {
  readonly writeBufferBytes: number;
  /** Continue although synced data is missing (--accept-damage). */
  readonly acceptDamage: boolean;
}

export const DATA_DIR_DEFAULTS: DataDirOptions = {
  writeBufferBytes: WRITE_BUFFER_BYTES,
  acceptDamage: false,
};

export interface DataDir {
  readonly path: string;
  readonly diskId: string;
  readonly incarnation: number;
  readonly isNew: boolean;
  /** The format at the opening. Nothing may be written to an older directory before node/upgrade/ has raised it. */
  readonly foundVersion: number;
  /** The id of the thread that compacts the databases, if it is known. */
  readonly backgroundThread: number | null;
  readonly messages: BodyDatabase;
  readonly raft: LevelDatabase;
  readonly reserve: Reserve;
  /** True if the start has found the reserve released, and no space to restore it. */
  readonly isFull: boolean;
  /** Each database has its own watch, and stops it when it closes. */
  readonly messagesSpace: DiskSpaceWatch;
  readonly raftSpace: DiskSpaceWatch;
  readonly witnesses: Readonly<Record<'raft' | 'messages', CommitWitness>>;
  /** Names the changed files that the node can start without. */
  readonly warnings: readonly string[];
  /** The damage that was accepted. Empty without `acceptDamage`. */
  readonly accepted: readonly string[];
  /**
   * Records that the directory may contain records of format `version`, and syncs this. The version is never
   * lowered.
   */
  raiseVersion(version: number): Promise<void>;
  /** Notes the last commits, and releases the lock. Call it after both databases were closed. */
  unlock(): Promise<void>;
}

/**
 * Opens the directory for this process only.
 *
 * @throws DatabaseLocked if another process uses it, DamageError that names the damage, or another Error (for
 *   example, a newer version)
 */
export async function openDataDir(path: string, options: DataDirOptions): Promise<DataDir> {
  const reserve = new Reserve(path);
  const lock = await lockDataDir(path, reserve);
  const attempt = async () => {
    const opened: Closable[] = [];
    try {
      return await openLocked(path, options, lock, reserve, opened);
    } catch (error) {
      for (const database of opened.reverse()) await closeDatabase(database); // a fault or a refusal
      throw error;
    }
  };
  try {
    const backgroundThread = await findBackgroundThread(lock); // the lock database is the first and the smallest
    await reserve.removeZeros();
    const isFull = await reserve.prepareStart();
    return { ...(await reserve.lendTo(attempt)), backgroundThread, isFull };
  } catch (error) {
    await reserve.close(); // a fault or a refusal
    await closeDatabase(lock);
    throw error;
  }
}

async function openLocked(
  path: string,
  options: DataDirOptions,
  lock: Closable,
  reserve: Reserve,
  opened: Closable[],
): Promise<Omit<DataDir, 'backgroundThread' | 'isFull'>> {
  await finishReset(path);
  const accepted: string[] = [];
  const policy: DamagePolicy = {
    acceptDamage: options.acceptDamage,
    onLoss: (text) => accepted.push(text),
  };
  const layout = await readLayout(path, DISK_ID_KEY);
  const isNew = layout.type === 'new';
  if (isNew) for (const part of layout.leftOvers) await rm(join(path, part), { recursive: true });
  const missing = layout.type === 'damaged' ? layout.missing : [];
  if (layout.type === 'damaged') reportMissing(path, layout, policy);
  let version = isNew ? NEW_DATA_VERSION : await readVersion(path, policy);
  const knownVersion = isNew || missing.includes('version') ? FIRST_DATA_VERSION : version;
  const streams = join(path, STREAMS_FOLDER);
  if (knownVersion === UNLISTED_STREAMS_VERSION && !existsSync(streams)) {
    reportDamage(policy, `${streams} is missing: the messages of all streams are lost`);
  }
  const raft = await openDatabase(join(path, 'raft'), isNew, RAFT_WRITE_BUFFER_BYTES, true, policy);
  opened.push(raft);
  const hasNoMessages = isNew || missing.includes('messages');
  const checksAll = policy.acceptDamage || (await isCrashLoop(path, Date.now()));
  const { writeBufferBytes } = options;
  const level = await openDatabase(join(path, 'messages'), hasNoMessages, writeBufferBytes, checksAll, policy);
  opened.push(level);
  const diskId = await settleDiskId(path, isNew, hasNoMessages, raft, level, policy);
  const journaled = await JournaledDatabase.open(level, level.path, writeBufferBytes, policy);
  opened.push(journaled);
  journaled.isEnabled = process.platform === 'linux'; // elsewhere, a write with O_DSYNC may not reach the disk
  const messages = await BodyDatabase.open(journaled, policy);
  level.enableCompression();
  await mkdir(streams, { recursive: true, mode: 0o700 }); // the next write syncs its name
  if (isNew) await reserve.lendTo(() => writeEmptyStreamList(path));
  // A compaction that began with the opening may have taken the free space. Reopening would begin it again.
  const raise = () => raiseIncarnation(path, diskId, isNew, knownVersion, policy);
  const { lastCommits, ...run } = await reserve.lendTo(raise);
  opened.push({ close: (done) => void lastCommits.close().then(() => done(null), done) });
  const versionFile = join(path, 'version');
  if (isNew || missing.includes('version')) await writeFileSynced(versionFile, `${version}\n`);
  const messagesSpace = new DiskSpaceWatch(reserve, level.path);
  const raftSpace = new DiskSpaceWatch(reserve, raft.path);
  // The metadata gets freed space first. The deletion of a queue begins there, and a compaction may need that deletion.
  level.beforeReopening = () => raftSpace.look().then(() => raft.reopening);
  const raiseVersion = async (wanted: number): Promise<void> => {
    if (wanted > version) await writeFileSynced(versionFile, `${wanted}\n`);
    version = Math.max(version, wanted);
    messages.pieces.isEnabled = journaled.isEnabled && version >= PIECES_VERSION;
  };
  await raiseVersion(version);
  await beginRun(path, Date.now());
  const unlock = async (): Promise<void> => {
    await lastCommits.close();
    await endRun(path);
    await reserve.close();
    await closeDatabase(lock);
  };
  const databases = { messages, raft, reserve, messagesSpace, raftSpace };
  return { path, diskId, isNew, foundVersion: version, ...run, ...databases, accepted, raiseVersion, unlock };
}

export function writeEmptyStreamList(path: string): Promise<void> {
  return writeFileSynced(join(path, STREAMS_FOLDER, LIST_NAME), encodeList([]));
}

/**
 * Reports missing parts as damage.
 * @throws DamageError unless the damage is accepted. Missing metadata can't be accepted, because every node needs it.
 */
function reportMissing(path: string, layout: DamagedLayout, policy: DamagePolicy): void {
  const text = `${path} holds ${layout.found.join(', ')} but no ${layout.missing.join(', ')}`;
  if (layout.missing.includes('raft')) throw fatalDamage(`${text}: the metadata (users, queues, bindings) is lost`);
  reportDamage(
    policy,
    layout.missing.includes('messages') ? `${text}: the messages of all queues on this node are lost` : text,
  );
}

/**
 * Returns the format of an existing directory. If the file is lost and damage is accepted, it returns
 * `DATA_VERSION`.
 */
async function readVersion(path: string, policy: DamagePolicy): Promise<number> {
  const file = join(path, 'version');
  const text = await readText(file);
  if (text === null) return DATA_VERSION; // the missing file was reported earlier
  const version = Number(text);
  if (!Number.isInteger(version) || version < FIRST_DATA_VERSION) {
    reportDamage(policy, `${file} contains "${text}", expected the number of a data format`);
    await writeFileSynced(file, `${DATA_VERSION}\n`);
    return DATA_VERSION;
  }
  if (version > DATA_VERSION) {
    throw new Error(`${path} was written by a newer version (format ${version}); this one reads up to ${DATA_VERSION}`);
  }
  return version;
}

/**
 * Opens a database after checking its files. If damage is accepted, it also ensures that LevelDB can read everything.
 * @param checksAll reads every block of every table
 */
async function openDatabase(
  path: string,
  isNew: boolean,
  writeBufferBytes: number,
  checksAll: boolean,
  policy: DamagePolicy,
): Promise<LevelDatabase> {
  await mkdir(path, { recursive: true, mode: 0o700 });
  const isRaft = path.endsWith('raft');
  const levelOptions = { writeBufferBytes, isSmall: isRaft, createIfMissing: isNew };
  const remedy = isRaft ? 'try' : 'accept'; // the start fails later if essential metadata is lost
  const damagedTables: DamagedTable[] = [];
  const damage = isNew ? [] : await checkLevelFiles(path, checksAll, damagedTables);
  if (damage.length > 0) {
    reportDamage(policy, damage.join('; '), remedy);
    if (!(await restoreCurrent(path))) await mendTables(path, damagedTables);
  } else if (!isNew) {
    await tidyManifest(path);
    await removeOrphans(path);
  }
  let database: LevelDatabase | null = null;
  try {
    database = await LevelDatabase.open(path, levelOptions);
    if (policy.acceptDamage) await readThrough(database);
    for (const { smallest, largest } of damagedTables) await rewriteTable(database, smallest, largest);
    return database;
  } catch (error) {
    if (database !== null) await closeDatabase(database);
    if (!(error instanceof DamageError)) throw error;
    const isReported = database === null && damage.length > 0; // the check of the files has named the effect
    reportDamage(policy, isReported ? error.message : `${error.message}; ${lossEffect(path)}`, remedy);
    await LevelDatabase.repair(path);
    return LevelDatabase.open(path, levelOptions);
  }
}

async function mendTables(path: string, damagedTables: readonly DamagedTable[]): Promise<void> {
  let isListed = true;
  for (const table of damagedTables) isListed = (await mendTable(table.path, table.bytes)) && isListed;
  if (isListed) return;
  await removeOrphans(path); // otherwise the repair would restore deleted data from these tables
  await LevelDatabase.repair(path);
}

/**
 * Makes LevelDB write a table with accepted damage again, so that the damage is not found at the next start. LevelDB
 * rewrites a table only if a higher level overlaps it, so this first deletes an unused key at each end.
 */
async function rewriteTable(database: LevelDatabase, smallest: Buffer, largest: Buffer): Promise<void> {
  const batch = new WriteBatch();
  batch.delete(unusedAfter(smallest));
  batch.delete(unusedAfter(largest));
  await writeNow(database, batch);
  await new Promise<void>((resolve, reject) => {
    const last = unusedAfter(largest);
    database.compact(smallest, last, (error) => (error === null ? resolve() : reject(error)));
  });
}

/**
 * Reads everything once.
 * @throws DamageError if a block can't be read at all, because LevelDB would not read past that block
 */
async function readThrough(database: LevelDatabase): Promise<void> {
  let from: Buffer = Buffer.alloc(0);
  for (let isEnd = false; !isEnd;) {
    const slice = await readSlice(database, from, AFTER_ALL);
    isEnd = slice.isEnd;
    if (slice.pairs.length > 0) from = keyAfter(slice.pairs.at(-1)!.key);
  }
}

/** Saves the number of this start, after comparing the files `incarnation` and `last-commits`. */
async function raiseIncarnation(path: string, diskId: string, isNew: boolean, version: number, policy: DamagePolicy) {
  const [file, noteFile] = [join(path, 'incarnation'), join(path, LAST_COMMITS_FILE)];
  const found = await readCommitNote(path);
  const note = found?.diskId === diskId ? found : null;
  const counted = isNew ? 0 : await readIncarnation(file, note, policy);
  const before = counted ?? Math.max(Math.min(Math.floor(Date.now() / 1000), 2 ** 32), note?.incarnationMax ?? 0);
  if (counted === null) policy.onLoss(`the number of starts is unknown, so the count continues from ${before}`, null);
  const isCurrent = note !== null && (counted ?? 0) <= note.incarnationMax;
  if (version >= LAST_COMMITS_VERSION && !isCurrent) {
    const what = note === null ? 'is missing or damaged' : `is an older copy, from start ${note.incarnationMax}`;
    reportDamage(policy, `${noteFile} ${what}, so the node cannot tell whether confirmed messages are lost`);
  }
  // After a rollback, a release without the note has changed the files, and may have accepted the loss of commits.
  const { raft, messages } = isCurrent ? note : NO_COMMITS;
  const warnings = isCurrent ? await changedMinorFiles(path, note) : [];
  const incarnation = before + 1;
  const kept = policy.acceptDamage ? NO_COMMITS : { raft, messages };
  const incarnations = { incarnationMin: before, incarnationMax: incarnation };
  const lastCommits = await LastCommits.begin(path, { diskId, ...incarnations, ...kept, sums: {} }, () =>
    writeFileSynced(file, `${incarnation}\n`),
  );
  const witnesses = { raft: lastCommits.witness('raft', raft), messages: lastCommits.witness('messages', messages) };
  return { incarnation, lastCommits, witnesses, warnings };
}

/** Returns null if the number is lost. The seconds since 1970 replace it, because they exceed any real number of starts. */
async function readIncarnation(file: string, note: CommitNote | null, policy: DamagePolicy): Promise<number | null> {
  const text = await readText(file);
  const least = note?.incarnationMin ?? 0;
  if (text !== null && /^\d{1,15}$/.test(text) && Number(text) >= least) return Number(text);
  const what =
    text === null ? 'is missing' : `contains ${JSON.stringify(text)}, expected a number of at least ${least}`;
  reportDamage(policy, `${file} ${what}`);
  return null;
}
