/**
 * The room before a part of a body. It takes the heads that make the part an operation of a replicated log, so the part
 * stays in the buffer in which it has arrived.
 *
 *   [head of the operation][head of the entry][bytes of the part]
 *   \_______________ room __________________/
 *
 * Only the first lead is written there. All holders of that lead then share the memory, and any other lead needs a copy.
 */
import { bulkBuffer } from '../base/bytes/bulk-buffer.ts';

/** The size of both heads. */
export const ROOM_BYTES = 57;

/** By the view of a part. Other views of the same bytes have no room. */
const rooms = new WeakMap<Buffer, 'free' | 'taken'>();

/** Returns the part that follows the room in `memory`. Nothing else may use the bytes of that room. */
export function partIn(memory: Buffer): Buffer {
  const part = memory.subarray(ROOM_BYTES);
  rooms.set(part, 'free');
  return part;
}

/** Returns memory for a part, with room before it. */
export function newPart(bytes: number): Buffer {
  return partIn(bulkBuffer(ROOM_BYTES + bytes));
}

/**
 * Returns `lead` and `part` in one view, or null if the part has no room for this lead.
 * @param from the bytes of the lead before this offset are not compared
 */
export function behindLead(lead: Buffer, part: Buffer, from = 0): Buffer | null {
  const room = lead.length === ROOM_BYTES ? rooms.get(part) : undefined;
  if (room === undefined) return null;
  const whole = Buffer.from(part.buffer, part.byteOffset - ROOM_BYTES, ROOM_BYTES + part.length);
  if (room === 'taken') return lead.compare(whole, from, ROOM_BYTES, from) === 0 ? whole : null;
  rooms.set(part, 'taken');
  whole.set(lead);
  return whole;
}
