/**
 * The CRC-32 of zlib, two to three times as fast for large inputs.
 *
 * The polynomial of CRC-32 divides x^300 + x^155 + x^117 + x^89 + 1, and also that polynomial with x^128 in place of x.
 * So a word of 128 bits can be set to zero without changing the checksum, if it is XORed into the words that follow
 * 145, 183, 211 and 300 places later. Doing that from the front leaves only the last 300 words, which zlib checks.
 * The loop needs the vector instructions of WebAssembly. Without them, zlib does all the work.
 *
 *   memory   [the 300 words before the block][block][remainder]
 *
 * Source: S. Russell, "Chorba: A novel CRC32 implementation", 2024.
 */
import { crc32 as zlibCrc32 } from 'node:zlib';

const WORD_BYTES = 16;
/** The bytes of one round of the loop. */
const STEP_BYTES = 6 * WORD_BYTES;
const DISTANCES = [145, 183, 211, 300].map((words) => words * WORD_BYTES);
const REMAINDER_BYTES = 300 * WORD_BYTES;
/** Smaller inputs gain nothing. */
export const FOLDED_BYTES_MIN = 12 * 1024;
const BLOCK_AT = REMAINDER_BYTES;
/** A multiple of STEP_BYTES, like the remainder. A block fits into the first cache of a processor. */
const BLOCK_BYTES = 24 * 1024;
const REMAINDER_AT = BLOCK_AT + BLOCK_BYTES;

interface Folder {
  readonly memory: Uint8Array;
  /** XORs into each word of `count` bytes at `to` the words that lie DISTANCES before the same place of the block. */
  fold(to: number, count: number): void;
}

/** The part of the global object that is used here. `node --jitless` lacks it. */
declare const WebAssembly: {
  Module: new (code: Uint8Array) => object;
  Instance: new (module: object) => { exports: { memory: { buffer: ArrayBuffer }; fold: Folder['fold'] } };
};

/** Created for the first large input. Null if that has failed. */
let folder: Folder | null | undefined;

/** Like `crc32` of `node:zlib`. Hot path. */
export function crc32(bytes: Uint8Array, seed = 0): number {
  if (bytes.length < FOLDED_BYTES_MIN) return zlibCrc32(bytes, seed);
  if (folder === undefined) folder = createFolder();
  if (folder === null) return zlibCrc32(bytes, seed);
  const { memory, fold } = folder;
  const { buffer, byteOffset, length } = bytes;
  const foldedBytes = length - (length % STEP_BYTES) - REMAINDER_BYTES;
  memory.fill(0, 0, BLOCK_AT);
  for (let at = 0; at < foldedBytes; at += BLOCK_BYTES) {
    const count = Math.min(BLOCK_BYTES, foldedBytes - at);
    memory.set(new Uint8Array(buffer, byteOffset + at, count), BLOCK_AT);
    // A CRC begins by XORing the inverted seed into the first four bytes.
    if (at === 0) for (let i = 0; i < 4; i++) memory[BLOCK_AT + i]! ^= ~seed >>> (8 * i);
    fold(BLOCK_AT, count);
    memory.copyWithin(0, count, count + BLOCK_AT);
  }
  // The words of the remainder stay, so they must not be XORed into each other.
  memory.fill(0, BLOCK_AT, BLOCK_AT + REMAINDER_BYTES);
  memory.set(new Uint8Array(buffer, byteOffset + foldedBytes, length - foldedBytes), REMAINDER_AT);
  fold(REMAINDER_AT, REMAINDER_BYTES);
  return zlibCrc32(memory.subarray(REMAINDER_AT, REMAINDER_AT + length - foldedBytes), 0xffff_ffff);
}

function createFolder(): Folder | null {
  try {
    const { memory, fold } = new WebAssembly.Instance(new WebAssembly.Module(moduleCode())).exports;
    return { memory: new Uint8Array(memory.buffer), fold };
  } catch {
    return null; // a fault: no WebAssembly, no vector instructions, or a limit of the address space
  }
}

/**
 * Returns this module in the binary format (WebAssembly 2.0, chapter 5). 2480, 1872, 1424 and 0 are BLOCK_AT - DISTANCES.
 *
 *   (module
 *     (memory (export "memory") 1 1)
 *     (func (export "fold") (param $to i32) (param $count i32) (local $at i32)
 *       (loop $step
 *         ;; This store occurs six times, with 0, 16, ... 80 added to each offset.
 *         (v128.store offset=0 (local.get $to)
 *           (v128.load offset=0 (local.get $to))
 *           (v128.xor (v128.load offset=2480 (local.get $at)))
 *           (v128.xor (v128.load offset=1872 (local.get $at)))
 *           (v128.xor (v128.load offset=1424 (local.get $at)))
 *           (v128.xor (v128.load offset=0 (local.get $at))))
 *         (local.set $to (i32.add (local.get $to) (i32.const 96)))
 *         (local.tee $at (i32.add (local.get $at) (i32.const 96)))
 *         (br_if $step (i32.lt_u (local.get $count))))))
 */
function moduleCode(): Uint8Array {
  const [i32, loop, noResult, branchIf, end] = [0x7f, 0x03, 0x40, 0x0d, 0x0b];
  const [get, set, tee, constant, add, isBelow] = [0x20, 0x21, 0x22, 0x41, 0x6a, 0x49];
  const xor = [0xfd, 0x51];
  const load = (offset: number): number[] => [0xfd, 0x00, 4, ...leb128(offset)];
  const store = (offset: number): number[] => [0xfd, 0x0b, 4, ...leb128(offset)];
  const step = [constant, 0x80 | STEP_BYTES, 0]; // two bytes, because the number has a sign
  const [to, count, at] = [0, 1, 2];
  const foldWord = (offset: number): number[] => [
    ...[get, to, get, to, ...load(offset)],
    ...DISTANCES.flatMap((distance) => [get, at, ...load(BLOCK_AT + offset - distance), ...xor]),
    ...store(offset),
  ];
  const body = [
    [1, 1, i32], // the variable `at`, which begins at 0
    [loop, noResult],
    ...Array.from({ length: STEP_BYTES / WORD_BYTES }, (_, i) => foldWord(i * WORD_BYTES)),
    [get, to, ...step, add, set, to],
    [get, at, ...step, add, tee, at],
    [get, count, isBelow, branchIf, 0],
    [end, end],
  ].flat();
  const sized = (content: readonly number[]): number[] => [...leb128(content.length), ...content];
  const name = (text: string): number[] => sized([...Buffer.from(text)]);
  const sections = [
    [1, ...sized([1, 0x60, 2, i32, i32, 0])], // types: (i32, i32) without a result
    [3, ...sized([1, 0])], // functions: one of that type
    [5, ...sized([1, 1, 1, 1])], // memories: one of exactly 64 KiB
    [7, ...sized([2, ...name('fold'), 0, 0, ...name('memory'), 2, 0])], // exports
    [10, ...sized([1, ...sized(body)])], // code
  ];
  return Uint8Array.from([...Buffer.from('\0asm'), 1, 0, 0, 0, ...sections.flat()]);
}

function leb128(value: number): number[] {
  return value < 0x80 ? [value] : [0x80 | (value & 0x7f), ...leb128(value >>> 7)];
}
