/**
 * Iterates over the live messages of one chain on disk, in order of position. Fetches a number of records at
 * a time, and reads only the header of settled messages.
 *
 * Every record names the message before it. A missing record is therefore noticed when the next record is read, or at
 * the end. The reader throws a DamageError if the gap contains a message that is not settled.
 */
import type { AddressCache } from '../../proto/entry/address-cache.ts';
import { RecordReader } from '../../proto/entry/entry-codec.ts';
import { type QueuedMessage, StoreState } from '../../proto/entry/queued-message.ts';
import { isSealed } from '../database/checksum.ts';
import { DamageError, type KeyRange, type KeyValue, type KeyValueDatabase } from '../database/key-value.ts';
import type { Chain } from './chain.ts';
import type { PositionRange } from './queue-record.ts';

/** `fetch` means: call `fetch`, then `advance` again. */
export type ChainReaderState = 'live' | 'fetch' | 'end';

const RECORDS_PER_FETCH = 64;
const FETCH_BYTES_MAX = 1024 * 1024;

export class ChainReader {
  readonly chain: Chain;
  private readonly db: Pick<KeyValueDatabase, 'read'>;
  private readonly from: number;
  private readonly until: number;
  private readonly bytesMax: number;
  private readonly counted: PositionRange | null;
  /** All messages of the chain up to this position were seen or are settled. */
  private known: number;
  /** Last position that was written when this reader was created. Everything up to it must be found. */
  private readonly last: number;
  private nextKey: Buffer | null;
  private pairs: readonly KeyValue[] = [];
  private index = 0;
  private isLastFetch = false;
  private reader: RecordReader | null = null;
  /** Key of the record that `reader` reads. */
  record = -1;
  private isAtEntry = false;
  private isDone = false;

  /**
   * @param until exclusive
   * @param counted a range that is being settled. Its messages are not skipped, so that they can be counted
   */
  constructor(
    chain: Chain,
    db: Pick<KeyValueDatabase, 'read'>,
    from: number,
    until: number,
    bytesMax: number,
    counted: PositionRange | null = null,
  ) {
    this.chain = chain;
    this.db = db;
    this.from = from;
    // Read only up to `durableLast`. Later messages may already be visible, but were not reported as stored yet.
    this.until = Math.min(until, chain.durableLast + 1);
    this.bytesMax = Math.min(Math.max(bytesMax, 1), FETCH_BYTES_MAX);
    this.counted = counted;
    this.known = from - 1;
    this.last = chain.durableLast;
    this.nextKey = chain.cursorFrom === from ? chain.records.key(chain.cursorKey) : null;
  }

  get position(): number {
    return this.current.position;
  }

  get bodyBytes(): number {
    return this.current.bodyBytes;
  }

  get isInParts(): boolean {
    return this.current.isInParts;
  }

  private get current(): RecordReader {
    return this.reader as RecordReader; // only used after `advance` returned 'live'
  }

  /**
   * Moves to the next live message. Stays at the current one until it is taken or skipped.
   * @throws DamageError, EntryError
   */
  advance(): ChainReaderState {
    for (;;) {
      if (this.isAtEntry) {
        if (!this.isSettled(this.position)) return 'live';
        this.isAtEntry = false; // the message was settled after it was found
      }
      if (this.isDone) return 'end';
      if (this.reader !== null) this.nextEntry(this.reader);
      else if (this.index < this.pairs.length) this.openRecord(this.pairs[this.index++]!);
      else if (this.known + 1 >= this.until) this.isDone = true;
      else if (!this.isLastFetch) return 'fetch';
      else this.endOfChain();
    }
  }

  private isSettled(position: number): boolean {
    return this.counted === null ? this.chain.isSettled(position) : this.chain.wasSettledBefore(this.counted, position);
  }

  private nextEntry(reader: RecordReader): void {
    if (!reader.next()) {
      this.reader = null;
      return;
    }
    if (reader.position >= this.until) {
      this.isDone = true;
      return;
    }
    this.known = Math.max(this.known, reader.position);
    this.isAtEntry = reader.position >= this.from;
  }

  private openRecord(pair: KeyValue): void {
    const position = this.chain.records.position(pair.key);
    const reader = openRecord(this.chain, pair);
    reader.next();
    this.requireSettled(reader.position - reader.previousGap, pair.key);
    if (reader.position >= this.until) {
      this.isDone = true;
      return;
    }
    this.record = position;
    noteSettled(this.chain, position, pair.value);
    this.reader = new RecordReader(pair.value);
  }

  private endOfChain(): void {
    this.requireSettled(Math.min(this.last, this.chain.last), null);
    this.isDone = true;
  }

  /** Checks that all messages between the last one seen and `before` are settled. */
  private requireSettled(before: number, key: Buffer | null): void {
    if (before <= this.known || this.chain.settled.covers(this.known + 1, before)) return;
    // The gap may belong to a range that is being settled and whose exact edges are not known yet.
    if (this.chain.roughs.some(({ first, last }) => first <= before && last > this.known)) return;
    const where = key === null ? 'at its end' : `before record ${key.toString('hex')}`;
    throw new DamageError(
      `stored messages between positions ${this.known + 1} and ${before} are missing (lane ${this.chain.lane}, ${where}, keys ${this.chain.records.key(0).toString('hex', 0, this.chain.records.headBytes)}...)`,
    );
  }

  /** Returns the current message. @param parts its body, if `isInParts` */
  take(addresses: AddressCache, parts: readonly Buffer[]): QueuedMessage {
    const item = this.current.decode(addresses, parts);
    item.storeState = StoreState.stored;
    item.recordPosition = this.record;
    item.recordChain = this.chain.number;
    item.recordCount = this.current.count;
    this.isAtEntry = false;
    return item;
  }

  /** Skips the current message without decoding it. */
  skip(): void {
    this.isAtEntry = false;
  }

  /** Remembers the current record, for the read that continues at `next`. */
  leaveCursor(next: number): void {
    if (this.record < 0) return;
    this.chain.cursorFrom = next;
    this.chain.cursorKey = this.record;
  }

  /** Fetches the next records. The callback is called from the event loop. */
  fetch(done: (error: Error | null) => void): void {
    if (this.nextKey === null) this.locate(done);
    else this.fetchFrom(this.nextKey, done);
  }

  /** Finds the record that contains `from`, which may begin before it. */
  private locate(done: (error: Error | null) => void): void {
    const { records, head } = this.chain;
    const from = records.key(Math.min(head, this.from));
    const range = {
      from,
      until: records.key(this.from + 1),
      isReverse: true,
      isKeysOnly: true,
      countMax: 1,
      bytesMax: 1,
    };
    this.db.read(range, (error, pairs) => {
      if (error !== null) return done(error);
      this.nextKey = pairs.length === 0 ? records.key(this.from) : pairs[0]!.key;
      this.fetch(done);
    });
  }

  /** Fetches no record beyond `until`, except one that shows whether the messages before it are missing. */
  private fetchFrom(from: Buffer, done: (error: Error | null) => void): void {
    const { records } = this.chain;
    const isBeyond = records.position(from) >= this.until;
    const isBounded = !isBeyond && this.until <= this.last;
    const range: KeyRange = {
      from,
      until: isBounded ? records.key(this.until) : records.end(),
      isReverse: false,
      isKeysOnly: false,
      countMax: isBeyond ? 1 : RECORDS_PER_FETCH,
      bytesMax: this.bytesMax,
    };
    this.db.read(range, (error, pairs, isEnd) => {
      if (error !== null) return done(error);
      this.pairs = pairs;
      this.index = 0;
      this.isLastFetch = isEnd && !isBounded;
      if (isEnd && isBounded) this.nextKey = range.until;
      else if (pairs.length > 0) this.nextKey = records.key(records.position(pairs.at(-1)!.key) + 1);
      done(null);
    });
  }
}

/**
 * Returns a reader for a record of the chain.
 * @throws DamageError if the checksum or the format is wrong
 */
export function openRecord(chain: Chain, pair: KeyValue): RecordReader {
  if (!isSealed(pair.key, pair.value)) throw damagedRecord(pair.key, 'wrong checksum');
  if (pair.key.length !== chain.records.headBytes + 6) throw damagedRecord(pair.key, 'its key has the wrong length');
  const reader = new RecordReader(pair.value);
  if (reader.count === 0) throw damagedRecord(pair.key, 'it contains no messages');
  return reader;
}

function damagedRecord(key: Buffer, reason: string): DamageError {
  return new DamageError(`record ${key.toString('hex')} is damaged: ${reason}`);
}

/** Registers a partly settled record with its chain. */
function noteSettled(chain: Chain, position: number, record: Buffer): void {
  if (chain.settled.low < position && chain.settled.rangeCount === 0) return;
  chain.noteRecord(position, record);
}
