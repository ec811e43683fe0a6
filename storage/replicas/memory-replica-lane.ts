/**
 * The messages of one lane of a replica's log in memory, by position.
 *
 * They are in a sorted list. A settled message leaves an empty place, and the list is compacted when half of
 * its places are empty. So it costs the same to settle messages at the ends and in the middle.
 */

import { ownBytes } from '../../proto/base/bytes/copy-bytes.ts';
import { indexOfPosition } from '../../proto/base/collections/binary-search.ts';
import { PositionSet } from '../../proto/base/collections/position-set.ts';
import { RecordReader } from '../../proto/entry/entry-codec.ts';
import { NO_PARTS } from '../../proto/entry/message.ts';
import type { ReturnTable } from '../messages/return-table.ts';
import type { LaneSums } from './lane-sums.ts';
import type { StoredEntry } from './replica-store.ts';

/** The list is compacted if it has more empty places than this, and if they are more than half of all places. */
const GAPS_MAX = 256;
const NO_BYTES = Buffer.alloc(0);

class Place {
  readonly position: number;
  readonly isPersistent: boolean;
  readonly bodyBytes: number;
  /** Empty if the message is settled. */
  entry: Buffer;
  tail: readonly Buffer[];

  constructor(position: number, isPersistent: boolean, bodyBytes: number, entry: Buffer, tail: readonly Buffer[]) {
    this.position = position;
    this.isPersistent = isPersistent;
    this.bodyBytes = bodyBytes;
    this.entry = entry;
    this.tail = tail;
  }
}

export class MemoryReplicaLane {
  readonly lane: number;
  private places: Place[] = [];
  private gaps = 0;
  /** Number of messages with separate body parts. */
  tails = 0;
  private readonly counts = [0, 0];
  private readonly bodyBytes = [0, 0];

  constructor(lane: number) {
    this.lane = lane;
  }

  /**
   * Adds a message at a position without a live message.
   * @param tail the body, if it is in separate parts
   * @throws EntryError
   */
  add(position: number, isPersistent: boolean, entry: Buffer, tail: readonly Buffer[] = NO_PARTS): void {
    const reader = new RecordReader(entry, true);
    reader.next();
    const place = new Place(position, isPersistent, reader.bodyBytes, owned(entry), tail);
    this.count(place, 1);
    const index = this.indexOf(position);
    if (index === this.places.length) this.places.push(place);
    else if (this.places[index]!.position > position) this.places.splice(index, 0, place);
    else {
      this.places[index] = place; // replaces a settled message
      this.gaps--;
    }
  }

  private count({ isPersistent, bodyBytes, tail }: Place, by: 1 | -1): void {
    if (tail.length > 0) this.tails += by;
    const kind = isPersistent ? 1 : 0;
    this.counts[kind]! += by;
    this.bodyBytes[kind]! += by * bodyBytes;
  }

  addTo(sums: LaneSums): void {
    for (const kind of [0, 1]) sums.add(this.lane, kind === 1, this.counts[kind]!, this.bodyBytes[kind]!);
  }

  has(position: number): boolean {
    const place = this.places[this.indexOf(position)];
    return place !== undefined && place.position === position && place.entry.length > 0;
  }

  settle(first: number, last: number): void {
    for (let i = this.indexOf(first); i < this.places.length && this.places[i]!.position <= last; i++) {
      const place = this.places[i]!;
      if (place.entry.length === 0) continue;
      this.count(place, -1);
      place.entry = NO_BYTES;
      place.tail = NO_PARTS;
      this.gaps++;
    }
    if (this.gaps <= GAPS_MAX || this.gaps * 2 <= this.places.length) return;
    this.places = this.places.filter(({ entry }) => entry.length > 0);
    this.gaps = 0;
  }

  live(from: number, until: number): PositionSet {
    const set = new PositionSet();
    for (let i = this.indexOf(from); i < this.places.length; i++) {
      const { position, entry } = this.places[i]!;
      if (position > until) break;
      if (entry.length > 0) set.add(position, position);
    }
    return set;
  }

  /**
   * Adds the live messages from `first` to `last` to `answer`.
   * @returns the position up to which the answer is complete
   */
  read(first: number, last: number, bytesMax: number, returns: ReturnTable, answer: StoredEntry[]): number {
    let bytes = 0;
    for (let i = this.indexOf(first); i < this.places.length; i++) {
      const { position, isPersistent, entry, tail } = this.places[i]!;
      if (position > last) return last;
      if (entry.length === 0) continue;
      if (bytes > bytesMax) return position - 1;
      bytes += entry.length;
      answer.push({ position, isPersistent, entry, tail, returned: returns.get(position) });
    }
    return last;
  }

  /** Returns the index of the first place at or after `position`. */
  private indexOf(position: number): number {
    const { places } = this;
    if (places.length === 0 || places[places.length - 1]!.position < position) return places.length; // the usual case
    return indexOfPosition(places, position);
  }
}

/** Copies `entry` if it is a small part of a large buffer, which would otherwise stay in memory. */
function owned(entry: Buffer): Buffer {
  return entry.length * 2 >= entry.buffer.byteLength ? entry : ownBytes(entry);
}
