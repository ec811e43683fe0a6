/**
 * Appends the chunks that only a local replica has to their stream. They get new offsets (replication rule
 * keep-confirmed).
 */
import type { PositionSet } from '../../../proto/base/collections/position-set.ts';
import { unnamedBatch } from '../../../proto/stream/batch.ts';
import { readChunk } from '../../../proto/stream/chunk.ts';
import { EntryKind } from '../../../proto/stream/entry.ts';
import type { StreamLog } from '../../../storage/segments/stream-log.ts';
import { Refusal } from '../base/refusal.ts';
import { PublishOutcome } from '../queue/queue.ts';
import { EntryReader } from './entry-reader.ts';
import { carrierOf, type Upstream } from './questions.ts';

const READ_BYTES = 1024 * 1024;

/** Resolves with the number of messages. @throws Refusal */
export async function recoverChunks(upstream: Upstream, log: StreamLog, positions: PositionSet): Promise<number> {
  const name = `stream '${upstream.definition.name}'`;
  const reader = new EntryReader(log, name);
  let count = 0;
  for (let i = 0; i < positions.rangeCount; i++) {
    for (let position = positions.first(i); position <= positions.last(i);) {
      const { entries, next } = await reader.read(position, positions.last(i), READ_BYTES);
      const payloads = entries.filter(({ head }) => head.kind === EntryKind.chunk).map(({ payload }) => payload);
      const outcomes = await Promise.all(payloads.map((payload) => publish(upstream, unnamedBatch(payload))));
      if (outcomes.some((outcome) => outcome !== PublishOutcome.accepted)) {
        throw new Refusal('unavailable', `${name} stopped accepting messages after ${count} were recovered`);
      }
      for (const payload of payloads) count += readChunk(payload).records;
      position = next;
    }
  }
  return count;
}

function publish(upstream: Upstream, batch: Buffer): Promise<PublishOutcome> {
  return new Promise((resolve) => {
    const outcome = upstream.publish(
      carrierOf([batch]),
      { onPublished: (_q, _t, told) => resolve(told), onFlow() {} },
      1,
    );
    if (outcome !== PublishOutcome.pending) resolve(outcome);
  });
}
