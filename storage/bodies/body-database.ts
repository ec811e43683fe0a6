/**
 * Stores large records and body parts in body files, where they are written once. LevelDB would copy them several times.
 *
 *   write   1. pieces that several queues hold are replaced by shares
 *           2. large values -> body file, synced
 *           3. their references, and the rest of the commit -> journal
 *           4. files without a live value are deleted
 *   read    references and shares are replaced by their values
 *
 * A reference therefore never exists without its value, wherever the power fails. Users of this database see only their
 * own keys and values. Source: docs/internals/storage.md.
 */
import { asError } from '../../proto/base/text/error-text.ts';
import { checksumOf } from '../database/checksum.ts';
import type { DamagePolicy } from '../database/damage.ts';
import type { JournaledDatabase } from '../database/journaled-database.ts';
import type {
  KeyRange,
  KeyValueDatabase,
  MeasureDone,
  ReadDone,
  WriteBatch,
  WriteDone,
} from '../database/key-value.ts';
import type { LevelDatabase } from '../database/level-database.ts';
import type { Slice } from '../database/read-all.ts';
import { called, Steps } from '../database/steps.ts';
import type { LiveTable } from '../database/table-sizes.ts';
import { BodyFiles } from './body-files.ts';
import { getValues, readValues } from './body-reads.ts';
import { repairBodies } from './body-repair.ts';
import { BodyRewrites } from './body-rewrites.ts';
import { addLeftOvers, checkSizes, loadBodies, loadShareBounds } from './body-start.ts';
import { FileAppender, type NewValue } from './file-appender.ts';
import { LiveValues } from './live-values.ts';
import { valuesForFiles } from './placement.ts';
import { VALUE_BYTES_MIN } from './references.ts';
import { SharedPieces } from './shared-pieces.ts';

/** Values are compressed while the files have more live bytes than this. Fewer are mostly on their way to a consumer. */
const UNPACKED_BYTES_MAX = 64 * 1024 * 1024;

export class BodyDatabase implements KeyValueDatabase {
  readonly journaled: JournaledDatabase<LevelDatabase>;
  readonly level: LevelDatabase;
  readonly pieces: SharedPieces;
  private readonly files: BodyFiles;
  private readonly live: LiveValues;
  private readonly appender: FileAppender;
  private readonly rewrites: BodyRewrites;
  private readonly writes = new Steps();
  private readonly reads = new Set<Promise<unknown>>();
  private readonly removals = new Set<Promise<unknown>>();
  /** The files that the current batch empties. Null until that batch has its references, and again when it is written. */
  private emptied: readonly number[] | null = null;
  private isClosed = false;

  private constructor(
    journaled: JournaledDatabase<LevelDatabase>,
    files: BodyFiles,
    live: LiveValues,
    pieces: SharedPieces,
  ) {
    this.journaled = journaled;
    this.level = journaled.level;
    this.pieces = pieces;
    this.files = files;
    this.live = live;
    this.appender = new FileAppender(files, live.space);
    this.rewrites = new BodyRewrites(files, live, (file) => called((done) => this.finish(file, done)));
  }

  /** Writes nothing unless damage is accepted. @throws DamageError */
  static async open(journaled: JournaledDatabase<LevelDatabase>, policy: DamagePolicy): Promise<BodyDatabase> {
    const { path } = journaled.level;
    const files = new BodyFiles(path);
    const state = await (policy.acceptDamage ? repairBodies(journaled, files, policy) : loadBodies(journaled, path));
    const sizes = await files.sizes();
    checkSizes(files, sizes, state.space, policy);
    addLeftOvers(state.space, sizes);
    const pieces = new SharedPieces((keys) => getValues(journaled, files, keys), await loadShareBounds(journaled));
    return new BodyDatabase(journaled, files, new LiveValues(journaled, state), pieces);
  }

  get path(): string {
    return this.level.path;
  }

  tables(): readonly LiveTable[] {
    return this.level.tables();
  }

  get sharedSpace(): BodyRewrites | undefined {
    return this.journaled.isEnabled ? this.rewrites : undefined;
  }

  get isCongested(): boolean {
    return this.journaled.isCongested;
  }

  get isStopping(): boolean {
    return this.journaled.isStopping;
  }

  get isLastWriteJournaled(): boolean {
    return this.journaled.isLastWriteJournaled;
  }

  /** Changes the batch, and may sync it. After an error, the next write must have the same batch. */
  write(batch: WriteBatch, isSync: boolean, done: WriteDone): void {
    this.writes.add(done, (end) => {
      const isRepeated = this.emptied !== null;
      const offers = isRepeated ? null : this.pieces.offersIn(batch);
      if (offers !== null)
        return this.pieces
          .share(batch, offers)
          .then(() => this.writeChanged(batch, isSync, this.choose(batch, isSync)));
      const chosen = isRepeated ? [] : this.choose(batch, isSync);
      const isChanged = isRepeated || chosen.length > 0 || this.rewrites.next !== null || this.live.isAffectedBy(batch);
      return isChanged ? this.writeChanged(batch, isSync, chosen) : this.journaled.write(batch, isSync, end);
    });
  }

  private choose(batch: WriteBatch, isSync: boolean): number[] {
    return isSync || batch.isSync ? valuesForFiles(batch, this.journaled) : [];
  }

  private async writeChanged(batch: WriteBatch, isSync: boolean, chosen: readonly number[]): Promise<void> {
    this.emptied ??= await this.prepare(batch, chosen);
    await called((done) => this.journaled.write(batch, isSync || batch.isSync, done));
    for (const file of this.emptied) {
      this.rewrites.immovable.delete(file);
      // After a fault, the next start finds the file again.
      const removal: Promise<unknown> = Promise.allSettled([this.files.remove(file)]).then(() =>
        this.removals.delete(removal),
      );
      this.removals.add(removal);
    }
    this.emptied = null;
  }

  /** Stores the chosen values, and returns the files that the batch empties. If it fails, the batch is unchanged. */
  private async prepare(batch: WriteBatch, chosen: readonly number[]): Promise<number[]> {
    const { live, appender, rewrites } = this;
    const finding = live.find(batch.keys.filter((key) => live.bounds.includes(key)));
    const appending = appender.append(chosen.map((i) => this.newValue(batch, i)));
    await Promise.allSettled([finding, appending]);
    const [references, appended] = await Promise.all([finding, appending]);
    const moved = await rewrites.copy(references);
    live.apply(batch, references, new Map(appended.map((reference, i) => [chosen[i]!, reference])));
    for (const { key, from, to } of moved) live.move(batch, key, from, to);
    batch.isSync ||= live.space.isChanged;
    return live.space.writeInto(batch, [appender.file, rewrites.appender.file]);
  }

  private newValue(batch: WriteBatch, index: number): NewValue {
    const isPacked = this.live.space.liveBytes > UNPACKED_BYTES_MAX;
    if (isPacked) batch.fill();
    const [key, value, piece] = [batch.keys[index]!, batch.values[index]!, batch.hollow?.[index]];
    const stored = isPacked ? this.level.pack(key, value) : value;
    return { key, value: stored, piece, originalBytes: value.length, checksum: checksumOf(value) };
  }

  /** Ends a file if it is growing. */
  private finish(file: number, done: WriteDone): void {
    this.writes.add(done, async () => [this.appender, this.rewrites.appender].find((it) => it.file === file)?.finish());
  }

  read(range: KeyRange, done: ReadDone): void {
    // References are small, so LevelDB would return many more than are needed.
    const hasReferences =
      !range.isKeysOnly && (this.live.bounds.includes(range.from) || this.pieces.bounds.includes(range.from));
    const wanted = hasReferences ? 1 + Math.ceil(range.bytesMax / VALUE_BYTES_MIN) : Infinity;
    const limited = { ...range, countMax: Math.min(range.countMax, wanted) };
    const reading: Promise<Slice> = readValues(this.journaled, this.files, this.writes, limited).finally(() =>
      this.reads.delete(reading),
    );
    this.reads.add(reading);
    reading.then(
      ({ pairs, isEnd }) => done(null, pairs, isEnd),
      (error: unknown) => done(asError(error), [], false),
    );
  }

  measure(first: Buffer, last: Buffer, done: MeasureDone): void {
    this.journaled.measure(first, last, done);
  }

  compact(first: Buffer, last: Buffer, done: WriteDone): void {
    this.journaled.compact(first, last, done);
  }

  /** Waits for running reads, whose second step would find LevelDB closed. */
  reopen(done: WriteDone): void {
    void Promise.allSettled(this.reads).then(() => {
      if (!this.isClosed) this.journaled.reopen(done);
    });
  }

  close(done: WriteDone): void {
    this.isClosed = true;
    this.writes.add(done, async () => {
      await Promise.allSettled([...this.removals, this.files.close()]);
      await called((closed) => this.journaled.close(closed));
    });
  }
}
