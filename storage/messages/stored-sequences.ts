/**
 * Stores the last sequence of each idempotent publisher, for a queue without replicas. The row is written in the same
 * commit as its message, and stays when the message is settled. A message that is settled before that commit is never
 * written, but its row is still written.
 *
 *   k | queue | publisher    [version u8][crc32 u32] sequence position, as varints
 */
import { ownBytes } from '../../proto/base/bytes/copy-bytes.ts';
import { LastSequences } from '../../proto/entry/last-sequences.ts';
import { KEYED_ID_MIN } from '../../proto/entry/message.ts';
import { type QueuedMessage, StoreState } from '../../proto/entry/queued-message.ts';
import { isSealed, VALUE_HEADER_BYTES } from '../database/checksum.ts';
import { type DamagePolicy, reportDamage } from '../database/damage.ts';
import type { KeyValueDatabase, WriteBatch } from '../database/key-value.ts';
import { Prefix, persistentHead, queueIdOf } from '../database/message-keys.ts';
import { readAll } from '../database/read-all.ts';
import { VarintReader, VarintWriter, writtenValue } from '../database/varint.ts';

const PUBLISHER_AT = 7;
const KEY_BYTES = 13;

/** Shared by all logs, because it is only used within one call. */
const writer = new VarintWriter();

interface Row {
  readonly item: QueuedMessage;
  readonly publisherId: number;
  readonly sequence: number;
}

/** Returns whether the next row overwrites this one in the same commit. */
function isReplaced({ publisherId, sequence }: Row, next: Row | undefined): boolean {
  if (next?.publisherId !== publisherId || publisherId >= KEYED_ID_MIN) return false;
  return next.sequence > sequence && next.item.storeState !== StoreState.pending;
}

export class StoredSequences {
  /** The rows on disk and in the running commit. */
  readonly written = new LastSequences();
  private readonly head: Buffer;
  private pending: Row[] = [];

  constructor(queueId: number) {
    this.head = ownBytes(persistentHead(Prefix.sequences, queueId));
  }

  add(item: QueuedMessage): void {
    const { publisherId, sequence } = item.message!;
    this.pending.push({ item, publisherId, sequence });
  }

  /** Adds the changed rows to the batch, and returns whether there were any. Call it after the messages were added. */
  writeInto(batch: WriteBatch): boolean {
    const { pending, written } = this;
    if (pending.length === 0) return false;
    this.pending = [];
    let isChanged = false;
    for (let i = 0; i < pending.length; i++) {
      const row = pending[i]!;
      const { item, publisherId, sequence } = row;
      // A large body takes several commits, and the row must wait for the last one.
      if (item.storeState === StoreState.pending) this.pending.push(row);
      else if (!isReplaced(row, pending[i + 1]) && !written.has(publisherId, sequence)) {
        for (const forgotten of written.add(publisherId, sequence)) batch.delete(this.keyOf(forgotten));
        writer.start();
        writer.number(sequence);
        writer.number(item.position);
        batch.put(this.keyOf(publisherId), writtenValue(batch, writer));
        isChanged = true;
      }
    }
    return isChanged;
  }

  private keyOf(publisherId: number): Buffer {
    const key = Buffer.allocUnsafe(KEY_BYTES);
    this.head.copy(key);
    key.writeUIntBE(publisherId, PUBLISHER_AT, 6);
    return key;
  }
}

export interface FoundSequences {
  readonly byQueue: Map<number, StoredSequences>;
  readonly damagedKeys: readonly Buffer[];
}

/** Reads the rows of all queues. @throws DamageError unless damage is accepted */
export async function readSequences(kv: KeyValueDatabase, policy: DamagePolicy): Promise<FoundSequences> {
  const rows: { key: Buffer; sequence: number; position: number }[] = [];
  const damagedKeys: Buffer[] = [];
  for (const { key, value } of await readAll(
    kv,
    Buffer.from([Prefix.sequences]),
    Buffer.from([Prefix.sequences + 1]),
  )) {
    if (key.length === KEY_BYTES && isSealed(key, value)) {
      const reader = new VarintReader(value, VALUE_HEADER_BYTES);
      rows.push({ key, sequence: reader.number(), position: reader.number() });
    } else {
      reportDamage(policy, `message database: row ${key.toString('hex')} is damaged, so a publish may be stored twice`);
      damagedKeys.push(key);
    }
  }
  const byQueue = new Map<number, StoredSequences>();
  for (const { key, sequence } of rows.sort((a, b) => a.position - b.position)) {
    const queueId = queueIdOf(key);
    const sequences = byQueue.get(queueId) ?? new StoredSequences(queueId);
    sequences.written.restore(key.readUIntBE(PUBLISHER_AT, 6), sequence);
    byQueue.set(queueId, sequences);
  }
  return { byQueue, damagedKeys };
}
