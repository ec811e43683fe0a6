/**
 * Assigns the places of the spool, and counts the live and the deleted bytes of each section.
 *
 * In: added and released references. Out: the changed rows for the next commit, and the sections that are worth a
 * rewrite. Wrong counts can cost disk space, but no message.
 */
import type { SharedRange, SharedSpace, WriteBatch } from '../database/key-value.ts';
import { queueIdOf } from '../database/message-keys.ts';
import {
  canBeSpooled,
  NEXT_KEY,
  nextValue,
  PLACE_BYTES,
  positionOf,
  type Reference,
  SECTION_PLACES,
  type Section,
  sectionKey,
  sectionRange,
  sectionValue,
} from './spool-rows.ts';

/** Approximate size of the key and the index entry of a value in a table. */
const OVERHEAD_BYTES = 64;

export class SpoolSpace implements SharedSpace {
  nextPlace = 0;
  deletions = 0;
  readonly sections = new Map<number, Section>();
  /** By queue id: the highest position that may have a reference. */
  readonly lastPositions = new Map<number, number>();
  private readonly changed = new Set<number>();

  get isChanged(): boolean {
    return this.changed.size > 0;
  }

  /** An upper estimate of the spool's size. */
  get bytes(): number {
    return this.sections.size * SECTION_PLACES * PLACE_BYTES;
  }

  /** Returns false for the messages of a queue without a backlog, so that their commits need no lookup. */
  mayHaveReference(key: Buffer): boolean {
    return canBeSpooled(key) && positionOf(key) <= (this.lastPositions.get(queueIdOf(key)) ?? -1);
  }

  notePosition(key: Buffer): void {
    if (canBeSpooled(key) && !this.mayHaveReference(key)) this.lastPositions.set(queueIdOf(key), positionOf(key));
  }

  add(key: Buffer, { place, storedBytes }: Reference): void {
    this.notePosition(key);
    this.nextPlace = Math.max(this.nextPlace, place + Math.ceil(storedBytes / PLACE_BYTES));
    const section = this.change(place);
    section.liveCount++;
    section.liveBytes += storedBytes + OVERHEAD_BYTES;
  }

  /** A power failure can undo a deletion and keep a later count. The value is then released twice. */
  release({ place, storedBytes }: Reference): void {
    const section = this.change(place);
    section.liveCount = Math.max(0, section.liveCount - 1);
    section.liveBytes = Math.max(0, section.liveBytes - storedBytes - OVERHEAD_BYTES);
    this.addDead(place, storedBytes);
  }

  addDead(place: number, bytes: number): void {
    this.change(place).deadBytes += bytes;
    this.deletions++;
  }

  rangesWith(deadShareMin: number): SharedRange[] {
    const ranges: SharedRange[] = [];
    for (const [number, section] of this.sections) {
      const { deadBytes: dead, liveBytes } = section;
      if (dead === 0 || dead < deadShareMin * (dead + liveBytes)) continue;
      const [first, last] = sectionRange(number, this.nextPlace);
      const onRewritten = (): void => {
        section.deadBytes -= dead;
        this.changed.add(number);
      };
      ranges.push({ first, last, size: dead + liveBytes, dead, onRewritten });
    }
    return ranges;
  }

  writeInto(batch: WriteBatch): void {
    if (this.isChanged) batch.put(NEXT_KEY, nextValue(this.nextPlace));
    for (const number of this.changed) {
      const section = this.sections.get(number)!;
      if (section.liveCount > 0 || section.deadBytes > 0) batch.put(sectionKey(number), sectionValue(section));
      else {
        batch.delete(sectionKey(number));
        this.sections.delete(number);
      }
    }
    this.changed.clear();
  }

  private change(place: number): Section {
    const number = Math.floor(place / SECTION_PLACES);
    const section = this.sections.get(number) ?? { liveCount: 0, liveBytes: 0, deadBytes: 0 };
    this.sections.set(number, section);
    this.changed.add(number);
    return section;
  }
}
