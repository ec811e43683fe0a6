/** Refuses the frames of a backup that would exhaust the memory of the node, and parses those that are JSON. */
import { BadBackup, FrameKind } from '../../../proto/backup/frames.ts';
import { totalMemoryBytes } from '../../alarms/total-memory.ts';
import { Slices } from '../../base/slices.ts';
import { checkHeap, HEAP_PER_BYTE } from '../definitions/heap-guard.ts';

const MIB = 2 ** 20;
/** A frame of messages is held as it arrives, in one piece, and in the writes to disk. */
const MEMORY_PER_BYTE = 3;
/** Only a frame with one large message exceeds this size. Smaller ones are not checked. */
const USUAL_FRAME_BYTES = 16 * MIB;
/** Heap for each comma and opening bracket. The worst case is a list of empty objects: two of them for 64 bytes. */
const HEAP_PER_VALUE = 40;
const STEP_BYTES = 64 * 1024;
const JSON_KINDS: readonly number[] = [FrameKind.header, FrameKind.queue, FrameKind.tracking];
const [QUOTE, BACKSLASH, COMMA, LIST, OBJECT] = Buffer.from('"\\,[{');

/** Checks the size that a frame announces, before its payload is collected. @throws BadBackup, AdminRefusal */
export function checkAnnounced(kind: number, payloadBytes: number, totalBytes = totalMemoryBytes): void {
  if (JSON_KINDS.includes(kind)) checkHeap(payloadBytes * HEAP_PER_BYTE);
  if (payloadBytes <= USUAL_FRAME_BYTES) return;
  const [neededBytes, freeBytes] = [
    payloadBytes * MEMORY_PER_BYTE,
    Math.max(0, totalBytes() - process.memoryUsage.rss()),
  ];
  if (neededBytes <= freeBytes) return;
  const [needed, free] = [Math.ceil(neededBytes / MIB), Math.floor(freeBytes / MIB)];
  throw new BadBackup(`has a frame that needs ${needed} MiB of memory, and this node has ${free} MiB left`);
}

/** The checksums vouch for the shape of the value. @throws BadBackup, AdminRefusal */
export async function parsePayload<T>(payload: Buffer): Promise<T> {
  checkHeap(payload.length * HEAP_PER_BYTE + (await countValues(payload)) * HEAP_PER_VALUE);
  try {
    return JSON.parse(payload.toString());
  } catch {
    // A refusal. The message of V8 may quote a password.
    throw new BadBackup('is damaged: a frame is not JSON');
  }
}

/** Counts the commas and opening brackets outside of strings. */
async function countValues(json: Buffer): Promise<number> {
  const slices = new Slices();
  let count = 0;
  let isInString = false;
  for (let at = 0; at < json.length; await slices.pause()) {
    for (const end = Math.min(at + STEP_BYTES, json.length); at < end; at++) {
      const byte = json[at];
      if (byte === QUOTE) isInString = !isInString;
      else if (isInString) at += byte === BACKSLASH ? 1 : 0;
      else if (byte === COMMA || byte === LIST || byte === OBJECT) count++;
    }
  }
  return count;
}
