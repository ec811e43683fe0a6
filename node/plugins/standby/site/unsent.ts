/** Reduces the backup of a retired site to the messages that its successor's copy did not have. */
import { rowKey } from '../../../../cluster/metadata/definitions.ts';
import type { MetadataView } from '../../../../cluster/metadata-client.ts';
import { type Frame, FrameKind, FrameReader, FrameWriter } from '../../../../proto/backup/frames.ts';
import { type Cursor, isBehind } from '../../../../proto/standby/blocks.ts';
import { joinEntries, splitEntries } from '../../../../proto/standby/entries.ts';
import { CHUNK_HEADER_BYTES, ChunkField } from '../../../../proto/stream/chunk.ts';
import type { Header, SavedQueue } from '../../../admin/backup/header.ts';
import { parsePayload } from '../../../admin/backup/json-payload.ts';
import type { Download } from '../../../admin/operations.ts';

/** @param cursors by the id of the queue. A queue without one is saved completely */
export async function* unsentOf(backup: Download, view: MetadataView, cursors: ReadonlyMap<number, Cursor>): Download {
  const [reader, writer] = [new FrameReader(), new FrameWriter()];
  const ofFile: (Cursor | undefined)[] = [];
  const add = ({ vhost, name }: SavedQueue) =>
    ofFile.push(cursors.get(view.get('queues', rowKey(vhost, name))?.id ?? -1));
  for await (const part of backup) {
    if (typeof part === 'string') {
      yield part;
      continue;
    }
    for (const whole of reader.push(part)) {
      if (whole.kind === FrameKind.header) (await parsePayload<Header>(whole.payload)).queues.forEach(add);
      if (whole.kind === FrameKind.queue) add(await parsePayload(whole.payload));
      const frame =
        whole.kind === FrameKind.trailer ? writer.trailer(whole.queue) : reduced(whole, ofFile[whole.queue]);
      if (frame !== null) yield* [writer.head(frame), frame.payload];
    }
  }
}

/** Returns null if nothing is left of the frame. */
function reduced(frame: Frame, cursor: Cursor | undefined): Frame | null {
  if (cursor === undefined) return frame;
  if (frame.kind === FrameKind.chunks) return chunksFrom(frame, cursor.end);
  if (frame.kind !== FrameKind.messages) return frame;
  const unsent = splitEntries(frame.payload).filter((entry) => !isBehind(cursor, entry));
  const payload = joinEntries(unsent.map(({ parts }) => Buffer.concat(parts)));
  return unsent.length === 0 ? null : { ...frame, count: unsent.length, payload };
}

function chunksFrom(frame: Frame, offset: number): Frame | null {
  const { payload } = frame;
  let [at, { count }] = [0, frame];
  while (at < payload.length) {
    const header = at + 1; // it follows the flag of the filter
    const records = payload.readUInt32BE(header + ChunkField.records);
    if (payload.readUIntBE(header + ChunkField.firstOffset + 2, 6) + records > offset) break;
    at = header + CHUNK_HEADER_BYTES + payload.readUInt32BE(header + ChunkField.data);
    count -= records;
  }
  return at >= payload.length ? null : { ...frame, count, payload: payload.subarray(at) };
}
