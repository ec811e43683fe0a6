/**
 * Stores the pieces of a fanout once. It replaces them in a commit by shares, and changes their counts in that same commit.
 *
 * A piece is known by its content, so syncs and restores share too. Before a commit adds a share, it reads the stored
 * piece and compares all bytes. It replaces a damaged one, which repairs all queues that hold it. No count is in memory.
 * Source: docs/internals/storage.md.
 */
import { crc32OfSealed, isSealed, VALUE_HEADER_BYTES, VALUE_VERSION } from '../database/checksum.ts';
import type { WriteBatch } from '../database/key-value.ts';
import { queueIdOf } from '../database/message-keys.ts';
import { FanoutGuess } from './fanout-guess.ts';
import { countKey, idOf, pieceKey, pieceStart, putCount, readShare, shareCopyKey, shareValue } from './piece-rows.ts';
import { type ReferenceBounds, VALUE_BYTES_MIN } from './references.ts';

/** Returns the value of each key, or null if it has no row. A lost value is empty. */
export type Lookup = (keys: readonly Buffer[]) => Promise<(Buffer | null)[]>;

/** A piece in the value at `index` of a batch. */
interface Offer {
  readonly index: number;
  readonly piece: Buffer;
  readonly checksum: number;
}

const NO_OFFERS: readonly Offer[] = [];

export class SharedPieces {
  /** Set it to true when the directory has a format with pieces. */
  isEnabled = false;
  /** The keys that may have a share. */
  readonly bounds: ReferenceBounds;
  private readonly get: Lookup;
  private readonly guess = new FanoutGuess();

  constructor(get: Lookup, bounds: ReferenceBounds) {
    this.get = get;
    this.bounds = bounds;
  }

  /** Returns the argument for `share`, or null if the batch needs no such call. */
  offersIn(batch: WriteBatch): readonly Offer[] | null {
    if (batch.isShared) return null;
    const offers = this.isEnabled && batch.bytes >= VALUE_BYTES_MIN ? this.choose(batch) : NO_OFFERS;
    return offers.length > 0 || this.bounds.isAffectedBy(batch) ? offers : null;
  }

  private choose({ keys, values }: WriteBatch): Offer[] {
    const offers: Offer[] = [];
    for (let index = 0; index < keys.length; index++) {
      const start = pieceStart(keys[index]!, values[index]!);
      if (start === 0) continue;
      const checksum = crc32OfSealed(keys[index]!, values[index]!, 0, start);
      this.guess.note(queueIdOf(keys[index]!), checksum);
      offers.push({ index, piece: values[index]!.subarray(start), checksum });
    }
    // A repair fetches a piece to the place of its former share. The guess may have forgotten that fanout.
    return offers.filter(({ index }) => this.guess.take(queueIdOf(keys[index]!)) || this.bounds.includes(keys[index]!));
  }

  /** Changes the batch, unless it fails. No other write may run until that batch is written. */
  async share(batch: WriteBatch, offers: readonly Offer[]): Promise<void> {
    const offered = new Map(offers.map(({ index, piece, checksum }) => [index, { id: idOf(piece, checksum), piece }]));
    const ids = new Set(offered.values().map(({ id }) => id));
    const names = new Set(batch.keys.filter((key) => this.bounds.includes(key)).map(nameOf));
    const holding = this.find(names, copyKeyOf, (key, value) => readShare(key, value)?.id ?? null);
    const countedWith = (held: Awaited<typeof holding>) =>
      ids.union(new Set(held.values().filter((id) => id !== null)));
    const [stored, held, counts] = await Promise.all([
      this.find(ids, pieceKey, (key, value) => (isSealed(key, value) ? value.subarray(VALUE_HEADER_BYTES) : null)),
      holding,
      holding.then((held) => this.find(countedWith(held), countKey, readCount)),
    ]);
    const counted = countedWith(held);
    // Without its count, a piece stays until a repair has counted its shares.
    for (const id of counted) if (!counts.has(id)) counts.set(id, ids.has(id) && !stored.has(id) ? 0 : Infinity);
    const added = new Map<string, Buffer>();
    for (let i = 0, { length } = batch; i < length; i++) {
      const [key, offer] = [batch.keys[i]!, offered.get(i)];
      this.bounds.noteRemoval(key, batch.values[i]!);
      const released = held.get(nameOf(key));
      if (held.delete(nameOf(key))) batch.delete(shareCopyKey(key));
      if (released) counts.set(released, counts.get(released)! - 1);
      if (offer === undefined) continue;
      const { id, piece } = offer;
      if (!(stored.get(id) ?? added.getOrInsert(id, piece)).equals(piece)) continue;
      const share = { id, pieceBytes: piece.length, head: batch.values[i]!.subarray(0, -piece.length) };
      batch.replace(i, shareValue(share));
      batch.put(shareCopyKey(key), shareValue(share));
      this.bounds.add(key);
      held.set(nameOf(key), id);
      counts.set(id, counts.get(id)! + 1);
    }
    for (const [id, count] of counts) writePiece(batch, id, count, added.get(id));
    batch.isShared = true;
    batch.isSync ||= counts.size > 0;
  }

  /** Returns the rows that exist, by their names. */
  private async find<T>(names: Set<string>, keyOf: (name: string) => Buffer, read: (key: Buffer, value: Buffer) => T) {
    const keys = [...names].map(keyOf);
    const values = await this.get(keys);
    return new Map([...names].flatMap((name, i) => (values[i] ? [[name, read(keys[i]!, values[i])] as const] : [])));
  }
}

function writePiece(batch: WriteBatch, id: string, count: number, added: Buffer | undefined): void {
  if (count > 0 && count < Infinity) putCount(batch, id, count);
  else batch.delete(countKey(id));
  if (count <= 0) batch.delete(pieceKey(id));
  else if (added !== undefined) {
    const value = batch.alloc(VALUE_HEADER_BYTES + added.length).fill(VALUE_VERSION, 0, 1);
    value.set(added, VALUE_HEADER_BYTES);
    batch.put(pieceKey(id), value);
  }
}

const nameOf = (key: Buffer): string => key.toString('latin1');
const copyKeyOf = (name: string): Buffer => shareCopyKey(Buffer.from(name, 'latin1'));

function readCount(key: Buffer, value: Buffer): number {
  return isSealed(key, value) ? value.readUIntBE(VALUE_HEADER_BYTES, 6) : Infinity;
}
