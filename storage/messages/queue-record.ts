/**
 * The format of a queue's record `a`, and of its pages `s`.
 *
 *   a   [version u8][crc32 u32] nextPosition lastEpoch laneCount, then per lane:
 *       lane, low + 1, last + 1, head, count, bodyBytes, isPaged, ranges, sweeps
 *       each list: its length, then (distance to the previous range, length) for each range
 *   s   [version u8][crc32 u32] ranges
 *
 * All numbers are varints.
 */
import { VALUE_HEADER_BYTES, VALUE_VERSION } from '../database/checksum.ts';
import { VarintReader, type VarintWriter } from '../database/varint.ts';
import { PAGE_POSITIONS, SettledSet } from './settled-set.ts';

/** First and last position, both inclusive. */
export interface PositionRange {
  readonly first: number;
  readonly last: number;
}

/** The part of a chain's state that survives a restart. */
export interface LaneState {
  readonly lane: number;
  readonly settled: SettledSet;
  /** Position of the last written message, -1 if there is none. */
  last: number;
  /** No live record has a key below this. */
  head: number;
  count: number;
  bodyBytes: number;
  /** Ranges whose records are settled but not deleted yet. */
  readonly sweeps: PositionRange[];
}

/** The settled positions of a lane as its record lists them. */
export type ListedRanges = Pick<SettledSet, 'low' | 'isPaged' | 'rangeCount' | 'first' | 'last'>;
export type WrittenLane = Readonly<Omit<LaneState, 'settled'>> & { readonly settled: ListedRanges };

export interface QueueState {
  readonly nextPosition: number;
  readonly lastEpoch: number;
  readonly lanes: readonly LaneState[];
}

export function writeQueueState(
  writer: VarintWriter,
  nextPosition: number,
  lastEpoch: number,
  lanes: readonly (WrittenLane | null)[],
): void {
  writer.start();
  writer.number(nextPosition);
  writer.number(lastEpoch);
  let count = 0;
  for (let i = 0; i < lanes.length; i++) if (lanes[i] !== null) count++;
  writer.number(count);
  for (let i = 0; i < lanes.length; i++) if (lanes[i] !== null) writeLane(writer, lanes[i]!);
}

function writeLane(writer: VarintWriter, state: WrittenLane): void {
  const settled = state.settled;
  writer.byte(state.lane);
  writer.number(settled.low + 1);
  writer.number(state.last + 1);
  writer.number(state.head);
  writer.number(state.count);
  writer.number(state.bodyBytes);
  writer.byte(settled.isPaged ? 1 : 0);
  const ranges = settled.isPaged ? 0 : settled.rangeCount;
  writer.number(ranges);
  let before = settled.low;
  for (let i = 0; i < ranges; i++) {
    writer.number(settled.first(i) - before);
    writer.number(settled.last(i) - settled.first(i));
    before = settled.last(i);
  }
  writeRanges(writer, state.sweeps);
}

function writeRanges(writer: VarintWriter, ranges: readonly PositionRange[]): void {
  writer.number(ranges.length);
  for (let i = 0; i < ranges.length; i++) {
    const { first, last } = ranges[i]!;
    writer.number(first);
    writer.number(last - first);
  }
}

/**
 * Decodes a queue's record.
 * @param value a value whose checksum was verified
 * @throws RangeError if it is truncated
 */
export function readQueueState(value: Buffer): QueueState {
  if (value[0] !== VALUE_VERSION) throw new RangeError(`queue record version ${value[0]}, expected ${VALUE_VERSION}`);
  const reader = new VarintReader(value, VALUE_HEADER_BYTES);
  const nextPosition = reader.number();
  const lastEpoch = reader.number();
  const lanes: LaneState[] = [];
  for (let count = reader.number(); count > 0; count--) lanes.push(readLane(reader));
  return { nextPosition, lastEpoch, lanes };
}

function readLane(reader: VarintReader): LaneState {
  const lane = reader.byte();
  const settled = new SettledSet(reader.number() - 1);
  const last = reader.number() - 1;
  const head = reader.number();
  const count = reader.number();
  const bodyBytes = reader.number();
  const isPaged = reader.byte() === 1;
  let before = settled.low;
  for (let ranges = reader.number(); ranges > 0; ranges--) {
    const first = before + reader.number();
    before = first + reader.number();
    settled.add(first, before);
  }
  settled.isPaged = isPaged;
  return { lane, settled, last, head, count, bodyBytes, sweeps: readRanges(reader) };
}

function readRanges(reader: VarintReader): PositionRange[] {
  const ranges: PositionRange[] = [];
  for (let count = reader.number(); count > 0; count--) {
    const first = reader.number();
    ranges.push({ first, last: first + reader.number() });
  }
  return ranges;
}

/** Writes the ranges that begin in `page`. Returns false if there are none. */
export function writePage(writer: VarintWriter, settled: SettledSet, page: number): boolean {
  const start = page * PAGE_POSITIONS;
  let index = settled.indexOf(start);
  if (index < settled.rangeCount && settled.first(index) < start) index++;
  writer.start();
  let before = start;
  let count = 0;
  while (index < settled.rangeCount && settled.first(index) < start + PAGE_POSITIONS) {
    writer.number(settled.first(index) - before);
    writer.number(settled.last(index) - settled.first(index));
    before = settled.last(index);
    index++;
    count++;
  }
  return count > 0;
}

export function readPage(value: Buffer, settled: SettledSet, page: number): void {
  const reader = new VarintReader(value, VALUE_HEADER_BYTES);
  let before = page * PAGE_POSITIONS;
  while (!reader.isEnd) {
    const first = before + reader.number();
    before = first + reader.number();
    settled.add(first, before);
  }
}
