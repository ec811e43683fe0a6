/**
 * Encodes and decodes the frame in which nodes report their clocks:
 *
 *   clock   wall clock, message time, message time saved before this start (u64 each, Unix milliseconds),
 *           flags (u8: 1 agreed, 2 in use)
 *
 * Decoding throws RangeError only.
 */
import { ByteWriter } from '../base/byte-writer.ts';
import { FrameKind } from './frame-kinds.ts';
import { atMost, decode, whole } from './raft-frames.ts';

const VERSION = 1;

export interface ClockFrame {
  readonly wallMs: number;
  /** The node's message time. */
  readonly timeMs: number;
  /** The message time on the node's disk when it started; 0 if there was none. */
  readonly reachedMs: number;
  /** Whether its message time is the agreed time of the cluster. */
  readonly isAgreed: boolean;
  /** Whether it already expires messages by its time, because it began to serve before the time was agreed. */
  readonly isInUse: boolean;
}

export function encodeClock({ wallMs, timeMs, reachedMs, isAgreed, isInUse }: ClockFrame): Buffer {
  const writer = new ByteWriter(32);
  writer.u8(FrameKind.clock);
  writer.u8(VERSION);
  // A time before 1970 is sent as 1970. The receiver still notices that the clock is wrong.
  for (const ms of [wallMs, timeMs, reachedMs]) writer.u64(Math.max(0, ms));
  writer.u8((isAgreed ? 1 : 0) + (isInUse ? 2 : 0));
  return writer.finish();
}

/** @throws RangeError */
export function decodeClock(frame: Uint8Array): ClockFrame {
  return decode('clock', frame, (reader) => {
    const wallMs = whole(reader);
    const timeMs = whole(reader);
    const reachedMs = whole(reader);
    const flags = atMost('flags', reader.u8(), 3);
    return { wallMs, timeMs, reachedMs, isAgreed: (flags & 1) !== 0, isInUse: (flags & 2) !== 0 };
  });
}
