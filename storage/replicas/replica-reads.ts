/**
 * Reads records of a replica's log: those that the next commit has to change, and the messages that are
 * requested.
 *
 * Results arrive from the event loop. Every record that is used is checked, and a missing message is noticed.
 */
import { RecordReader } from '../../proto/entry/entry-codec.ts';
import { NO_PARTS } from '../../proto/entry/message.ts';
import { isSealed, VALUE_HEADER_BYTES } from '../database/checksum.ts';
import { DamageError, type KeyRange, type KeyValue, type KeyValueDatabase } from '../database/key-value.ts';
import { POSITION_MAX } from '../database/message-keys.ts';
import { firstKey, keyAfter, lastKey, readAll } from '../database/read-all.ts';
import { partCount } from '../messages/body-parts.ts';
import { entryOf } from '../messages/chain-entry.ts';
import { type ReplicaChain, windowOf } from './replica-chain.ts';
import { DamagedRecord } from './replica-damage.ts';
import { lastOf } from './replica-records.ts';

type Reads = Pick<KeyValueDatabase, 'read'>;

const SLICE_BYTES = 1024 * 1024;
const SLICE = { countMax: 64, bytesMax: SLICE_BYTES };
/** For long reads of all lanes, as in a sync. A slow publisher leaves one record per message. */
const LONG_SLICE = { countMax: 1024, bytesMax: SLICE_BYTES };
/** A long read ends after a record if it has this share of its limit. Filling the rest would take another slice. */
const NEARLY_FULL = 0.75;
/** Ranges of settled messages that one read collects at most. Each read copies them. */
const COLLECTED_RANGES_MAX = 4096;

function readRecords(
  db: Reads,
  range: Omit<KeyRange, 'isKeysOnly'>,
): Promise<{ pairs: readonly KeyValue[]; isEnd: boolean }> {
  return new Promise((resolve, reject) => {
    db.read({ ...range, isKeysOnly: false }, (error, pairs, isEnd) =>
      error === null ? resolve({ pairs, isEnd }) : reject(error),
    );
  });
}

function damageOf({ key }: KeyValue): DamagedRecord {
  return new DamagedRecord(`record ${key.toString('hex')} is damaged`);
}

/** @throws DamagedRecord */
function intact(pair: KeyValue): KeyValue {
  if (!isSealed(pair.key, pair.value)) throw damageOf(pair);
  return pair;
}

/** Returns the last record that begins at or before `position`. */
async function recordBelow(db: Reads, chain: ReplicaChain, position: number): Promise<KeyValue | null> {
  const [from, until] = [chain.records.key(0), chain.records.key(position + 1)];
  const { pairs } = await readRecords(db, { from, until, isReverse: true, countMax: 1, bytesMax: 1 });
  return pairs[0] === undefined ? null : intact(pairs[0]);
}

/**
 * Reads records in slices, from the one that contains `first` to the one that contains `last`, until `take` returns
 * false. `take` must check them.
 *
 * @param slice limits of one slice. The size is approximate
 * @returns whether the end was reached
 */
async function eachRecord(
  db: Reads,
  chain: ReplicaChain,
  [first, last]: readonly [number, number],
  slice: Pick<KeyRange, 'countMax' | 'bytesMax'>,
  take: (pair: KeyValue) => boolean,
): Promise<boolean> {
  const { records } = chain;
  let from = (await lastKey(db, records.key(0), records.key(first + 1))) ?? records.key(first);
  const until = last < POSITION_MAX ? records.key(last + 1) : records.end();
  for (;;) {
    const range = { from, until, isReverse: false, ...slice };
    const { pairs, isEnd } = await readRecords(db, range);
    for (const pair of pairs) if (!take(pair)) return false;
    if (isEnd) return true;
    const next = keyAfter(pairs.at(-1)!.key);
    if (next.compare(from) <= 0) throw damageOf(pairs.at(-1)!);
    from = next;
  }
}

/** Reads the records that a truncation and inserted messages change. Nothing else may write to them meanwhile. */
export async function readWindows(db: Reads, chain: ReplicaChain): Promise<void> {
  chain.windows = [];
  chain.collecting = null;
  chain.windowsCutAt = chain.cutAt;
  if (chain.cutAt < Infinity) {
    const pairs: KeyValue[] = [];
    await eachRecord(db, chain, [chain.cutAt + 1, POSITION_MAX], SLICE, (pair) => pairs.push(intact(pair)) > 0);
    for (let i = 0; i < pairs.length; i++) {
      const next = i + 1 < pairs.length ? chain.records.position(pairs[i + 1]!.key) : Infinity;
      chain.windows.push(windowOf(chain, pairs[i]!, next));
    }
  }
  for (let at = chain.firstUncovered; at >= 0; at = chain.firstUncovered) {
    const below = await recordBelow(db, chain, at);
    const after = await firstKey(db, chain.records.key(at + 1), chain.records.end());
    const until = after === null ? Infinity : chain.records.position(after);
    chain.windows.push(below === null ? { key: -1, record: null, until } : windowOf(chain, below, until));
  }
}

/** Reads some of the records that have settled messages. */
export async function readCollectable(db: Reads, chain: ReplicaChain): Promise<void> {
  const { uncollected, writtenLast } = chain;
  const last = uncollected.last(Math.min(uncollected.rangeCount, COLLECTED_RANGES_MAX) - 1);
  const wanted = uncollected.within(0, last);
  const pairs: KeyValue[] = [];
  let seen = -1;
  let bytes = 0;
  const isEnd = await eachRecord(db, chain, [uncollected.first(0), last], SLICE, (pair) => {
    bytes += intact(pair).value.length;
    seen = lastOf(pair.value);
    pairs.push(pair);
    return bytes < NEARLY_FULL * SLICE_BYTES || seen < wanted.first(0);
  });
  wanted.remove((isEnd ? writtenLast : seen) + 1, POSITION_MAX);
  chain.windows = pairs.map((pair) => windowOf(chain, pair, chain.records.position(pair.key)));
  chain.collecting = wanted;
}

/** A request for the live messages of all lanes, or of one. */
export interface ReplicaRead {
  readonly first: number;
  readonly last: number;
  /** Approximate limit. */
  readonly bytesMax: number;
  readonly lane: number | null;
  /** The end of the log and `versionOf` its chains when the read was requested. Those messages are on disk. */
  readonly logLast: number;
  readonly version: number;
}

export interface FoundEntry {
  readonly position: number;
  readonly chain: ReplicaChain;
  /** In the format on disk. */
  readonly entry: Buffer;
  readonly bodyBytes: number;
  /** The body, if it is in separate parts. */
  tail: readonly Buffer[];
}

/**
 * Reads live messages. They are in order of the chains, and complete only up to the returned `last`. The read
 * starts again if the log is truncated or messages are inserted meanwhile.
 *
 * A damaged record makes the read fail only if a requested message may be in it. Otherwise, it is returned as `damage`.
 */
export async function readLive(
  db: Reads,
  chains: readonly ReplicaChain[],
  read: ReplicaRead,
): Promise<{ last: number; found: readonly FoundEntry[]; damage: DamagedRecord | null }> {
  let damage: DamagedRecord | null = null;
  for (;;) {
    const version = versionOf(chains);
    const found: FoundEntry[] = [];
    let { last } = read;
    for (const chain of chains) {
      if (read.lane !== null && chain.lane !== read.lane) continue;
      const { isSurveyed } = chain; // without the survey, missing messages are not noticed
      const { until, missing, skipped } = await gather(db, chain, read, last, found);
      last = until;
      if (skipped !== null && (missing >= 0 || !isSurveyed)) throw skipped;
      damage ??= skipped;
      if (missing >= 0 && read.version === versionOf(chains)) {
        throw new DamagedRecord(`the stored message at position ${missing} is missing (lane ${chain.lane})`);
      }
    }
    for (const one of found) if (one.chain.ownParts.has(one.position)) await addTail(db, one);
    if (version === versionOf(chains)) return { last, found, damage };
  }
}

async function addTail(db: Reads, found: FoundEntry): Promise<void> {
  const { parts } = found.chain;
  const pairs = await readAll(db, parts.partKey(found.position, 0), parts.partKey(found.position + 1, 0));
  const isWhole = pairs.length === partCount(found.bodyBytes) && pairs.every(({ key, value }) => isSealed(key, value));
  if (isWhole) found.tail = pairs.map(({ value }) => value.subarray(VALUE_HEADER_BYTES));
  else if (found.chain.isLive(found.position)) {
    const key = parts.partKey(found.position, 0).toString('hex');
    throw new DamageError(`parts ${key}... of a message of ${found.bodyBytes} bytes are missing or damaged`);
  } // it was settled meanwhile
}

export function versionOf(chains: readonly ReplicaChain[]): number {
  let version = chains.length;
  for (const chain of chains) version += chain.version;
  return version;
}

/**
 * @returns the position up to which the result is complete; the first live message without an intact record, or -1; and
 *   the first damaged record
 */
async function gather(
  db: Reads,
  chain: ReplicaChain,
  { first, bytesMax, lane, logLast }: ReplicaRead,
  last: number,
  found: FoundEntry[],
): Promise<{ until: number; missing: number; skipped: DamagedRecord | null }> {
  let bytes = 0;
  let known = first - 1;
  let until = last;
  let missing = -1;
  let skipped: DamagedRecord | null = null;
  /** Notes that no record has the positions after `known` and up to `end`. */
  const skipTo = (end: number): void => {
    if (missing >= 0 || !chain.isSurveyed) return;
    const absentLast = Math.min(end, logLast, chain.last);
    const settledFrom = chain.settled.startOf(absentLast);
    if (absentLast <= known || (settledFrom >= 0 && settledFrom <= known + 1)) return;
    missing = chain.settled.gaps(known + 1, absentLast)[0]!;
  };
  const isLong = lane === null && bytesMax >= SLICE_BYTES;
  const slice = isLong ? LONG_SLICE : { ...SLICE, bytesMax: Math.min(bytesMax, SLICE_BYTES) };
  await eachRecord(db, chain, [first, last], slice, (pair) => {
    if (!isSealed(pair.key, pair.value)) {
      skipped ??= damageOf(pair);
      return true;
    }
    const reader = new RecordReader(pair.value);
    while (reader.next()) {
      const { position } = reader;
      if (position > last) return false;
      if (position <= known) continue;
      if (position > known + 1) skipTo(position - 1);
      known = position;
      if (!chain.isLive(position)) {
        // A queue may read the same range again and again, so its limit includes the settled messages between the others.
        if (lane !== null && bytes > 0) bytes += reader.entryEnd - reader.entryStart;
        continue;
      }
      if (bytes > bytesMax) {
        until = position - 1;
        return false;
      }
      const entry = entryOf(reader);
      const { bodyBytes } = reader;
      bytes += entry.length;
      if (reader.isInParts && position <= chain.adoptedLast) {
        chain.ownParts.add(position, position); // in case the survey has not found it yet
        bytes += bodyBytes;
      }
      found.push({ position, chain, entry, bodyBytes, tail: NO_PARTS });
    }
    if (bytes > (bytesMax >= SLICE_BYTES ? NEARLY_FULL * bytesMax : bytesMax)) until = Math.min(until, known);
    return known < until;
  });
  skipTo(until);
  return { until, missing, skipped };
}
