/** The logs of streams in memory. */
import { PositionSet } from '../../proto/base/position-set.ts';
import { type TurnQueue, TurnStage } from '../../proto/base/turn-queue.ts';
import type { EpochStart, Operation, PublisherRow } from '../../proto/entry/operation.ts';
import { keyOf } from '../../proto/stream/entry.ts';
import type { ReplicaLogListener, StoredEntry } from '../replicas/replica-store.ts';
import type { StreamLog, StreamStore } from './stream-store.ts';

interface Data {
  last: number;
  watermark: number;
  history: EpochStart[];
  operations: Operation[];
  publishers: Map<number, PublisherRow>;
  entries: Map<number, Buffer>;
  live: PositionSet;
  wanted: PositionSet | null;
}

export function memoryStreamStore(turn: TurnQueue): StreamStore {
  const logs = new Map<number, Data>();
  const later = (flush: () => void): void => turn.markDirty({ turnStage: TurnStage.stores, isDirty: false, flush });
  return {
    unwrittenBytes: 0,
    close: () => Promise.resolve(),
    keepOnly: (ids) => {
      for (const id of logs.keys()) if (!ids.has(id)) logs.delete(id);
    },
    open: (id, listener) => {
      const data = logs.get(id) ?? {
        ...{ last: -1, watermark: -1, history: [], operations: [], wanted: null },
        ...{ publishers: new Map(), entries: new Map(), live: new PositionSet() },
      };
      logs.set(id, data);
      return logOf(data, listener, later, () => logs.delete(id));
    },
  };
}

function logOf(
  data: Data,
  listener: ReplicaLogListener,
  defer: (run: () => void) => void,
  drop: () => void,
): StreamLog {
  let isOpen = true;
  let isStoring = false;
  const later = (run: () => void): void => defer(() => isOpen && run());
  const stores = (): void => {
    if (isStoring) return;
    isStoring = true;
    later(() => {
      isStoring = false;
      if (data.wanted === null) listener.onStored(data.last);
    });
  };
  const settle = (first: number, last: number): void => {
    data.live.remove(first, last);
    for (const at of data.entries.keys()) if (at >= first && at <= last) data.entries.delete(at);
  };
  const read = (first: number, last: number, bytesMax: number): [StoredEntry[], number] => {
    const found: StoredEntry[] = [];
    let bytes = 0;
    for (let position = first; position <= Math.min(last, data.last); position++) {
      const entry = data.entries.get(position);
      if (entry === undefined) continue;
      found.push({ position, entry, isPersistent: true, deliveryCount: 0, tail: [] });
      bytes += entry.length;
      if (bytes >= bytesMax) return [found, position];
    }
    return [found, last];
  };
  stores();
  return {
    recovered: {
      ...{ last: data.last, watermark: data.watermark, history: [...data.history], operations: [...data.operations] },
      ...{ publishers: [...data.publishers.values()], holes: new PositionSet() },
      sync: data.wanted === null ? null : { position: data.watermark, wanted: data.wanted },
    },
    hasOwnParts: false,
    hasKnownLanes: true,
    segmentCount: 1,
    get first() {
      return data.live.isEmpty ? data.last + 1 : data.live.first(0);
    },
    get diskBytes() {
      return [...data.entries.values()].reduce((sum, entry) => sum + entry.length, 0);
    },
    append(operation) {
      const { epoch, position } = operation;
      if (epoch !== (data.history.at(-1)?.epoch ?? 0)) data.history.push({ epoch, first: position });
      data.last = position;
      data.operations.push(operation);
      data.entries.set(position, operation.entry);
      data.live.add(position, position);
      stores();
    },
    write() {},
    commit(position, rows) {
      data.watermark = position;
      data.operations = data.operations.filter((operation) => operation.position > position);
      for (const row of rows) {
        if (row.sequence < 0) data.publishers.delete(row.publisherId);
        else data.publishers.set(row.publisherId, row);
      }
    },
    settle,
    countDeliveries() {},
    trimHistory() {},
    truncate(last) {
      settle(last + 1, Number.MAX_SAFE_INTEGER);
      data.last = last;
      data.history = data.history.filter(({ first }) => first <= last);
      data.operations = data.operations.filter(({ position }) => position <= last);
      stores();
    },
    startSync({ position, history, publishers, live, wanted }) {
      for (const at of data.entries.keys()) if (at <= position && !live.has(at)) data.entries.delete(at);
      data.live.remove(0, position);
      for (let i = 0; i < live.rangeCount; i++) data.live.add(live.first(i), live.last(i));
      data.last = Math.max(data.last, position);
      data.history = [...history];
      data.publishers.clear();
      this.commit(position, publishers);
      data.wanted = wanted.copy();
    },
    insert({ position, entry }) {
      data.entries.set(position, entry);
      data.wanted?.remove(position, position);
    },
    whenWritten: later,
    dropWanted: (first, last) => data.wanted?.remove(first, last),
    endSync() {
      data.wanted = null;
      stores();
    },
    isLive: (position) => data.live.has(position),
    live: (until) => data.live.within(0, until),
    lanes: () => [],
    counts: () => [],
    read(first, last, bytesMax) {
      const [entries, until] = read(first, last, bytesMax);
      later(() => listener.onRead(first, until, entries));
    },
    readEntries: (first, last, bytesMax, done) => later(() => done(read(first, last, bytesMax)[0])),
    find(key, value, last, done) {
      const found = read(0, last, Infinity)[0].find(({ entry }) => entry.length > 0 && keyOf(entry, key) >= value);
      later(() => done(found?.position ?? last + 1));
    },
    close() {
      isOpen = false;
    },
    remove() {
      isOpen = false;
      drop();
    },
  };
}
