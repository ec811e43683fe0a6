/**
 * Questions that a node asks another one for an operator, and the answers: rows of lists, and what
 * `cluster_status` shows about a node.
 *
 *   report request   number (u64), question (u32 length, JSON)
 *   report answer    number of the question (u64), answer (u32 length, JSON), optional attachment (u32 length, bytes)
 *
 * They contain JSON because they are rare, meant for people, and get more columns with each release.
 * `node/admin/peers` defines the contents. Decoding throws only RangeError.
 */
import { ByteWriter } from '../base/byte-writer.ts';
import { FRAME_HEADER_BYTES, FrameKind } from './frame-kinds.ts';
import { decode, readText, whole, writeText } from './raft-frames.ts';

const VERSION = 1;

export interface ReportFrame {
  /** Counted by the node that asks. */
  readonly number: number;
  /** JSON. */
  readonly text: string;
  /** Only in answers about a backup, for which older releases never ask. */
  readonly attachment?: Buffer;
}

export function encodeReport(kind: 'request' | 'answer', { number, text, attachment }: ReportFrame): Buffer {
  const writer = new ByteWriter(FRAME_HEADER_BYTES + 16 + text.length + (attachment?.length ?? 0));
  writer.u8(kind === 'request' ? FrameKind.reportRequest : FrameKind.reportAnswer);
  writer.u8(VERSION);
  writer.u64(number);
  writeText(writer, text);
  if (attachment !== undefined) {
    writer.u32(attachment.length);
    writer.raw(attachment);
  }
  return writer.finish();
}

export function decodeReport(frame: Uint8Array): ReportFrame {
  return decode('report of a node', frame, (reader) => {
    const report = { number: whole(reader), text: readText(reader) };
    if (reader.remaining === 0) return report;
    return { ...report, attachment: Buffer.from(reader.bytes.subarray(reader.take(reader.u32()), reader.at)) };
  });
}
