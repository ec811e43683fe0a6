/**
 * Measures one stream in segment files: writes it, then opens it in a new process, searches offsets and replays it.
 * Compare two sizes to see whether memory depends on the size. The files are in the page cache as far as they fit.
 */
import { execFileSync } from 'node:child_process';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { TurnQueue } from '../../proto/base/time/turn-queue.ts';
import { Operation } from '../../proto/entry/operation.ts';
import { EntryKey, EntryKind, writeEntryHead } from '../../proto/stream/entry.ts';
import type { StoredEntry } from '../../storage/replicas/replica-store.ts';
import { DiskFiles } from '../../storage/segments/disk-files.ts';
import { SegmentStore } from '../../storage/segments/segment-store.ts';
import { Listener } from '../../test/storage/segments/support.ts';
import { answerHelp } from './usage.ts';

answerHelp('[MEGABYTES] [CHUNK-BYTES]', 'Measures the writing, opening, searching and replay of a stream in TMPDIR.');

const SEGMENT_BYTES = 32 * 1024 * 1024;
const COMMIT_BYTES = 1024 * 1024;
const SEARCHES = 200;
const [megabytes = 200, chunkBytes = 10_000] = process.argv.slice(2, 4).map(Number);
const count = Math.ceil((megabytes * 1e6) / chunkBytes);

async function open(path: string) {
  const fail = (cause: unknown): never => {
    throw new Error(String(cause));
  };
  const events = { acceptDamage: false, onLoss: fail, onDamage: fail, onNoSpace: fail, onFatal: fail };
  const files = await DiskFiles.open(path);
  const store = new SegmentStore(files, new TurnQueue(setImmediate), events);
  const listener = new Listener();
  return { listener, log: store.open(1, listener), close: () => store.close().then(() => files.close()) };
}

function rate(sinceMs: number): string {
  const seconds = (performance.now() - sinceMs) / 1000;
  return `${(megabytes / seconds).toFixed(0)} MB/s, ${(count / seconds).toFixed(0)} chunks/s`;
}

function memory(): string {
  globalThis.gc?.();
  const { heapUsed, rss } = process.memoryUsage();
  return `heap ${(heapUsed / 1e6).toFixed(1)} MB, resident ${(rss / 1e6).toFixed(0)} MB`;
}

async function write(path: string): Promise<void> {
  const { log, listener, close } = await open(path);
  const startMs = performance.now();
  for (let position = 0; position < count;) {
    for (const end = Math.min(count, position + Math.ceil(COMMIT_BYTES / chunkBytes)); position < end; position++) {
      const entry = Buffer.alloc(chunkBytes, 'm');
      const kind = position % Math.ceil(SEGMENT_BYTES / chunkBytes) === 0 ? EntryKind.snapshot : EntryKind.chunk;
      const keys = { endOffset: position + 1, timeMs: position, endBytes: position * chunkBytes };
      writeEntryHead(entry, { kind, hasMore: false, hasMessageTime: true, part: 0, snapshotAt: 0, ...keys });
      log.append(Operation.publish(1, position, true, 0, 0, entry));
    }
    await new Promise<void>((resolve) => {
      listener.onStored = (stored) => stored === position - 1 && resolve();
    });
    log.commit(position - 1, []);
  }
  console.log(`write   ${rate(startMs)}, ${log.segmentCount} segments`);
  await close();
}

async function read(path: string): Promise<void> {
  let startMs = performance.now();
  const { log, close } = await open(path);
  console.log(`open    ${(performance.now() - startMs).toFixed(1)} ms; ${memory()}`);
  const times: number[] = [];
  for (let i = 0; i < SEARCHES; i++) {
    const offset = Math.floor(Math.random() * count);
    startMs = performance.now();
    const found = await new Promise((done) => log.find(EntryKey.endOffset, offset + 1, count - 1, done));
    times.push(performance.now() - startMs);
    if (found !== offset) throw new Error(`found position ${found} for offset ${offset}`);
  }
  times.sort((a, b) => a - b);
  console.log(`find    median ${times[SEARCHES / 2]!.toFixed(2)} ms, maximum ${times.at(-1)!.toFixed(2)} ms`);
  startMs = performance.now();
  for (let next = 0; next < count;) {
    const entries = await new Promise<readonly StoredEntry[] | null>((done) =>
      log.readEntries(next, count - 1, COMMIT_BYTES, done),
    );
    next += entries!.length;
  }
  console.log(`replay  ${rate(startMs)}; ${memory()}`);
  await close();
}

if (process.argv[4] !== undefined) await read(process.argv[4]);
else {
  const path = mkdtempSync(join(tmpdir(), 'warren-stream-'));
  try {
    await write(path);
    const words = ['--expose-gc', process.argv[1]!, String(megabytes), String(chunkBytes), path];
    execFileSync(process.execPath, words, { stdio: 'inherit' });
  } finally {
    rmSync(path, { recursive: true });
  }
}
