/** Decides which values in body files are live. It puts references into a commit, and counts them in that same commit. */
import type { JournaledDatabase } from '../database/journaled-database.ts';
import type { WriteBatch } from '../database/key-value.ts';
import type { LevelDatabase } from '../database/level-database.ts';
import type { BodyState } from './body-start.ts';
import { canHaveReference, copyKey, type FileReference, readReference, referenceValue } from './references.ts';

/** By the key in latin1. */
export type References = Map<string, FileReference | null>;

export class LiveValues {
  readonly space: BodyState['space'];
  readonly bounds: BodyState['bounds'];
  private readonly journaled: JournaledDatabase<LevelDatabase>;

  constructor(journaled: JournaledDatabase<LevelDatabase>, { space, bounds }: BodyState) {
    this.journaled = journaled;
    this.space = space;
    this.bounds = bounds;
  }

  isAffectedBy(batch: WriteBatch): boolean {
    return this.space.isChanged || this.bounds.isAffectedBy(batch);
  }

  async find(keys: readonly Buffer[]): Promise<References> {
    const copyKeys = keys.map((key) => copyKey(key));
    const copies = await this.journaled.get(copyKeys);
    return new Map(copies.map((copy, i) => [keys[i]!.toString('latin1'), readReference(copyKeys[i]!, copy)]));
  }

  /**
   * Releases the values that a batch replaces or deletes, and exchanges its new values for their references.
   * @param references those of its keys before the batch @param added by the index in the batch
   */
  apply(batch: WriteBatch, references: References, added: ReadonlyMap<number, FileReference>): void {
    for (let i = 0, { length } = batch; i < length; i++) {
      const key = batch.keys[i]!;
      this.bounds.noteRemoval(key, batch.values[i]!);
      if (!canHaveReference(key)) continue;
      const name = key.toString('latin1');
      const [replaced, reference] = [references.get(name) ?? null, added.get(i) ?? null];
      if (replaced !== null) {
        batch.delete(copyKey(key));
        this.space.release(key, replaced);
      }
      references.set(name, reference);
      if (reference === null) continue;
      batch.besideBytes += batch.values[i]!.length;
      batch.replace(i, referenceValue(reference));
      this.count(batch, key, reference);
    }
  }

  move(batch: WriteBatch, key: Buffer, from: FileReference, to: FileReference): void {
    this.space.release(key, from);
    batch.put(key, referenceValue(to));
    this.count(batch, key, to);
  }

  private count(batch: WriteBatch, key: Buffer, reference: FileReference): void {
    this.space.add(key, reference);
    this.bounds.add(key);
    batch.put(copyKey(key), referenceValue(reference));
  }
}
