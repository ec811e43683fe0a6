/** Refuses the frames of a backup that would exhaust the memory of the node, and parses those that are JSON. */

import { BadBackup, FrameKind } from '../../../proto/backup/frames.ts';
import { totalMemoryBytes } from '../../alarms/total-memory.ts';
import { memoryUsage } from '../../base/memory-usage.ts';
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
/** Maximum number of outermost lists. A header has about a dozen. */
const LISTS_MAX = 1000;
const JSON_KINDS: readonly number[] = [FrameKind.header, FrameKind.queue, FrameKind.tracking];
const [QUOTE, BACKSLASH, COMMA, LIST, OBJECT, LIST_END, OBJECT_END] = Buffer.from('"\\,[{]}');

/** Checks the size that a frame announces, before its payload is collected. @throws BadBackup, AdminRefusal */
export function checkAnnounced(kind: number, payloadBytes: number, totalBytes = totalMemoryBytes): void {
  if (JSON_KINDS.includes(kind)) checkHeap(payloadBytes * HEAP_PER_BYTE);
  if (payloadBytes <= USUAL_FRAME_BYTES) return;
  const [neededBytes, freeBytes] = [payloadBytes * MEMORY_PER_BYTE, Math.max(0, totalBytes() - memoryUsage().rss)];
  if (neededBytes <= freeBytes) return;
  const [needed, free] = [Math.ceil(neededBytes / MIB), Math.floor(freeBytes / MIB)];
  throw new BadBackup(`has a frame that needs ${needed} MiB of memory, and this node has ${free} MiB left`);
}

/**
 * Parses in slices. The outermost lists are cut into chunks of whole items, and the rest has the index of each list in its
 * place. The checksums vouch for the shape of the value.
 *
 * @throws BadBackup, AdminRefusal
 */
export async function parsePayload<T>(payload: Buffer): Promise<T> {
  const slices = new Slices();
  const { valueCount, lists } = await scan(payload, slices);
  checkHeap(payload.length * HEAP_PER_BYTE + valueCount * HEAP_PER_VALUE);
  const parsedLists: unknown[][] = [];
  let outline = '';
  let from = 0;
  for (const cuts of lists) {
    outline += payload.toString('utf8', from, cuts[0]! + 1) + parsedLists.length;
    from = cuts.at(-1)!;
    const items: unknown[] = [];
    for (let i = 1; i < cuts.length; i++) {
      for (const item of parse<unknown[]>(`[${payload.toString('utf8', cuts[i - 1]! + 1, cuts[i])}]`)) items.push(item);
      await slices.pause();
    }
    parsedLists.push(items);
  }
  const withLists = (_name: string, value: unknown) => (Array.isArray(value) ? parsedLists[value[0]] : value);
  return parse(outline + payload.toString('utf8', from), withLists);
}

function parse<T>(text: string, reviver?: (name: string, value: unknown) => unknown): T {
  try {
    return JSON.parse(text, reviver);
  } catch {
    // A refusal. The message of V8 may quote a password.
    throw new BadBackup('is damaged: a frame is not JSON');
  }
}

/**
 * Counts the commas and opening brackets outside of strings. For each outermost list, it returns the offsets of its
 * opening bracket, of the commas between its chunks, and of its closing bracket.
 */
async function scan(json: Buffer, slices: Slices): Promise<{ valueCount: number; lists: number[][] }> {
  const lists: number[][] = [];
  let cuts: number[] = [];
  let valueCount = 0;
  /** The open brackets, beginning with that of the outermost list. */
  let depth = 0;
  let isInString = false;
  for (let at = 0; at < json.length; await slices.pause()) {
    for (const end = Math.min(at + STEP_BYTES, json.length); at < end; at++) {
      const byte = json[at];
      if (byte === QUOTE) isInString = !isInString;
      else if (isInString) at += byte === BACKSLASH ? 1 : 0;
      else if (byte === COMMA) {
        valueCount++;
        if (depth === 1 && at - cuts.at(-1)! > STEP_BYTES) cuts.push(at);
      } else if (byte === LIST || byte === OBJECT) {
        valueCount++;
        if (depth === 0 && byte === LIST) cuts = [at];
        if (depth > 0 || byte === LIST) depth++;
      } else if ((byte === LIST_END || byte === OBJECT_END) && depth > 0 && --depth === 0) {
        if (lists.push([...cuts, at]) > LISTS_MAX) throw new BadBackup('is damaged: a frame has too many lists');
      }
    }
  }
  return { valueCount, lists };
}
