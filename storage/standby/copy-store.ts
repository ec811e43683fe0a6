/**
 * The database in which a standby keeps its copy of another site.
 *
 *   c queue                       the cursor of a queue. Every queue with messages has one
 *   d name                        a row of the metadata
 *   m queue lane position epoch   an entry (entry-codec.ts), followed by a body that is in parts;
 *                                 for a stream, [count u32] and chunks, under the offset that follows them
 *   r number                      removals that wait for a complete round
 *   s                             the state of the copy
 *   t queue                       the stored offsets and publishing ids of a stream
 *
 * Numbers in keys are big endian. Values have a checksum, and all except those of `m` are JSON. Writes are collected
 * until `flush`, which syncs them. Reads do not see them before that.
 */
import type { Place } from '../../proto/standby/blocks.ts';
import { isSealed, VALUE_HEADER_BYTES, VALUE_VERSION } from '../database/checksum.ts';
import { DamageError, type KeyValue, type KeyValueDatabase, WriteBatch } from '../database/key-value.ts';
import { keyAfter, lastKey, readSlice, slicesOf } from '../database/read-all.ts';

const TABLES = { cursors: 'c', rows: 'd', removals: 'r', state: 's', tracking: 't' } as const;
export type Table = keyof typeof TABLES;

const MESSAGES = 'm'.charCodeAt(0);
const MESSAGE_KEY_BYTES = 19;
const FULL_BYTES = 4 * 1024 * 1024;
const FULL_COUNT = 16_384;
const READ_BYTES = 1024 * 1024;

export interface MessageId {
  readonly lane: number;
  readonly position: number;
  readonly epoch: number;
}

export class CopyStore {
  private readonly database: KeyValueDatabase;
  private readonly batch = new WriteBatch();
  private hasUnwrittenMessages = false;

  constructor(database: KeyValueDatabase) {
    this.database = database;
  }

  /** @param value null deletes it */
  put(table: Table, name: string | number, value: unknown): void {
    const key = keyOf(table, name);
    if (value === null) this.batch.delete(key);
    else this.putParts(key, [Buffer.from(JSON.stringify(value))]);
  }

  /** Yields the names and values of a table. @param from the lowest name. @throws DamageError */
  async *entries<Value>(table: Table, from: string | number = ''): AsyncGenerator<readonly [string, Value]> {
    const end = Buffer.of(TABLES[table].charCodeAt(0) + 1);
    for await (const pairs of slicesOf(this.database, keyOf(table, from), end)) {
      for (const pair of pairs) yield [pair.key.toString('utf8', 1), JSON.parse(contentOf(pair).toString())];
    }
  }

  putMessage(queue: number, { lane, position, epoch }: MessageId, parts: readonly Buffer[]): void {
    this.hasUnwrittenMessages = true;
    this.putParts(messageKey(this.batch.alloc(MESSAGE_KEY_BYTES), queue, lane, position, epoch), parts);
  }

  deleteMessage(queue: number, lane: number, position: number, epoch: number): void {
    this.batch.delete(messageKey(this.batch.alloc(MESSAGE_KEY_BYTES), queue, lane, position, epoch));
  }

  /** Yields the messages between two places, including the unwritten ones. */
  async *ids(queue: number, from: Place, to: Place): AsyncGenerator<readonly MessageId[]> {
    if (this.hasUnwrittenMessages) await this.flush();
    for await (const pairs of slicesOf(this.database, placeKey(queue, from), placeKey(queue, to), true)) {
      yield pairs.map(({ key }) => ({
        lane: key.readUInt16BE(7),
        position: key.readUIntBE(9, 6),
        epoch: key.readUInt32BE(15),
      }));
    }
  }

  /** Yields the contents of a queue's messages, about a megabyte at a time. It does not chase new ones. @throws DamageError */
  async *messages(queue: number): AsyncGenerator<readonly Buffer[]> {
    let [from, until] = [placeKey(queue, [0, 0]), placeKey(queue + 1, [0, 0])];
    for (let isFirst = true; ; isFirst = false) {
      const { pairs, isEnd } = await readSlice(this.database, from, until, READ_BYTES);
      if (isFirst && !isEnd) until = keyAfter((await lastKey(this.database, from, until))!);
      if (pairs.length > 0) yield pairs.map(contentOf);
      if (isEnd) return;
      from = keyAfter(pairs.at(-1)!.key);
    }
  }

  async flushIfFull(): Promise<void> {
    if (this.batch.bytes >= FULL_BYTES || this.batch.length >= FULL_COUNT) await this.flush();
  }

  /** No write may begin until it has ended. After an error, the collected writes are lost. */
  async flush(): Promise<void> {
    const { batch } = this;
    if (batch.length === 0) return;
    try {
      await new Promise<void>((resolve, reject) =>
        this.database.write(batch, true, (error) => (error === null ? resolve() : reject(error))),
      );
    } finally {
      batch.clear();
      this.hasUnwrittenMessages = false;
    }
  }

  private putParts(key: Buffer, parts: readonly Buffer[]): void {
    const value = this.batch.alloc(parts.reduce((sum, part) => sum + part.length, VALUE_HEADER_BYTES));
    value[0] = VALUE_VERSION;
    let at = VALUE_HEADER_BYTES;
    for (const part of parts) at += part.copy(value, at);
    this.batch.put(key, value);
  }
}

/** Numbers are padded, so that they are read in their order. */
function keyOf(table: Table, name: string | number): Buffer {
  return Buffer.from(TABLES[table] + (typeof name === 'number' ? String(name).padStart(16, '0') : name));
}

function messageKey(key: Buffer, queue: number, lane: number, position: number, epoch: number): Buffer {
  key[0] = MESSAGES;
  key.writeUIntBE(queue, 1, 6);
  key.writeUInt16BE(lane, 7);
  key.writeUIntBE(position, 9, 6);
  key.writeUInt32BE(epoch, 15);
  return key;
}

function placeKey(queue: number, [lane, position]: Place): Buffer {
  return messageKey(Buffer.allocUnsafe(MESSAGE_KEY_BYTES), queue, lane, position, 0);
}

function contentOf({ key, value }: KeyValue): Buffer {
  if (isSealed(key, value) && value[0] === VALUE_VERSION) return value.subarray(VALUE_HEADER_BYTES);
  throw new DamageError(`the copy of the other site is damaged at the key ${key.toString('hex')}`);
}
