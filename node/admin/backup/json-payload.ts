/**
 * Parses the JSON frames of a backup, unless they would exhaust the heap, which ends the process.
 *
 * The header has all definitions of a cluster, so no fixed size fits. The limit follows from the free heap of this node.
 */
import { getHeapStatistics } from 'node:v8';
import { BadBackup, FrameKind } from '../../../proto/backup/frames.ts';
import { HeapLimit } from '../../alarms/heap-limit.ts';
import { Slices } from '../../base/slices.ts';

const MIB = 2 ** 20;
/** A restore holds the parsed text, the text for the import, and the imported definitions. */
const HEAP_PER_BYTE = 3;
/** Heap for each comma and opening bracket. The worst case is a list of empty objects: two of them for 64 bytes. */
const HEAP_PER_VALUE = 40;
const STEP_BYTES = 64 * 1024;
const JSON_KINDS: readonly number[] = [FrameKind.header, FrameKind.queue, FrameKind.tracking];
const [QUOTE, BACKSLASH, COMMA, LIST, OBJECT] = Buffer.from('"\\,[{');

/** Checks the size that a frame announces, before its payload is collected. @throws BadBackup */
export function checkAnnounced(kind: number, payloadBytes: number): void {
  if (JSON_KINDS.includes(kind)) checkHeap(payloadBytes, 0);
}

/** The checksums vouch for the shape of the value. @throws BadBackup */
export async function parsePayload<T>(payload: Buffer): Promise<T> {
  checkHeap(payload.length, await countValues(payload));
  try {
    return JSON.parse(payload.toString());
  } catch {
    // A refusal. The message of V8 may quote a password.
    throw new BadBackup('is damaged: a frame is not JSON');
  }
}

function checkHeap(payloadBytes: number, valueCount: number): void {
  const neededBytes = payloadBytes * HEAP_PER_BYTE + valueCount * HEAP_PER_VALUE;
  const freeBytes = Math.max(0, new HeapLimit().bytes(0) - getHeapStatistics().used_heap_size);
  if (neededBytes <= freeBytes) return;
  throw new BadBackup(
    `needs about ${Math.ceil(neededBytes / MIB)} MiB of heap or more, and this node has ${Math.floor(freeBytes / MIB)} MiB free. ` +
      'Start the node with a larger --max-old-space-size in NODE_OPTIONS',
  );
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
