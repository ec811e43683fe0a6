/**
 * Stores the pieces of a fanout once. It replaces them in a commit by shares, and changes their counts in that same commit.
 *
 * A piece is known by its content, so syncs and restores share too. Before a commit adds a share, it reads the stored
 * piece and compares all bytes, unless it has done so for the same `Facts` since the piece last lost a share. It replaces
 * a damaged piece, which repairs all queues that hold it. No count is in memory.
 * Source: docs/internals/storage.md.
 */
import { crc32 } from '../../proto/base/bytes/crc32.ts';
import { crc32OfSealed, isSealed, sealWithSum, VALUE_HEADER_BYTES, VALUE_VERSION } from '../database/checksum.ts';
import type { PieceSharing, WriteBatch } from '../database/key-value.ts';
import { queueIdOf } from '../database/message-keys.ts';
import { FanoutGuess } from './fanout-guess.ts';
import { countKey, idOf, pieceKey, pieceStart, putCount, readShare, shareCopyKey, shareValue } from './piece-rows.ts';
import { type ReferenceBounds, VALUE_BYTES_MIN } from './references.ts';

/** Returns the value of each key, or null if it has no row. A lost value is empty. */
export type Lookup = (keys: readonly Buffer[]) => Promise<(Buffer | null)[]>;

/** The results that all queues with the same piece reuse: its checksum, its id, and its last comparison. */
interface Facts {
  readonly checksum: number;
  id?: string;
  /** The value in `changes` when the piece was found equal to the stored one. A later change voids that comparison. */
  equalAt?: number;
}

/** A piece in the value at `index` of a batch. */
interface Offer {
  readonly index: number;
  readonly piece: Buffer;
  readonly facts: Facts;
}

const NO_OFFERS: readonly Offer[] = [];
const SLOT_DIGITS = 3;

export class SharedPieces implements PieceSharing {
  /** Set it to true when the directory has a format with pieces. */
  isEnabled = false;
  identify = (piece: Buffer): object => piece;
  /** The keys that may have a share. */
  readonly bounds: ReferenceBounds;
  private readonly get: Lookup;
  private readonly guess = new FanoutGuess();
  private readonly known = new WeakMap<object, Facts>();
  /** By the beginning of an id: how often such a piece was written or has lost a share, as it does before a repair. */
  private readonly changes = new Uint32Array(16 ** SLOT_DIGITS);

  constructor(get: Lookup, bounds: ReferenceBounds) {
    this.get = get;
    this.bounds = bounds;
  }

  /** Returns the argument for `share`, or null if the batch does not need that call. */
  offersIn(batch: WriteBatch): readonly Offer[] | null {
    if (batch.isShared) return null;
    const offers = batch.bytes >= VALUE_BYTES_MIN || batch.hollow?.length ? this.choose(batch) : NO_OFFERS;
    return offers.length > 0 || this.bounds.isAffectedBy(batch) ? offers : null;
  }

  /** Also seals the hollow values. */
  private choose({ keys, values, hollow }: WriteBatch): Offer[] {
    const offers: Offer[] = [];
    for (let index = 0; index < keys.length; index++) {
      const [key, value, lacking] = [keys[index]!, values[index]!, hollow?.[index]];
      let facts =
        lacking && this.known.getOrInsertComputed(this.identify(lacking), () => ({ checksum: crc32(lacking) }));
      if (facts !== undefined) sealWithSum(key, value, value.length - lacking!.length, facts.checksum);
      const start = this.isEnabled ? pieceStart(key, value) : 0;
      if (start === 0) continue;
      facts ??= { checksum: crc32OfSealed(key, value, 0, start) };
      this.guess.note(queueIdOf(key), facts.checksum);
      offers.push({ index, piece: lacking ?? value.subarray(start), facts });
    }
    // A repair fetches a piece to the place of its former share. The guess may have forgotten that fanout.
    return offers.filter(({ index }) => this.guess.take(queueIdOf(keys[index]!)) || this.bounds.includes(keys[index]!));
  }

  /** Changes the batch, unless it fails. No other write may run until that batch is written. */
  async share(batch: WriteBatch, offers: readonly Offer[]): Promise<void> {
    const { changes } = this;
    const offered = new Map(offers.map((offer) => [offer.index, offer]));
    const ids = new Set(offers.map(({ piece, facts }) => (facts.id ??= idOf(piece, facts.checksum))));
    const names = new Set(batch.keys.filter((key) => this.bounds.includes(key)).map(nameOf));
    const held = await this.find(names, copyKeyOf, (key, value) => readShare(key, value)?.id ?? null);
    const heldIds = new Set(held.values().filter((id) => id !== null));
    for (const id of heldIds) changes[slotOf(id)]!++;
    const compared = offers.filter(({ facts }) => facts.equalAt === changes[slotOf(facts.id!)]);
    const stored = new Map<string, Buffer | null>(compared.map(({ facts, piece }) => [facts.id!, piece]));
    const counted = ids.union(heldIds);
    const [read, counts] = await Promise.all([
      this.find(ids.difference(stored), pieceKey, readPiece),
      this.find(counted, countKey, readCount),
    ]);
    for (const [id, piece] of read) stored.set(id, piece);
    // Without its count, a piece stays until a repair has counted its shares.
    for (const id of counted) if (!counts.has(id)) counts.set(id, ids.has(id) && !stored.has(id) ? 0 : Infinity);
    const added = new Map<string, Offer>();
    const equal = new Set(compared.map(({ facts }) => facts));
    for (let i = 0, { length } = batch; i < length; i++) {
      const [key, offer] = [batch.keys[i]!, offered.get(i)];
      this.bounds.noteRemoval(key, batch.values[i]!);
      const released = held.get(nameOf(key));
      if (held.delete(nameOf(key))) batch.delete(shareCopyKey(key));
      if (released) counts.set(released, counts.get(released)! - 1);
      if (offer === undefined) continue;
      const { piece, facts } = offer;
      const id = facts.id!;
      const kept = stored.get(id) ?? added.getOrInsert(id, offer).piece;
      if (!equal.has(facts) && kept !== piece && !kept.equals(piece)) continue;
      equal.add(facts);
      const share = { id, pieceBytes: piece.length, head: batch.values[i]!.subarray(0, -piece.length) };
      batch.replace(i, shareValue(share));
      batch.put(shareCopyKey(key), shareValue(share));
      this.bounds.add(key);
      held.set(nameOf(key), id);
      counts.set(id, counts.get(id)! + 1);
    }
    for (const [id, count] of counts) {
      writePiece(batch, id, count, added.get(id));
      if (count <= 0 || added.has(id)) changes[slotOf(id)]!++;
    }
    for (const facts of equal) if (counts.get(facts.id!)! > 0) facts.equalAt = changes[slotOf(facts.id!)]!;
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

function writePiece(batch: WriteBatch, id: string, count: number, added: Offer | undefined): void {
  if (count > 0 && count < Infinity) putCount(batch, id, count);
  else batch.delete(countKey(id));
  if (count <= 0) batch.delete(pieceKey(id));
  else if (added !== undefined) {
    const [key, value] = [pieceKey(id), batch.alloc(VALUE_HEADER_BYTES + added.piece.length).fill(VALUE_VERSION, 0, 1)];
    sealWithSum(key, value, VALUE_HEADER_BYTES, added.facts.checksum);
    batch.putWithPiece(key, value, added.piece);
  }
}

const slotOf = (id: string): number => Number.parseInt(id.slice(0, SLOT_DIGITS), 16);
const nameOf = (key: Buffer): string => key.toString('latin1');
const copyKeyOf = (name: string): Buffer => shareCopyKey(Buffer.from(name, 'latin1'));

function readPiece(key: Buffer, value: Buffer): Buffer | null {
  return isSealed(key, value) ? value.subarray(VALUE_HEADER_BYTES) : null;
}

function readCount(key: Buffer, value: Buffer): number {
  return isSealed(key, value) ? value.readUIntBE(VALUE_HEADER_BYTES, 6) : Infinity;
}
