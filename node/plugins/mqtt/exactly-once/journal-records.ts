/**
 * The records in the queue of a journal, and the rows that result from them (rule Q10). Pure.
 *
 *   probe    the first record of a connection. Its stamp becomes the connection's generation
 *   owner    later records of lower generations are ignored
 *   put      sets the row `key`
 *   delete   removes it
 *
 * A record is the body of a message: [kind][generation][serial][key][values...], each a signed 48-bit number, big
 * endian. `serial` counts the records of a connection. A probe has a random number as its generation.
 */
import { Address } from '../../../../proto/entry/address.ts';
import { type Message, plainMessage } from '../../../../proto/entry/message.ts';
import type { JournalRow } from './journal.ts';

export const RecordKind = { probe: 1, owner: 2, put: 3, delete: 4 } as const;

export interface JournalRecord extends JournalRow {
  readonly kind: number;
  readonly generation: number;
  readonly serial: number;
  readonly epoch: number;
  readonly position: number;
}

const NUMBER_BYTES = 6;
/** Property flags that announce no property. */
const PROPERTIES_BYTES = 2;
/** Keeps stamps increasing even if a promoted replica has lost this many positions. */
const STAMPS_PER_EPOCH = 2 ** 24;
/** The epochs after these get fewer stamps, so that the last epoch (2^32) leaves half of a stamp's 47 bits for positions. */
const EARLY_EPOCHS = 2 ** 21;
const STAMPS_PER_LATE_EPOCH = 2 ** 13;
const ADDRESS = new Address('', '');

/** @param numbers kind, generation, serial, key, values */
export function recordMessage(numbers: readonly number[]): Message {
  const start = PROPERTIES_BYTES;
  const bytes = Buffer.allocUnsafe(start + NUMBER_BYTES * numbers.length);
  let end = bytes.writeUInt16BE(0);
  for (const number of numbers) end = bytes.writeIntBE(number, end, NUMBER_BYTES);
  return plainMessage(ADDRESS, true, -1, bytes, 0, start, end);
}

export function readRecord(epoch: number, position: number, message: Message): JournalRecord {
  const body = message.body();
  const numbers: number[] = [];
  for (let at = 0; at + NUMBER_BYTES <= body.length; at += NUMBER_BYTES) numbers.push(body.readIntBE(at, NUMBER_BYTES));
  const [kind = 0, generation = 0, serial = 0, key = 0, ...values] = numbers;
  return { kind, generation, serial, key, values, epoch, position, stamp: stampOf(epoch, position) };
}

function stampOf(epoch: number, position: number): number {
  const early = Math.min(epoch, EARLY_EPOCHS);
  return early * STAMPS_PER_EPOCH + (epoch - early) * STAMPS_PER_LATE_EPOCH + position;
}

/** The rows that result from the records applied so far. */
export class JournalTable {
  /** By key, in order of their stamps. */
  readonly rows = new Map<number, JournalRecord>();
  private readonly discard: (record: JournalRecord) => void;
  private owner: JournalRecord | null = null;

  /** @param discard gets each obsolete record. After each call, the remaining records still give the same rows. */
  constructor(discard: (record: JournalRecord) => void) {
    this.discard = discard;
  }

  apply(record: JournalRecord): void {
    const { owner } = this;
    if (record.kind === RecordKind.probe || (owner !== null && record.generation < owner.generation)) {
      this.discard(record);
    } else if (record.kind === RecordKind.owner) {
      if (owner !== null) this.discard(owner);
      this.owner = record;
    } else {
      this.remove(record.key);
      if (record.kind === RecordKind.put) this.rows.set(record.key, record);
      else this.discard(record);
    }
  }

  /** Handles a record that was applied before. */
  discardIfObsolete(record: JournalRecord): void {
    const needed = record.kind === RecordKind.owner ? this.owner : this.rows.get(record.key);
    if (needed?.stamp !== record.stamp) this.discard(record);
  }

  remove(key: number): void {
    const row = this.rows.get(key);
    if (row === undefined) return;
    this.rows.delete(key);
    this.discard(row);
  }
}
