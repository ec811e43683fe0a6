/**
 * Finds out how LevelDB's last runs ended, from the LOG file beside its tables (LOG.old is that of the
 * previous run). LevelDB rewrites tables without checking their checksums. If a flipped byte has changed the
 * order of keys, an assertion ends the process, and does so again after every restart.
 *
 * Source: LevelDB db/db_impl.cc, DoCompactionWork and BackgroundCompaction.
 */
import { open } from 'node:fs/promises';
import { join } from 'node:path';

/** Bytes read from the end of a LOG. LevelDB writes less than this about one compaction. */
const TAIL_BYTES = 64 * 1024;
/** Largest database that is read completely after one interrupted run. This takes about 0.5 s. */
const READ_ONCE_BYTES = 256 * 1024 * 1024;

/**
 * How the run ended. resting: outside a compaction; rewriting: during a compaction; unreadable: a table could not be
 * read.
 */
type RunEnd = 'resting' | 'rewriting' | 'unreadable';

/**
 * Returns a size limit: a database up to this size must be checked completely before LevelDB opens it. The limit is 0
 * if the last run did not end during a compaction. It is Infinity if two consecutive runs did, or if a run has found
 * damage.
 */
export async function suspectedBytes(path: string): Promise<number> {
  const end = runEnd(await tailOf(join(path, 'LOG')));
  if (end === 'resting') return 0;
  if (end === 'unreadable' || runEnd(await tailOf(join(path, 'LOG.old'))) !== 'resting') return Infinity;
  return READ_ONCE_BYTES;
}

function runEnd(log: string): RunEnd {
  const last = log.match(/ (Compacting \d|compacted to: |Compaction error: Corruption)/g)?.at(-1) ?? '';
  if (last.startsWith(' Compacting')) return 'rewriting';
  return last.startsWith(' Compaction error') ? 'unreadable' : 'resting';
}

async function tailOf(path: string): Promise<string> {
  let file: Awaited<ReturnType<typeof open>>;
  try {
    file = await open(path, 'r');
  } catch {
    return ''; // expected: a first start, or a copy without it
  }
  try {
    const { size } = await file.stat();
    const tail = Buffer.alloc(Math.min(size, TAIL_BYTES));
    await file.read(tail, 0, tail.length, size - tail.length);
    return tail.toString('latin1');
  } finally {
    await file.close();
  }
}
