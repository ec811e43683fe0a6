/**
 * Finds queues that have keys but are not known any more, because a crash interrupted their deletion. It reads only the
 * key ranges between the known queues, and never the keys of a known queue.
 */
import type { KeyValueDatabase } from '../database/key-value.ts';
import { keysEnd, Prefix, persistentHead, queueIdOf } from '../database/message-keys.ts';
import { firstKey } from '../database/read-all.ts';

const PREFIXES: readonly Prefix[] = [Prefix.queue, Prefix.records, Prefix.parts, Prefix.settled, Prefix.replica];
/** Maximum number of concurrent reads. */
const LOOKS_MAX = 16;

type Gap = readonly [from: Buffer, until: Buffer];

export async function findUnknownQueues(
  db: Pick<KeyValueDatabase, 'read'>,
  known: ReadonlySet<number>,
  prefixes: readonly Prefix[] = PREFIXES,
): Promise<ReadonlySet<number>> {
  const ids = [...known].sort((a, b) => a - b);
  const unknown = new Set<number>();
  const gaps = (function* () {
    for (const prefix of prefixes) yield* gapsBetween(prefix, ids);
  })();
  const look = async (): Promise<void> => {
    for (const [from, until] of gaps) await findBetween(db, from, until, unknown);
  };
  await Promise.all(Array.from({ length: LOOKS_MAX }, look));
  return unknown;
}

/** Yields the ranges between the keys of queues in `ids`, which must be sorted. */
export function* gapsBetween(prefix: Prefix, ids: readonly number[]): Generator<Gap, void> {
  for (let i = 0; i <= ids.length; i++) {
    const from = i === 0 ? Buffer.from([prefix]) : keysEnd(persistentHead(prefix, ids[i - 1]!));
    const until = i === ids.length ? Buffer.from([prefix + 1]) : persistentHead(prefix, ids[i]!);
    if (from.compare(until) < 0) yield [from, until];
  }
}

async function findBetween(
  db: Pick<KeyValueDatabase, 'read'>,
  from: Buffer,
  until: Buffer,
  unknown: Set<number>,
): Promise<void> {
  for (;;) {
    const key = await firstKey(db, from, until);
    if (key === null) return;
    unknown.add(queueIdOf(key));
    from = keysEnd(key.subarray(0, 7));
    if (from.compare(until) >= 0) return;
  }
}
