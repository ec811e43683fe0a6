/** Writes the copy as an ordinary backup, for a drill or a takeover. */
import type { QueueDefinition } from '../../../../cluster/metadata/definitions.ts';
import { isInternalQueue } from '../../../../cluster/metadata/internal-queue.ts';
import { Coverage, type Frame, FrameKind, FrameWriter } from '../../../../proto/backup/frames.ts';
import type { Tracking } from '../../../../proto/standby/blocks.ts';
import { joinEntries } from '../../../../proto/standby/entries.ts';
import { headerPieces } from '../../../admin/backup/header.ts';
import { Slices } from '../../../base/slices.ts';
import type { Copy } from './copy.ts';

/** Yields the bytes of the file. Messages are still stored meanwhile, but no round is completed. @throws DamageError */
export async function* exportCopy(copy: Copy): AsyncGenerator<Buffer> {
  using _hold = await copy.hold();
  const writer = new FrameWriter();
  for await (const frame of framesOf(copy)) yield* [writer.head(frame), frame.payload];
  const trailer = writer.trailer(copy.state?.round?.skipped.length === 0 ? Coverage.complete : Coverage.uncertain);
  yield* [writer.head(trailer), trailer.payload];
}

async function* framesOf(copy: Copy): AsyncGenerator<Frame> {
  const queues = copy.queues().sort(inFileOrder);
  const header = await Array.fromAsync(new Slices().join(headerPieces(copy.definitions(), null, queues)), (text) =>
    Buffer.from(text),
  );
  yield { kind: FrameKind.header, queue: 0, count: 0, payload: Buffer.concat(header) };
  const trackings = new Map<number, Tracking>();
  for await (const [id, tracking] of copy.store.entries<Tracking>('tracking')) trackings.set(Number(id), tracking);
  for (const [queue, { id, type }] of queues.entries()) {
    for await (const values of copy.store.messages(id)) {
      if (type !== 'stream') {
        yield { kind: FrameKind.messages, queue, count: values.length, payload: joinEntries(values) };
        continue;
      }
      const count = values.reduce((sum, value) => sum + value.readUInt32BE(0), 0);
      yield { kind: FrameKind.chunks, queue, count, payload: Buffer.concat(values.map((value) => value.subarray(4))) };
    }
    const tracking = trackings.get(id);
    if (tracking === undefined) continue;
    yield { kind: FrameKind.tracking, queue, count: 0, payload: Buffer.from(JSON.stringify(tracking)) };
  }
}

/** The order of a backup: streams first, and internal queues last, with descending names. */
function inFileOrder(a: QueueDefinition, b: QueueDefinition): number {
  const rankOf = (queue: QueueDefinition): number => (queue.type === 'stream' ? 0 : isInternalQueue(queue) ? 2 : 1);
  if (isInternalQueue(a) && isInternalQueue(b)) return a.name < b.name ? 1 : -1;
  return rankOf(a) - rankOf(b);
}
