/**
 * The open log of one stream. Each call changes the state in memory immediately, and tells the writer how soon the
 * change must be on disk:
 *
 *   before `onStored`   new records, a new segment, a truncation, the start and end of a diff sync
 *   in the next round   a settle that frees a segment; a watermark that is far ahead of the saved one
 *   within seconds      other settles and watermarks, the end of the tail, and the progress of a diff sync
 */

import { PositionSet } from '../../proto/base/collections/position-set.ts';
import { invariant } from '../../proto/base/invariant.ts';
import { Operation, OperationKind, type PublisherRow } from '../../proto/entry/operation.ts';
import type { EntryKey } from '../../proto/stream/entry.ts';
import type {
  DropRequest,
  RecoveredReplica,
  ReplicaEntry,
  ReplicaLane,
  ReplicaLogListener,
  StoredEntry,
  SyncStart,
} from '../replicas/replica-store.ts';
import type { Extent } from './extents.ts';
import { LogReader } from './log-reader.ts';
import type { LogState } from './log-state.ts';
import type { LogWriter, WriterHost } from './log-writer.ts';
import type { ReadQueue } from './read-queue.ts';
import { ENTRY_OVERHEAD_BYTES, type RecentEntries, storedEntry } from './recent-entries.ts';
import { damageText } from './recovery.ts';
import type { StreamLog } from './stream-log.ts';

/** Maximum size of the committed operations above the saved watermark. A start reads them into memory. */
export const UNSAVED_BYTES_MAX = 16 * 1024 * 1024;
const END = Number.MAX_SAFE_INTEGER;

export interface LogHost extends Pick<WriterHost, 'files' | 'report'> {
  readonly reads: ReadQueue;
  readonly recent: RecentEntries;
  /** Asks for a call of `writer.saveSoon` within some seconds. */
  saveLater(writer: LogWriter): void;
  /** Reports damage that no other replica can repair. */
  onDamage(text: string, queueId: number): void;
}

export class SegmentLog implements StreamLog {
  recovered: RecoveredReplica;
  readonly hasOwnParts = false;
  readonly hasKnownLanes = true;
  private readonly host: LogHost;
  private readonly writer: LogWriter;
  private readonly state: LogState;
  private readonly listener: ReplicaLogListener;
  private readonly reader: LogReader;
  private isOpen = true;
  /** The calls of `read` that are not answered. The first one is running. */
  private readonly reads: (() => void)[] = [];
  private dropping: DropRequest | null = null;

  constructor(host: LogHost, writer: LogWriter, listener: ReplicaLogListener) {
    const { state } = writer;
    this.host = host;
    this.writer = writer;
    this.state = state;
    this.listener = listener;
    this.reader = new LogReader(writer, {
      reads: host.reads,
      later: (call) => this.later(call),
      onDamaged: (extent, position, error) => this.onDamaged(extent, position, error),
    });
    const { last, watermark, uncommitted, sync } = state;
    this.recovered = {
      last,
      watermark,
      history: [...state.history],
      operations: Array.from({ length: uncommitted.length }, (_, i) => uncommitted.at(i)),
      publishers: [...state.publishers.values()],
      holes: state.holes.copy(),
      sync: sync && { position: sync.position, wanted: sync.wanted.copy() },
    };
    writer.onStored = (position) => listener.onStored(position);
    writer.wantRound();
  }

  get first(): number {
    const { extents, holes, sync, last } = this.state;
    const firstOf = (set?: PositionSet): number => (set === undefined || set.isEmpty ? END : set.first(0));
    return Math.min(extents.all[0]?.first ?? last + 1, firstOf(holes), firstOf(sync?.wanted));
  }

  get segmentCount(): number {
    return this.state.extents.files().size;
  }

  get diskBytes(): number {
    return this.state.diskBytes;
  }

  get lostEndOffset(): number {
    return this.state.lostEndOffset;
  }

  append(operation: Operation): void {
    const { state } = this;
    const { position } = operation;
    invariant(position === state.last + 1, 'operations are appended in order');
    state.advance(operation.epoch, position);
    state.uncommitted.push(operation);
    if (operation.kind === OperationKind.absent) {
      state.holes.add(position, position);
      this.interrupt();
    } else {
      state.tail = this.writer.add(operation, state.tail);
      this.host.recent.add(this.reader.recent, storedEntry(position, operation.entry));
      this.host.saveLater(this.writer); // a start can only miss the records that the state lists
    }
  }

  write(): void {} // nothing is delayed beyond the end of the turn

  commit(position: number, rows: readonly PublisherRow[]): void {
    const { state, writer } = this;
    const { uncommitted } = state;
    state.watermark = position;
    state.setPublishers(rows);
    while ((uncommitted.peek()?.position ?? END) <= position) {
      writer.unsavedBytes += uncommitted.shift()!.entry.length + ENTRY_OVERHEAD_BYTES;
    }
    if (writer.unsavedBytes >= UNSAVED_BYTES_MAX) writer.saveSoon();
    else this.host.saveLater(writer);
  }

  settle(first: number, last: number): void {
    if (this.state.remove(first, last)) this.writer.saveSoon();
    else this.host.saveLater(this.writer);
  }

  requeue(): void {} // a stream has no delivery counts

  trimHistory(first: number): void {
    const { history } = this.state;
    while (history.length > 1 && history[1]!.first <= first) history.shift();
  }

  truncate(last: number): void {
    const { state } = this;
    if (last >= state.last) return;
    state.remove(last + 1, END);
    state.last = last;
    state.watermark = Math.min(state.watermark, last);
    state.history = state.history.filter(({ first }) => first <= last);
    while ((state.uncommitted.peekLast()?.position ?? -1) > last) state.uncommitted.pop();
    this.writer.limitStored(last);
    this.interrupt();
  }

  startSync({ position, history, publishers, live, wanted }: SyncStart): void {
    const { state } = this;
    const gone = PositionSet.of(position < 0 ? [] : [0, position]);
    for (let i = 0; i < live.rangeCount; i++) gone.remove(live.first(i), live.last(i));
    for (const set of [gone, wanted]) for (let i = 0; i < set.rangeCount; i++) state.remove(set.first(i), set.last(i));
    state.holes.remove(0, position);
    state.last = Math.max(state.last, position);
    state.history = [...history];
    state.sync = { position, wanted: wanted.copy() };
    state.lostEndOffset = 0; // the leader's log decides the offsets
    state.publishers.clear();
    this.commit(position, publishers);
    this.writer.limitStored();
    this.interrupt();
  }

  /** Follows a change that new records alone cannot express. */
  private interrupt(): void {
    this.state.endFiles();
    this.reader.recent.clear();
    this.writer.saveFirst();
  }

  insert({ position, entry }: ReplicaEntry): void {
    const { state, writer } = this;
    invariant(state.extents.at(position) === null, 'only a missing entry is inserted');
    state.holes.remove(position, position);
    state.sync?.wanted.remove(position, position);
    state.filling = writer.add(Operation.publish(state.epochAt(position), position, true, 0, 0, entry), state.filling);
    if (state.sync === null) writer.saveFirst();
    else this.host.saveLater(writer);
  }

  whenWritten(done: () => void): void {
    this.writer.whenWritten(() => this.isOpen && done());
  }

  /** The positions are holes until they are settled, as in `Replica`, so that a crash cannot hide the gap. */
  dropWanted(first: number, last: number): void {
    const { sync, holes } = this.state;
    if (sync === null) return;
    addAll(holes, sync.wanted.within(first, last));
    sync.wanted.remove(first, last);
  }

  endSync(holes: PositionSet): void {
    addAll(this.state.holes, holes);
    this.state.sync = null;
    this.writer.saveFirst();
  }

  isLive(position: number): boolean {
    const { extents, holes, sync } = this.state;
    return extents.at(position) !== null || holes.has(position) || sync?.wanted.has(position) === true;
  }

  live(until: number, lane: number | null = null, from = 0): PositionSet {
    const { extents, holes, sync } = this.state;
    const live = new PositionSet();
    for (const { first, last } of lane === null || lane === 0 ? extents.all : []) live.add(first, last);
    if (lane === null) addAll(live, holes);
    if (lane === null && sync !== null) addAll(live, sync.wanted);
    return live.within(from, until);
  }

  lanes(): readonly ReplicaLane[] {
    const count = this.live(END, 0).size;
    const bodyBytes = this.diskBytes;
    return count === 0 ? [] : [{ lane: 0, count, bodyBytes, persistentCount: count, persistentBytes: bodyBytes }];
  }

  counts(): [] {
    return [];
  }

  read(first: number, last: number, bytesMax: number): void {
    const answer = (entries: readonly StoredEntry[] | null): void => {
      this.reads.shift();
      this.reads[0]?.();
      if (entries === null) this.listener.onReadFailed();
      else this.listener.onRead(first, entries.at(-1)?.position ?? last, entries);
    };
    if (this.reads.push(() => this.readEntries(first, last, bytesMax, answer)) === 1) this.reads[0]!();
  }

  readEntries(
    first: number,
    last: number,
    bytesMax: number,
    done: (entries: readonly StoredEntry[] | null) => void,
  ): void {
    this.later(() => this.reader.read(first, last, bytesMax, done));
  }

  find(key: EntryKey, value: number, last: number, done: (position: number) => void): void {
    this.later(() => this.reader.find(key, value, 0, last, done));
  }

  dropDamaged(request: DropRequest): void {
    this.dropping = request;
    this.reader.findLost((lost) => {
      if (this.dropping !== request || !request.isWanted()) return;
      if (!lost.isEmpty) {
        this.state.lose(lost);
        this.writer.limitStored();
        this.interrupt();
      }
      request.onDropped(lost);
    });
  }

  close(): void {
    this.isOpen = false;
    this.writer.onStored = null;
    this.reader.recent.clear();
  }

  remove(): void {
    this.close();
    this.writer.remove();
  }

  private later(call: () => void): void {
    this.host.report(() => this.isOpen && call());
  }

  private onDamaged({ file, keys }: Extent, position: number, error: Error | null): void {
    const { queueId } = this.state;
    const text = damageText(this.host.files, queueId, file.name, `is damaged at position ${position}`, error);
    if (this.listener.onDamaged(text)) return;
    this.state.lostEndOffset = Math.max(this.state.lostEndOffset, keys[0]!);
    this.host.onDamage(text, queueId);
  }
}

function addAll(set: PositionSet, other: PositionSet): void {
  for (let i = 0; i < other.rangeCount; i++) set.add(other.first(i), other.last(i));
}
