/**
 * The scrub of streams: reads the list, every state file and every live record while the store is in use. A damaged
 * list or state file is written again, because memory has its contents. Damaged records are only reported.
 */
import { stateName } from './files.ts';
import { writtenPart } from './log-reader.ts';
import { LogState, missingIn } from './log-state.ts';
import type { LogWriter } from './log-writer.ts';
import { type Reading, WINDOW_BYTES_MAX } from './record.ts';
import { damageText } from './recovery.ts';
import { survey } from './search.ts';
import type { SegmentStore } from './segment-store.ts';
import { decodeList, LIST_NAME } from './stream-list.ts';

/** The part of `ScrubListener` (directory/scrub.ts) that is used here. */
interface Listener {
  onRead(bytes: number): Promise<void>;
  onFinding(finding: { text: string; queueId: number | null; isPresent(): Promise<boolean> }): void;
}

/** @throws the error of `onRead` */
export async function scrubStreams(store: SegmentStore, listener: Listener): Promise<void> {
  await scrubList(store, listener);
  for (const writer of [...store.writers.values()]) {
    const { state } = writer;
    await scrubState(store, writer, listener);
    for (const extent of state.extents.all.map(writtenPart)) {
      const { file, start, end } = extent;
      if (writer.state !== state || !state.files.has(file)) continue;
      const [parts, error] = await run(store, file.name, survey(extent));
      const lost = missingIn(extent, parts);
      const isPresent = async (): Promise<boolean> =>
        writer.state === state &&
        state.extents.all.some((one) => one.file === file && !lost.within(one.first, one.last).isEmpty);
      if (!lost.isEmpty && (await isPresent())) {
        const text = damageText(
          store.files,
          state.queueId,
          file.name,
          `is damaged at position ${lost.first(0)}`,
          error,
        );
        state.endFiles(); // new records must not go to a file that was deleted
        listener.onFinding({ text, queueId: state.queueId, isPresent });
      }
      await listener.onRead(Math.max(0, end - start));
    }
  }
}

async function scrubList(store: SegmentStore, listener: Listener): Promise<void> {
  const { list, files } = store;
  const { saved } = list;
  if (saved === null) return;
  const [bytes] = await run(store, LIST_NAME, readFile(LIST_NAME));
  const isPresent = async (): Promise<boolean> => list.saved === saved || list.saved === null;
  if (decodeList(bytes) !== null || list.saved !== saved) return;
  listener.onFinding({ text: `${files.path}/${LIST_NAME} is damaged, and is written again`, queueId: null, isPresent });
  await new Promise((resolve) => list.save(resolve)); // after a fault, the finding stays
}

async function scrubState(store: SegmentStore, writer: LogWriter, listener: Listener): Promise<void> {
  const { state, saveCount } = writer;
  if (!writer.hasFiles || writer.step !== null) return;
  const name = stateName(state.queueId);
  const [bytes, error] = await run(store, name, readFile(name));
  const isPresent = async (): Promise<boolean> => writer.state === state && writer.saveCount === saveCount;
  if (LogState.decode(state.queueId, bytes, new Map()) === null && writer.step === null && (await isPresent())) {
    const text = damageText(store.files, state.queueId, name, 'is damaged, and is written again', error);
    listener.onFinding({ text, queueId: null, isPresent });
    writer.saveSoon();
  }
  await listener.onRead(bytes.length);
}

function* readFile(name: string): Reading<Buffer> {
  for (let bytes = WINDOW_BYTES_MAX / 16; ; bytes *= 4) {
    const found = yield { name, at: 0, bytes };
    if (found.length < bytes) return found;
  }
}

function run<Result>(store: SegmentStore, name: string, reading: Reading<Result>): Promise<[Result, Error | null]> {
  store.files.forget?.(name);
  return new Promise((resolve) => store.reads.run(reading, (result, error) => resolve([result, error])));
}
