/**
 * Runs the store of streams on the folder `streams` of the data directory: its timer, and its part of the disk alarm.
 * The alarm begins with a write that finds the disk full. It ends when all writes have succeeded, and the reserve file
 * exists again.
 */
import { join } from 'node:path';
import type { TurnQueue } from '../../proto/base/turn-queue.ts';
import type { DataDir } from '../../storage/directory/data-dir.ts';
import { STREAMS_FOLDER } from '../../storage/directory/data-layout.ts';
import { DiskFiles } from '../../storage/segments/disk-files.ts';
import { type SegmentEvents, SegmentStore, STORE_TICK_MS } from '../../storage/segments/segment-store.ts';

export interface DiskStreams {
  readonly store: SegmentStore;
  close(): Promise<void>;
}

/** @throws DamageError, or an I/O error */
export async function openDiskStreams(
  { path, reserve }: Pick<DataDir, 'path' | 'reserve'>,
  turn: TurnQueue,
  events: SegmentEvents & { onSpaceBack(): void; onWrite(bytes: number): void },
): Promise<DiskStreams> {
  const files = await DiskFiles.open(join(path, STREAMS_FOLDER));
  files.beforeWrite = async (name, bytes) => {
    events.onWrite(bytes);
    if (!name.endsWith('.segment') || (await reserve.admits(bytes))) return;
    throw Object.assign(new Error(`the free space is reserved, ${name} must wait`), { code: 'ENOSPC' });
  };
  let failures = 0;
  let awaited = 0;
  const onNoSpace = (error: Error): void => {
    failures++;
    void reserve.release();
    events.onNoSpace(error);
  };
  let store: SegmentStore;
  try {
    store = new SegmentStore(files, turn, { ...events, onNoSpace });
  } catch (error) {
    await files.close(); // damage or a fault
    throw error;
  }
  const timer = setInterval(() => {
    store.tick();
    if (awaited === failures || store.isWaitingForSpace) return;
    awaited = failures;
    const seen = failures;
    reserve.whenRestored(() => seen === failures && events.onSpaceBack());
  }, STORE_TICK_MS).unref();
  const close = async (): Promise<void> => {
    clearInterval(timer);
    await store.close();
    await files.close();
  };
  return { store, close };
}
