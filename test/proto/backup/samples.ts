/** Small backup files for the tests of their format. */
import { type Frame, FrameKind, FrameReader, FrameWriter } from '../../../proto/backup/frames.ts';

export const FRAMES: readonly Frame[] = [
  { kind: FrameKind.header, queue: 0, count: 0, payload: Buffer.from('{}') },
  { kind: FrameKind.messages, queue: 3, count: 2, payload: Buffer.from('two messages') },
  { kind: FrameKind.tracking, queue: 1, count: 0, payload: Buffer.alloc(0) },
  { kind: FrameKind.chunks, queue: 1, count: 5, payload: Buffer.from('five') },
];

/** Returns the bytes of each frame, and then those of the trailer. */
export function written(frames: readonly Frame[]): Buffer[] {
  const writer = new FrameWriter();
  const bytesOf = (frame: Frame): Buffer => Buffer.concat([writer.head(frame), frame.payload]);
  return [...frames.map(bytesOf), bytesOf(writer.trailer())];
}

/** Returns the frames without the trailer. @throws BadBackup */
export function read(...parts: readonly Buffer[]): Frame[] {
  const reader = new FrameReader();
  const frames = parts.flatMap((part) => [...reader.push(part)]);
  reader.end();
  return frames.slice(0, -1);
}
