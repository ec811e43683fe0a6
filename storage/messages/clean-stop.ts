/**
 * A record written with the last commit of a normal stop. It tells the next start which messages were never
 * delivered.
 *
 *   i 2   [version u8][crc32 u32] incarnation queueCount, then per queue: id laneCount, then per lane: lane,
 *         handed out below
 *
 * The record is valid only for the next start, whose incarnation is one higher and was synced before anything else
 * happened. After a crash, and for lanes that are not in the record, any message may have been delivered. Numbers are
 * varints.
 */
import { isSealed, VALUE_HEADER_BYTES, VALUE_VERSION } from '../database/checksum.ts';
import { type DamagePolicy, reportDamage } from '../database/damage.ts';
import type { CommitSource } from '../database/database.ts';
import { type KeyValueDatabase, WriteBatch } from '../database/key-value.ts';
import { keysEnd, Prefix } from '../database/message-keys.ts';
import { readAll } from '../database/read-all.ts';
import { VarintReader, VarintWriter } from '../database/varint.ts';
import { writeNow } from '../database/write-now.ts';

const KEY = Buffer.from([Prefix.info, 2]);

/** By queue id and lane: positions below this number may have been delivered. */
export type HandedOut = Map<number, Map<number, number>>;

/**
 * Returns an empty map if the previous run did not stop normally.
 *
 * @throws DamageError
 */
export async function readCleanStop(
  kv: KeyValueDatabase,
  incarnation: number,
  policy: DamagePolicy,
): Promise<HandedOut> {
  const handedOut: HandedOut = new Map();
  const [pair] = await readAll(kv, KEY, keysEnd(KEY));
  if (pair === undefined) return handedOut;
  if (!isSealed(pair.key, pair.value)) {
    reportDamage(
      policy,
      'message database: its record of the last stop is damaged, so all messages may be marked as redelivered',
    );
    const batch = new WriteBatch();
    batch.delete(KEY);
    await writeNow(kv, batch);
    return handedOut;
  }
  if (policy.acceptDamage) return handedOut; // after accepted damage, treat every message as possibly delivered
  const reader = new VarintReader(pair.value, VALUE_HEADER_BYTES);
  if (reader.number() + 1 !== incarnation) return handedOut;
  for (let queues = reader.number(); queues > 0; queues--) {
    const lanes = new Map<number, number>();
    handedOut.set(reader.number(), lanes);
    for (let count = reader.number(); count > 0; count--) lanes.set(reader.byte(), reader.number());
  }
  return handedOut;
}

export class CleanStopWrite implements CommitSource {
  isCommitDirty = false;
  private readonly incarnation: number;
  private readonly handedOut: HandedOut;

  constructor(incarnation: number, handedOut: HandedOut) {
    this.incarnation = incarnation;
    this.handedOut = handedOut;
  }

  writeInto(batch: WriteBatch): void {
    const writer = new VarintWriter();
    writer.number(this.incarnation);
    writer.number(this.handedOut.size);
    for (const [queueId, lanes] of this.handedOut) {
      writer.number(queueId);
      writer.number(lanes.size);
      for (const [lane, below] of lanes) {
        writer.byte(lane);
        writer.number(below);
      }
    }
    const value = Buffer.alloc(VALUE_HEADER_BYTES + writer.length);
    value[0] = VALUE_VERSION;
    writer.copyTo(value, VALUE_HEADER_BYTES);
    batch.put(KEY, value);
    batch.isSync = true;
  }

  onCommitted(): void {}
}
