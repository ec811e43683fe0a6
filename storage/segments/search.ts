/**
 * Reads and searches in one extent. There is no index: positions and keys rise within a file, so a binary search over
 * its bytes finds a record with about ten small reads. The caller runs the reads (see `Reading`).
 *
 * Only a result that depends on a damaged record fails.
 */
import { type EntryKey, isBelow, keyOf } from '../../proto/stream/entry.ts';
import { type Extent, emptyExtent, extend, hasKeys } from './extents.ts';
import { type Reading, type StoredRecord, WINDOW_BYTES_MAX, walk } from './record.ts';

/** The search ends when the range is so small that one read is cheaper than two more probes. */
const SCAN_BYTES = 32 * 1024;
/** Added to a read, because the size of its records is an estimate. */
const SLACK_BYTES = 4096;

/** The result of a search by key: the record, or else the first position that could not be ruled out. */
export interface KeyResult {
  readonly record: StoredRecord | null;
  readonly next: number;
}

/**
 * Returns consecutive records from position `first` on, up to `last` or about `bytesMax`. Returns none if the first
 * one is damaged.
 * @param knownStart the byte at which `first` begins, or -1
 */
export function* readRecords(
  extent: Extent,
  first: number,
  last: number,
  bytesMax: number,
  knownStart: number,
): Reading<StoredRecord[]> {
  const isAtStart = first === extent.first && extent.count === extent.last - first + 1;
  let start = isAtStart ? extent.start : knownStart;
  const skippedBytes = start < 0 ? SCAN_BYTES : 0;
  if (start < 0) start = yield* locatePosition(extent, first);
  const average = averageBytes(extent);
  const expectedBytes =
    skippedBytes + Math.min(Math.ceil(bytesMax / average), last - first + 1) * average + SLACK_BYTES;
  const records: StoredRecord[] = [];
  const visit = (record: StoredRecord): boolean => {
    const { position } = record.operation;
    if (position !== first + records.length) return position < first;
    records.push(record);
    return position < last && record.end - records[0]!.start < bytesMax;
  };
  yield* walk(extent.file, start, extent.end, expectedBytes, visit, () => records.length === 0);
  return records;
}

/** Finds the first record up to `last` whose key is at least `value`. */
export function* findKey(extent: Extent, key: EntryKey, value: number, last: number): Reading<KeyResult> {
  const isBefore = ({ operation: { position, entry } }: StoredRecord): boolean | null => {
    if (position < extent.first || position > last) return position < extent.first;
    return hasKeys(entry) ? isBelow(key, keyOf(entry, key), value) : null;
  };
  const start = yield* locate(extent, isBefore);
  let found: StoredRecord | null = null;
  let next = extent.first;
  yield* walk(extent.file, start, extent.end, SCAN_BYTES + 2 * averageBytes(extent), (record) => {
    const { position } = record.operation;
    const verdict = isBefore(record);
    if (verdict === true || (verdict === null && position === next)) next = Math.max(next, position + 1);
    else if (position === next && position <= last) found = record;
    return verdict !== false;
  });
  return { record: found, next };
}

/** Reads the whole extent, and returns its intact parts. A part has only one epoch. */
export function* survey(extent: Extent): Reading<(Extent & { readonly epoch: number })[]> {
  const parts: (Extent & { readonly epoch: number })[] = [];
  yield* walk(extent.file, extent.start, extent.end, WINDOW_BYTES_MAX, ({ operation, start, end }) => {
    const { position, epoch, entry } = operation;
    const part = parts.at(-1);
    if (position < extent.first || position > extent.last || position <= (part?.last ?? -1)) return true;
    if (part?.last !== position - 1 || part.epoch !== epoch) {
      parts.push({ ...emptyExtent(extent.file, position, start), epoch });
    }
    extend(parts.at(-1)!, entry, end);
    return true;
  });
  return parts;
}

/** Returns a byte shortly before a position. If the records have similar sizes, one probe finds it. */
function* locatePosition(extent: Extent, position: number): Reading<number> {
  const average = averageBytes(extent);
  const guess = Math.max(extent.start, Math.floor(extent.end - (extent.last - position + 2) * average));
  let start = -1;
  yield* walk(extent.file, guess, extent.end, 2 * average, (record) => {
    const distance = position - record.operation.position;
    if (distance >= 0 && distance <= Math.max(2, SCAN_BYTES / average)) start = record.start;
    return false;
  });
  return start >= 0 ? start : yield* locate(extent, ({ operation }) => operation.position <= position);
}

/**
 * Returns a byte shortly before the first record for which `isBefore` is false.
 * @param isBefore returns null if the record does not tell
 */
function* locate(extent: Extent, isBefore: (record: StoredRecord) => boolean | null): Reading<number> {
  const probeBytes = 2 * averageBytes(extent);
  let low = extent.start;
  let high = extent.end;
  while (high - low > Math.max(SCAN_BYTES, probeBytes)) {
    const middle = Math.floor((low + high) / 2);
    yield* walk(extent.file, middle, extent.end, probeBytes, (record) => {
      const verdict = record.start < high && isBefore(record);
      if (verdict === true) low = record.start;
      return verdict === null;
    });
    if (low < middle) high = middle;
  }
  return low;
}

function averageBytes({ start, end, count }: Extent): number {
  return (end - start) / count;
}
